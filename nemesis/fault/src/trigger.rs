//! Fault triggers and their watcher, shared by the simulator and real runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use smol_str::SmolStr;

use crate::{Host, LogPattern, spelling};

/// An event that a fault waits for. Roles and operations count from the start of the main phase; log lines and other
/// faults also count while the cluster starts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Trigger {
    /// A node reports a new role.
    Becomes {
        /// The node; `None` matches any.
        node: Option<Host>,
        role: TriggerRole,
        /// Which occurrence fires the trigger, starting at 1.
        nth: u32,
    },
    /// Other faults of the schedule start or end. An abandoned fault does both when it is abandoned.
    Faults {
        /// The numbers of those faults.
        numbers: BTreeSet<u64>,
        /// Whether to wait for the first start or the last end.
        transition: FaultTransition,
    },
    /// This many operations have completed, with any outcome.
    Operations(u64),
    /// A node writes a matching line to its log.
    Logs {
        /// The node; `None` matches any.
        node: Option<Host>,
        /// The pattern to find in a line.
        pattern: LogPattern,
        /// Which occurrence fires the trigger, starting at 1.
        nth: u32,
    },
}

/// The beginning or the end of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultTransition {
    /// The first of the faults is injected.
    Starts,
    /// All of the faults are healed.
    Ends,
}

/// A node role that a trigger can wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TriggerRole {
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

impl TriggerRole {
    /// Every role, with a one-line description.
    pub const ALL: &'static [(TriggerRole, &'static str)] = &[
        (TriggerRole::Primary, "the leader"),
        (TriggerRole::Backup, "a follower"),
        (TriggerRole::Candidate, "a candidate in an election"),
        (TriggerRole::Recovering, "a node that has started but does not participate yet"),
        (TriggerRole::Replica, "a member of a leaderless system"),
        (TriggerRole::Down, "a node that is not running"),
    ];

    /// The short name: `primary`, `backup`, ….
    pub fn name(self) -> &'static str {
        match self {
            TriggerRole::Primary => "primary",
            TriggerRole::Backup => "backup",
            TriggerRole::Candidate => "candidate",
            TriggerRole::Recovering => "recovering",
            TriggerRole::Replica => "replica",
            TriggerRole::Down => "down",
        }
    }

    /// The name used in documentation and messages. Stored files use [`name`](Self::name).
    pub fn standard_name(self) -> &'static str {
        spelling::standard(self.name())
    }

    /// Looks up a role by name, in either spelling.
    pub fn named(name: &str) -> Option<TriggerRole> {
        let name = spelling::released(name);
        TriggerRole::ALL.iter().map(|(role, _)| *role).find(|role| role.name() == name)
    }

    /// Whether the role exists in a target with a leader (`leads`) or without one.
    pub fn fits(self, leads: bool) -> bool {
        match self {
            TriggerRole::Primary | TriggerRole::Backup | TriggerRole::Candidate => leads,
            TriggerRole::Replica => !leads,
            TriggerRole::Recovering | TriggerRole::Down => true,
        }
    }

    fn from_report(role: &str, leads: bool) -> Option<TriggerRole> {
        if leads { Some(TriggerRole::Primary) } else { TriggerRole::named(role) }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::Becomes { node, role, nth } => {
                let node = node.as_deref().unwrap_or("any node");
                let role = spelling::for_formatter(role.name(), f);
                write!(f, "when {node} becomes {role}")?;
                match nth {
                    0 | 1 => Ok(()),
                    nth => write!(f, " for the {}", ordinal(*nth)),
                }
            }
            Trigger::Faults { numbers, transition } => {
                let many = numbers.len() > 1;
                let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
                let verb = match (transition, many) {
                    (FaultTransition::Starts, false) => "starts",
                    (FaultTransition::Starts, true) => "start",
                    (FaultTransition::Ends, false) => "ends",
                    (FaultTransition::Ends, true) => "have ended",
                };
                write!(f, "when {} {} {verb}", if many { "faults" } else { "fault" }, numbers.join(", "))
            }
            Trigger::Operations(count) => write!(f, "after {count} operations"),
            Trigger::Logs { node, pattern, nth } => {
                write!(f, "when {} logs `{}`", node.as_deref().unwrap_or("any node"), pattern.as_str())?;
                if *nth > 1 { write!(f, " for the {}", ordinal(*nth)) } else { Ok(()) }
            }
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
struct PendingTrigger {
    number: u64,
    trigger: Trigger,
}

impl PendingTrigger {
    /// Counts one occurrence. Returns whether the trigger fires.
    fn count_occurrence(&mut self) -> bool {
        match &mut self.trigger {
            Trigger::Becomes { nth: left, .. } | Trigger::Logs { nth: left, .. } => {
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
pub struct TriggerWatcher {
    begun: bool,
    waiting: Vec<PendingTrigger>,
    /// Each node's last role, and its term if it leads.
    roles: BTreeMap<Host, (Option<TriggerRole>, u64)>,
}

impl TriggerWatcher {
    /// Creates a watcher from pairs of fault number and trigger.
    pub fn new<'a>(triggered: impl IntoIterator<Item = (u64, &'a Trigger)>) -> TriggerWatcher {
        let waiting =
            triggered.into_iter().map(|(number, trigger)| PendingTrigger { number, trigger: trigger.clone() });
        TriggerWatcher { waiting: waiting.collect(), ..TriggerWatcher::default() }
    }

    /// Whether no trigger is pending, so that events need not be reported.
    pub fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Starts the main phase, after which roles and operations count.
    pub fn begin(&mut self) {
        self.begun = true;
    }

    /// The faults whose triggers have not fired.
    pub fn waiting(&self) -> impl Iterator<Item = u64> + '_ {
        self.waiting.iter().map(|waiting| waiting.number)
    }

    /// Reports a node's role. Returns the faults that this fires.
    pub fn role(&mut self, node: &str, role: &str, leads: bool, term: u64) -> Vec<u64> {
        self.becomes(node, TriggerRole::from_report(role, leads), if leads { term } else { 0 })
    }

    /// A node has no process any more. Returns the faults that this fires.
    pub fn down(&mut self, node: &str) -> Vec<u64> {
        self.becomes(node, Some(TriggerRole::Down), 0)
    }

    fn becomes(&mut self, node: &str, now: Option<TriggerRole>, term: u64) -> Vec<u64> {
        if self.is_idle() {
            return Vec::new();
        }
        let before = self.roles.insert(SmolStr::new(node), (now, term));
        if !self.begun || before == Some((now, term)) {
            return Vec::new();
        }
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Becomes { node: wanted, role, .. } => {
                now == Some(*role)
                    && wanted.as_deref().is_none_or(|wanted| wanted == node)
                    && waiting.count_occurrence()
            }
            _ => false,
        })
    }

    /// A fault begins or ends. Returns the faults that this fires.
    pub fn fault(&mut self, number: u64, transition: FaultTransition) -> Vec<u64> {
        self.fire(|waiting| match &mut waiting.trigger {
            Trigger::Faults { numbers, transition: wanted } if *wanted == transition => {
                numbers.remove(&number) && (transition == FaultTransition::Starts || numbers.is_empty())
            }
            _ => false,
        })
    }

    /// An operation has ended. Returns the faults that this fires.
    pub fn operation(&mut self) -> Vec<u64> {
        let begun = self.begun;
        self.fire(|waiting| begun && matches!(waiting.trigger, Trigger::Operations(_)) && waiting.count_occurrence())
    }

    /// Whether a pending trigger waits for a log line.
    pub fn awaits_logs(&self) -> bool {
        self.waiting.iter().any(|waiting| matches!(waiting.trigger, Trigger::Logs { .. }))
    }

    /// A node has logged a line. Returns the faults that this fires.
    pub fn log_line(&mut self, node: &str, line: &str) -> Vec<u64> {
        self.fire(|waiting| match &waiting.trigger {
            Trigger::Logs { node: wanted, pattern, .. } => {
                wanted.as_deref().is_none_or(|wanted| wanted == node)
                    && pattern.is_match(line)
                    && waiting.count_occurrence()
            }
            _ => false,
        })
    }

    fn fire(&mut self, mut fires: impl FnMut(&mut PendingTrigger) -> bool) -> Vec<u64> {
        let mut fired = Vec::new();
        if !self.waiting.is_empty() {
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
