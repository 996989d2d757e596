//! Unscheduled faults: fenced and exited nodes, and their repair.

use duress_core::history::fault_details::{FaultDetails, NodeExit};
use duress_core::history::{Evidence, FaultEvent, Stage};
use smol_str::SmolStr;

use crate::{FaultCommand, FaultScheduler, FaultTimer, REPAIR_DELAY, UNSCHEDULED};

/// The cause of an unscheduled outage of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutageCause {
    /// Another node fenced it.
    Fenced {
        /// The requesting node.
        by: usize,
        /// Whether the victim's process was confirmed gone.
        gone: bool,
    },
    /// The node exited unexpectedly, with a description. No injected fault explains this, so the run is not clean.
    Exit(String, NodeExit),
    /// The node exited for the given valid reason, such as a broken disk.
    Halt(String, NodeExit),
}

impl OutageCause {
    /// The fault kind under which the outage is recorded.
    pub fn kind(&self) -> &'static str {
        match self {
            OutageCause::Fenced { .. } => FENCE,
            OutageCause::Exit(..) => "exit",
            OutageCause::Halt(..) => HALT,
        }
    }
}

const FENCE: &str = "fence";
const HALT: &str = "halt";
/// The delay of a repair doubles this often while a node crashes at each start. Every start of a program is expensive.
const MAX_DOUBLINGS: u32 = 3;

/// The decision on a fencing request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FenceDecision {
    /// Ignore the request: the requesting incarnation has ended, perhaps by being fenced itself.
    Stale,
    /// The victim does not exist or is the requester.
    Invalid,
    /// The victim is already down; notify the requester.
    AlreadyDown,
    /// Kill the victim, then notify the requester.
    Kill,
}

impl FenceDecision {
    /// Decides a request to fence `victim`. No node may be fenced or started until the decision has been executed: if
    /// two nodes fence each other, one must win, and the winner must be notified before the loser restarts.
    pub fn decide(
        nodes: usize,
        requester: usize,
        requester_alive: bool,
        victim: usize,
        victim_running: bool,
    ) -> FenceDecision {
        if !requester_alive {
            FenceDecision::Stale
        } else if victim >= nodes || victim == requester {
            FenceDecision::Invalid
        } else if victim_running {
            FenceDecision::Kill
        } else {
            FenceDecision::AlreadyDown
        }
    }
}

/// The state of the unscheduled faults.
#[derive(Clone, Debug, Default)]
pub(super) struct Unscheduled {
    count: u64,
    /// For each node, the number and kind of the fault that keeps it down.
    outage: Vec<Option<(u64, &'static str)>>,
    /// For each node, the number of repairs in a row after which it has crashed again.
    failed_repairs: Vec<u32>,
}

impl Unscheduled {
    pub(super) fn new(nodes: usize) -> Unscheduled {
        Unscheduled { count: 0, outage: vec![None; nodes], failed_repairs: vec![0; nodes] }
    }

    /// Allocates a fault number.
    pub(super) fn next(&mut self) -> u64 {
        self.count += 1;
        UNSCHEDULED + self.count
    }

    pub(super) fn is_down(&self, node: usize) -> bool {
        self.outage[node].is_some()
    }
}

impl FaultScheduler {
    /// Reports an unscheduled outage. The node stays down until it is repaired.
    pub fn outage_started(&mut self, node: usize, cause: OutageCause, now: u64) -> Vec<FaultCommand> {
        // Many systems exit when they learn of their removal.
        if !self.is_member(node) && !matches!(cause, OutageCause::Exit(..)) {
            return Vec::new();
        }
        // A heal restarted the node on a disk that is still broken, so the same outage continues.
        if matches!(cause, OutageCause::Halt(..)) && self.is_halted(node) && !self.active_faults.is_empty() {
            return Vec::new();
        }
        // The node had a process again, which ends its previous outage. That repair counts as failed unless fencing or
        // an active fault explains the new outage.
        let excused = match cause {
            OutageCause::Fenced { .. } => true,
            OutageCause::Halt(..) => !self.active_faults.is_empty(),
            OutageCause::Exit(..) => false,
        };
        let has_crashed_again = matches!(cause, OutageCause::Exit(..)) && self.unscheduled.is_down(node);
        let failed_repairs = if has_crashed_again { self.unscheduled.failed_repairs[node] + 1 } else { 0 };
        self.unscheduled.failed_repairs[node] = failed_repairs.min(MAX_DOUBLINGS);
        let mut commands = self.end_outage(node, excused, "the node exited again".into());
        let fault = self.unscheduled.next();
        let kind = cause.kind();
        self.unscheduled.outage[node] = Some((fault, kind));
        let name = &self.nodes[node];
        let (description, (observation, verified), exit) = match cause {
            OutageCause::Fenced { by, gone } => {
                let state = if gone { "gone" } else { "still running" };
                let description = format!("{} fenced {name}", self.nodes[by]);
                (description, (format!("the process of {name} is {state}"), gone), None)
            }
            OutageCause::Exit(description, exit) => (description.clone(), (description, false), Some(exit)),
            OutageCause::Halt(description, exit) => (description.clone(), (description, true), Some(exit)),
        };
        commands.push(self.fault_event(node, (fault, kind), Stage::Start, description));
        commands
            .extend(exit.map(|exit| FaultCommand::Details(FaultDetails::of_exit(fault, exit).to_fact(name.clone()))));
        let measured = Default::default();
        commands.push(FaultCommand::Evidence(Evidence {
            fault,
            stage: Stage::Start,
            proven: verified,
            what: observation,
            measured,
        }));
        if !self.is_member(node) {
            commands.extend(self.end_absent_outages());
        } else if self.active_faults.is_empty() {
            let delay = REPAIR_DELAY * 2_u32.pow(self.unscheduled.failed_repairs[node]);
            let at = now.saturating_add(u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX));
            commands.push(FaultCommand::Wait { at, timer: FaultTimer::Repair });
        }
        commands
    }

    /// Reports the restart of a fenced or exited node. `failure` says why the node did not become ready.
    pub fn restarted(&mut self, node: usize, failure: Option<String>) -> Vec<FaultCommand> {
        match failure {
            None => self.end_outage(node, true, format!("{} responds", self.nodes[node])),
            Some(why) => self.end_outage(node, false, why),
        }
    }

    /// Ends the outage of a node that rightly refuses to run on its data. The node is not restarted again.
    pub fn leave_down(&mut self, node: usize) -> Vec<FaultCommand> {
        let name = self.nodes[node].clone();
        let mut commands = self.end_outage(node, true, format!("{name} refuses to run on its changed data"));
        if let Some(FaultCommand::Fault(event)) = commands.first_mut() {
            event.what = format!("{name} stays down");
        }
        commands
    }

    /// Ends the outages of nodes that have been removed, which are not repaired.
    pub(super) fn end_absent_outages(&mut self) -> Vec<FaultCommand> {
        let absent: Vec<usize> = (0..self.nodes.len()).filter(|node| !self.is_member(*node)).collect();
        absent
            .into_iter()
            .flat_map(|node| self.end_outage(node, true, "the node is no longer a member".into()))
            .collect()
    }

    fn end_outage(&mut self, node: usize, verified: bool, description: String) -> Vec<FaultCommand> {
        let Some((fault, kind)) = self.unscheduled.outage[node].take() else { return Vec::new() };
        let name = &self.nodes[node];
        let outcome = if self.is_member(node) { "restarted" } else { "was removed" };
        let again = self.fault_event(node, (fault, kind), Stage::End, format!("{name} {outcome}"));
        let measured = Default::default();
        vec![
            again,
            FaultCommand::Evidence(Evidence {
                fault,
                stage: Stage::End,
                proven: verified,
                what: description,
                measured,
            }),
        ]
    }

    fn fault_event(
        &self,
        node: usize,
        (fault, kind): (u64, &'static str),
        stage: Stage,
        description: String,
    ) -> FaultCommand {
        let kind = SmolStr::new_static(kind);
        let hosts = vec![self.nodes[node].clone()];
        FaultCommand::Fault(FaultEvent { fault, stage, kind, what: description, hosts, links: Vec::new() })
    }

    /// Restarts the fenced and exited nodes. Does nothing while faults are active, because their heal triggers the
    /// repair.
    pub fn repair(&self) -> Vec<FaultCommand> {
        if !self.active_faults.is_empty() {
            return Vec::new();
        }
        let nodes = (0..self.nodes.len()).filter(|node| self.unscheduled.is_down(*node) && self.is_member(*node));
        nodes.map(|node| FaultCommand::Start { node }).collect()
    }

    /// The fault number of a node's current unscheduled outage, if any.
    pub fn outage(&self, node: usize) -> Option<u64> {
        self.unscheduled.outage[node].map(|(fault, _)| fault)
    }

    /// Whether a node is down because it was fenced.
    pub fn is_fenced(&self, node: usize) -> bool {
        self.unscheduled.outage[node].is_some_and(|(_, kind)| kind == FENCE)
    }

    /// Whether a node is down because it halted, for example on a broken disk.
    pub fn is_halted(&self, node: usize) -> bool {
        self.unscheduled.outage[node].is_some_and(|(_, kind)| kind == HALT)
    }
}
