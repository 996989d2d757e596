//! Fault triggers and their watcher, shared by the simulator and real runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use smol_str::SmolStr;

use crate::Host;

/// An event that a fault waits for. Only changes after the start of the main phase count, not states that already held.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// A node reports a new role.
    Becomes {
        /// The node; `None` matches any.
        node: Option<Host>,
        /// The role.
        part: Part,
        /// Which occurrence fires the trigger, starting at 1.
        nth: u32,
    },
    /// Other faults of the schedule start or end. An abandoned fault does both when it is abandoned.
    Faults {
        /// The numbers of those faults.
        numbers: BTreeSet<u64>,
        /// Whether to wait for the first start or the last end.
        turn: Turn,
    },
    /// This many operations have completed, with any outcome.
    Operations(u64),
}

/// The beginning or the end of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Turn {
    /// The first of the faults is injected.
    Starts,
    /// All of the faults are healed.
    Ends,
}

/// A node role that a trigger can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// The leader. Leading a new term counts as becoming primary again.
    Primary,
    /// A follower.
    Backup,
    /// A candidate in an election.
    Candidate,
    /// A node that has started but does not participate yet.
    Recovering,
    /// A member of a leaderless system.
    Replica,
    /// A node that has crashed, was fenced or has exited.
    Down,
}

impl Part {
    /// Every role, with a one-line description.
    pub const ALL: &'static [(Part, &'static str)] = &[
        (Part::Primary, "the node that leads; `leader` is the same"),
        (Part::Backup, "a node that follows; `follower` is the same"),
        (Part::Candidate, "a node that tries to become the one that leads"),
        (Part::Recovering, "a node that has started and doesn't take part yet"),
        (Part::Replica, "a node at work where nobody leads"),
        (Part::Down, "a node without a process"),
    ];

    /// The short name: `primary`, `backup`, ….
    pub fn name(self) -> &'static str {
        match self {
            Part::Primary => "primary",
            Part::Backup => "backup",
            Part::Candidate => "candidate",
            Part::Recovering => "recovering",
            Part::Replica => "replica",
            Part::Down => "down",
        }
    }

    /// Looks up a role by name. `leader` and `follower` are accepted as aliases.
    pub fn named(name: &str) -> Option<Part> {
        match name {
            "leader" => Some(Part::Primary),
            "follower" => Some(Part::Backup),
            name => Part::ALL.iter().map(|(part, _)| *part).find(|part| part.name() == name),
        }
    }

    /// Whether the role exists in a target with a leader (`leads`) or without one.
    pub fn fits(self, leads: bool) -> bool {
        match self {
            Part::Primary | Part::Backup | Part::Candidate => leads,
            Part::Replica => !leads,
            Part::Recovering | Part::Down => true,
        }
    }

    fn of(role: &str, leads: bool) -> Option<Part> {
        if leads { Some(Part::Primary) } else { Part::named(role) }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::Becomes { node, part, nth } => {
                let node = node.as_deref().unwrap_or("any node");
                write!(f, "when {node} becomes {}", part.name())?;
                match nth {
                    0 | 1 => Ok(()),
                    nth => write!(f, " for the {}", ordinal(*nth)),
                }
            }
            Trigger::Faults { numbers, turn } => {
                let many = numbers.len() > 1;
                let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
                let word = match (turn, many) {
                    (Turn::Starts, false) => "starts",
                    (Turn::Starts, true) => "start",
                    (Turn::Ends, false) => "ends",
                    (Turn::Ends, true) => "have ended",
                };
                write!(f, "when {} {} {word}", if many { "faults" } else { "fault" }, numbers.join(", "))
            }
            Trigger::Operations(count) => write!(f, "after {count} operations"),
        }
    }
}

fn ordinal(n: u32) -> String {
    let ending = match (n % 10, n % 100) {
        (_, 11..=13) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
        _ => "th",
    };
    format!("{n}{ending} time")
}

/// A fault with the unmet remainder of its trigger.
#[derive(Clone, Debug)]
struct Waiting {
    number: u64,
    trigger: Trigger,
}

impl Waiting {
    /// Counts one occurrence. Returns whether the trigger fires.
    fn once(&mut self) -> bool {
        match &mut self.trigger {
            Trigger::Becomes { nth: left, .. } => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            Trigger::Operations(left) => {
                *left = left.saturating_sub(1);
                *left == 0
            }
            Trigger::Faults { .. } => false,
        }
    }
}

/// Matches cluster events against the triggers of a schedule. The driver reports events in order and gets back the
/// numbers of the triggered faults. Each trigger fires once.
///
/// Roles reported before [`begin`](Self::begin) set the baseline and fire nothing. Each event takes time linear in the
/// number of waiting faults.
#[derive(Clone, Debug, Default)]
pub struct Lookout {
    begun: bool,
    waiting: Vec<Waiting>,
    /// Each node's last role, and its term if it leads.
    parts: BTreeMap<Host, (Option<Part>, u64)>,
}

impl Lookout {
    /// Creates a watcher from pairs of fault number and trigger.
    pub fn new<'a>(triggered: impl IntoIterator<Item = (u64, &'a Trigger)>) -> Lookout {
        let waiting = triggered.into_iter().map(|(number, trigger)| Waiting { number, trigger: trigger.clone() });
        Lookout { waiting: waiting.collect(), ..Lookout::default() }
    }

    /// Whether no trigger is pending, so that events need not be reported.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Starts the main phase, after which triggers can fire.
    pub fn begin(&mut self) {
        self.begun = true;
    }

    /// The faults whose triggers have not fired.
    pub fn waiting(&self) -> impl Iterator<Item = u64> + '_ {
        self.waiting.iter().map(|waiting| waiting.number)
    }

    /// Reports a node's role. Returns the faults that this fires.
    pub fn role(&mut self, node: &str, role: &str, leads: bool, term: u64) -> Vec<u64> {
        self.becomes(node, Part::of(role, leads), if leads { term } else { 0 })
    }

    /// A node has no process any more. Returns the faults that this fires.
    pub fn down(&mut self, node: &str) -> Vec<u64> {
        self.becomes(node, Some(Part::Down), 0)
    }

    fn becomes(&mut self, node: &str, now: Option<Part>, term: u64) -> Vec<u64> {
        if self.is_idle() {
            return Vec::new();
        }
        let before = self.parts.insert(SmolStr::new(node), (now, term));
        if before == Some((now, term)) {
            return Vec::new();
        }
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Becomes { node: wanted, part, .. } => {
                now == Some(*part) && wanted.as_deref().is_none_or(|wanted| wanted == node) && waiting.once()
            }
            _ => false,
        })
    }

    /// A fault begins or ends. Returns the faults that this fires.
    pub fn fault(&mut self, number: u64, turn: Turn) -> Vec<u64> {
        self.fire(|waiting| match &mut waiting.trigger {
            Trigger::Faults { numbers, turn: wanted } if *wanted == turn => {
                numbers.remove(&number) && (turn == Turn::Starts || numbers.is_empty())
            }
            _ => false,
        })
    }

    /// An operation has ended. Returns the faults that this fires.
    pub fn operation(&mut self) -> Vec<u64> {
        self.fire(|waiting| matches!(waiting.trigger, Trigger::Operations(_)) && waiting.once())
    }

    fn fire(&mut self, mut fires: impl FnMut(&mut Waiting) -> bool) -> Vec<u64> {
        let mut fired = Vec::new();
        if self.begun && !self.waiting.is_empty() {
            self.waiting.retain_mut(|waiting| {
                let fires = fires(waiting);
                if fires {
                    fired.push(waiting.number);
                }
                !fires
            });
        }
        fired
    }
}
