//! The events that a fault can wait for.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use smol_str::SmolStr;

use crate::{Host, LogPattern, ProgramEvent};

/// An event that a fault waits for. Roles, values and operations count from the start of the main phase; all other events
/// also count while the cluster starts.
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
    /// One of a node's observed values differs from its previous reading.
    Changes {
        /// The node; `None` matches any.
        node: Option<Host>,
        /// The name of the value in `target.observe`.
        value: SmolStr,
        /// Which occurrence fires the trigger, starting at 1.
        nth: u32,
    },
    /// A simulated program reaches an event, at which it is held briefly.
    Program {
        /// The node; `None` matches any.
        node: Option<Host>,
        event: ProgramEvent,
        /// A function that must be on the stack of the thread that makes a call on a file.
        caller: Option<SmolStr>,
        /// Which occurrence fires the trigger, starting at 1.
        nth: u32,
    },
    /// Another trigger, whose events count only from some moment on.
    Within(Box<Window>),
}

/// The period in which a fault waits for an event.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Window {
    /// A [`Trigger::Faults`] from which `delay` counts. `None` stands for the start of the main phase.
    pub since: Option<Trigger>,
    /// The time until the window opens.
    pub delay: Duration,
    /// Invariant: it is no window, and it waits for faults only if `since` is `None`.
    pub event: Trigger,
    /// The time after the opening at which the trigger fires without its event.
    pub timeout: Option<Duration>,
}

impl Trigger {
    /// The window, if the trigger has one.
    pub fn window(&self) -> Option<&Window> {
        if let Trigger::Within(window) = self { Some(window) } else { None }
    }

    /// The trigger without its window.
    pub fn event(&self) -> &Trigger {
        self.window().map_or(self, |window| &window.event)
    }

    /// The trigger without its window, for a change.
    pub fn event_mut(&mut self) -> &mut Trigger {
        match self {
            Trigger::Within(window) => &mut window.event,
            event => event,
        }
    }

    /// The faults that the trigger or its window waits for.
    pub fn awaited(&self) -> Option<(&BTreeSet<u64>, FaultTransition)> {
        match self {
            Trigger::Faults { numbers, transition } => Some((numbers, *transition)),
            Trigger::Within(window) => window.since.as_ref().unwrap_or(&window.event).awaited(),
            _ => None,
        }
    }

    /// The numbers of the [awaited](Self::awaited) faults, for a change.
    pub fn awaited_mut(&mut self) -> Option<&mut BTreeSet<u64>> {
        match self {
            Trigger::Faults { numbers, .. } => Some(numbers),
            Trigger::Within(window) => {
                let Window { since, event, .. } = &mut **window;
                since.as_mut().unwrap_or(event).awaited_mut()
            }
            _ => None,
        }
    }

    /// The node and the occurrence, if the event is one of a node.
    pub fn node_and_nth_mut(&mut self) -> Option<(&mut Option<Host>, &mut u32)> {
        match self {
            Trigger::Becomes { node, nth, .. }
            | Trigger::Logs { node, nth, .. }
            | Trigger::Changes { node, nth, .. }
            | Trigger::Program { node, nth, .. } => Some((node, nth)),
            Trigger::Within(window) => window.event.node_and_nth_mut(),
            Trigger::Faults { .. } | Trigger::Operations(_) => None,
        }
    }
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
    /// The leader. Leading a new term counts as becoming the leader again.
    Leader,
    /// A follower.
    Follower,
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
        (TriggerRole::Leader, "the leader"),
        (TriggerRole::Follower, "a follower"),
        (TriggerRole::Candidate, "a candidate in an election"),
        (TriggerRole::Recovering, "a node that has started but does not participate yet"),
        (TriggerRole::Replica, "a member of a leaderless system"),
        (TriggerRole::Down, "a node that is not running"),
    ];

    /// The short name: `leader`, `follower`, ….
    pub fn name(self) -> &'static str {
        match self {
            TriggerRole::Leader => "leader",
            TriggerRole::Follower => "follower",
            TriggerRole::Candidate => "candidate",
            TriggerRole::Recovering => "recovering",
            TriggerRole::Replica => "replica",
            TriggerRole::Down => "down",
        }
    }

    /// Looks up a role by name.
    pub fn named(name: &str) -> Option<TriggerRole> {
        TriggerRole::ALL.iter().map(|(role, _)| *role).find(|role| role.name() == name)
    }

    /// Whether the role exists in a target with a leader (`leads`) or without one.
    pub fn fits(self, leads: bool) -> bool {
        match self {
            TriggerRole::Leader | TriggerRole::Follower | TriggerRole::Candidate => leads,
            TriggerRole::Replica => !leads,
            TriggerRole::Recovering | TriggerRole::Down => true,
        }
    }

    /// The role of a node that reports `role` in its own words, which may be those of primary-backup replication.
    pub fn from_report(role: &str, leads: bool) -> Option<TriggerRole> {
        match role {
            _ if leads => Some(TriggerRole::Leader),
            "primary" => Some(TriggerRole::Leader),
            "backup" => Some(TriggerRole::Follower),
            other => TriggerRole::named(other),
        }
    }
}

impl fmt::Display for Trigger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trigger::Becomes { node, role, nth } => {
                let node = node.as_deref().unwrap_or("any node");
                let role = role.name();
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
            Trigger::Changes { node, value, nth } => {
                write!(f, "when {} changes `{value}`", node.as_deref().unwrap_or("any node"))?;
                if *nth > 1 { write!(f, " for the {}", ordinal(*nth)) } else { Ok(()) }
            }
            Trigger::Program { node, event, caller, nth } => {
                write!(f, "when {} {event}", node.as_deref().unwrap_or("any node"))?;
                if let Some(function) = caller {
                    write!(f, " in `{function}`")?;
                }
                if *nth > 1 { write!(f, " for the {}", ordinal(*nth)) } else { Ok(()) }
            }
            Trigger::Within(window) => {
                let Window { since, delay, event, timeout } = &**window;
                event.fmt(f)?;
                match (since.as_ref().and_then(Trigger::awaited), delay.is_zero()) {
                    (None, true) => {}
                    (None, false) => write!(f, " from {delay:?} on")?,
                    (Some((numbers, transition)), is_immediate) => {
                        let lead = if is_immediate { String::new() } else { format!("{delay:?} after ") };
                        let moment = if transition == FaultTransition::Starts { "start" } else { "end" };
                        let noun = if numbers.len() > 1 { "faults" } else { "fault" };
                        let numbers: Vec<String> = numbers.iter().map(u64::to_string).collect();
                        write!(f, " from {lead}the {moment} of {noun} {} on", numbers.join(", "))?;
                    }
                }
                timeout.map_or(Ok(()), |timeout| write!(f, ", or else after {timeout:?}"))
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
