//! Unscheduled faults: fenced and exited nodes, and their repair.

use duress_core::history::{Evidence, FaultEvent, Stage};
use smol_str::SmolStr;

use crate::{Conductor, OPERATOR, Order, UNSCHEDULED, Wake};

/// The cause of an unscheduled outage of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// Another node fenced it.
    Fenced {
        /// The requesting node.
        by: usize,
        /// Whether the victim's process was confirmed gone.
        gone: bool,
    },
    /// The node exited unexpectedly, with a description. No injected fault explains this, so the run is not clean.
    Exit(String),
    /// The node exited for the given valid reason, such as a broken disk.
    Halt(String),
}

impl Departure {
    /// The fault kind under which the outage is recorded.
    pub fn kind(&self) -> &'static str {
        match self {
            Departure::Fenced { .. } => FENCE,
            Departure::Exit(_) => "exit",
            Departure::Halt(_) => HALT,
        }
    }
}

const FENCE: &str = "fence";
const HALT: &str = "halt";

/// The decision on a fencing request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fencing {
    /// Ignore the request: the requesting incarnation has ended, perhaps by being fenced itself.
    Void,
    /// The victim does not exist or is the requester.
    Nonsense,
    /// The victim is already down; notify the requester.
    Told,
    /// Kill the victim, then notify the requester.
    ShutOff,
}

impl Fencing {
    /// Decides a request to fence `victim`. No node may be fenced or started until the decision has been executed: if
    /// two nodes fence each other, one must win, and the winner must be notified before the loser restarts.
    pub fn of(nodes: usize, asker: usize, lives: bool, victim: usize, runs: bool) -> Fencing {
        if !lives {
            Fencing::Void
        } else if victim >= nodes || victim == asker {
            Fencing::Nonsense
        } else if runs {
            Fencing::ShutOff
        } else {
            Fencing::Told
        }
    }
}

/// The state of the unscheduled faults.
#[derive(Debug, Default)]
pub(super) struct Unscheduled {
    count: u64,
    /// For each node, the number and kind of the fault that keeps it down.
    down_by: Vec<Option<(u64, &'static str)>>,
}

impl Unscheduled {
    pub(super) fn new(nodes: usize) -> Unscheduled {
        Unscheduled { count: 0, down_by: vec![None; nodes] }
    }

    /// Allocates a fault number.
    pub(super) fn next(&mut self) -> u64 {
        self.count += 1;
        UNSCHEDULED + self.count
    }

    pub(super) fn is_down(&self, node: usize) -> bool {
        self.down_by[node].is_some()
    }
}

impl Conductor {
    /// Reports an unscheduled outage. The node stays down until it is repaired.
    pub fn left(&mut self, node: usize, how: Departure, now: u64) -> Vec<Order> {
        // A heal restarted the node on a disk that is still broken, so the same outage continues.
        if matches!(how, Departure::Halt(_)) && self.is_halted(node) && !self.in_force.is_empty() {
            return Vec::new();
        }
        // The node had a process again, which ends its previous outage. That repair counts as failed unless fencing or
        // an active fault explains the new outage.
        let excused = match how {
            Departure::Fenced { .. } => true,
            Departure::Halt(_) => !self.in_force.is_empty(),
            Departure::Exit(_) => false,
        };
        let mut orders = self.absence_ends(node, excused, "it ended again".into());
        let (fault, kind) = (self.unscheduled.next(), how.kind());
        self.unscheduled.down_by[node] = Some((fault, kind));
        let name = &self.nodes[node];
        let (what, (seen, proven)) = match how {
            Departure::Fenced { by, gone } => {
                let state = if gone { "gone" } else { "still there" };
                let what = format!("{} had {name} shut off", self.nodes[by]);
                (what, (format!("the process of {name} is {state}"), gone))
            }
            Departure::Exit(what) => (what.clone(), (what, false)),
            Departure::Halt(what) => (what.clone(), (what, true)),
        };
        orders.push(self.said(node, (fault, kind), Stage::Start, what));
        let measured = Default::default();
        orders.push(Order::Evidence(Evidence { fault, stage: Stage::Start, proven, what: seen, measured }));
        if self.in_force.is_empty() {
            let at = now.saturating_add(u64::try_from(OPERATOR.as_nanos()).unwrap_or(u64::MAX));
            orders.push(Order::Wait { at, wake: Wake::Operator });
        }
        orders
    }

    /// Reports whether a fenced or exited node became ready after its restart.
    pub fn runs(&mut self, node: usize, serves: Result<(), String>) -> Vec<Order> {
        match serves {
            Ok(()) => self.absence_ends(node, true, format!("{} answers", self.nodes[node])),
            Err(why) => self.absence_ends(node, false, why),
        }
    }

    fn absence_ends(&mut self, node: usize, proven: bool, what: String) -> Vec<Order> {
        let Some((fault, kind)) = self.unscheduled.down_by[node].take() else { return Vec::new() };
        let name = &self.nodes[node];
        let again = self.said(node, (fault, kind), Stage::End, format!("{name} is started again"));
        let measured = Default::default();
        vec![again, Order::Evidence(Evidence { fault, stage: Stage::End, proven, what, measured })]
    }

    fn said(&self, node: usize, (fault, kind): (u64, &'static str), stage: Stage, what: String) -> Order {
        let (kind, hosts) = (SmolStr::new_static(kind), vec![self.nodes[node].clone()]);
        Order::Fault(FaultEvent { fault, stage, kind, what, hosts, links: Vec::new() })
    }

    /// Restarts the fenced and exited nodes. Does nothing while faults are active, because their heal triggers the
    /// repair.
    pub fn operator(&self) -> Vec<Order> {
        if !self.in_force.is_empty() {
            return Vec::new();
        }
        let nodes = (0..self.nodes.len()).filter(|node| self.unscheduled.is_down(*node));
        nodes.map(|node| Order::Start { node }).collect()
    }

    /// The fault number of a node's current unscheduled outage, if any.
    pub fn down_by(&self, node: usize) -> Option<u64> {
        self.unscheduled.down_by[node].map(|(fault, _)| fault)
    }

    /// Whether a node is down because it was fenced.
    pub fn is_fenced(&self, node: usize) -> bool {
        self.unscheduled.down_by[node].is_some_and(|(_, kind)| kind == FENCE)
    }

    /// Whether a node is down because it halted, for example on a broken disk.
    pub fn is_halted(&self, node: usize) -> bool {
        self.unscheduled.down_by[node].is_some_and(|(_, kind)| kind == HALT)
    }
}
