//! The commands that the fault scheduler gives its driver, and the cluster state that it needs.

use std::collections::BTreeSet;

use duress_core::history::{Evidence, Fact, FaultEvent, Stage};
use duress_fault::{ClusterView, Host, ProgramEvent, ResolvedFault};

/// A command for the driver. Nodes are identified by their index in the run configuration.
#[derive(Clone, Debug, PartialEq)]
pub enum FaultCommand {
    /// Set a timer, and [report](crate::FaultScheduler::wake) its expiry.
    Wait {
        /// The expiry time on the driver's clock.
        at: u64,
        /// The value to pass back.
        timer: FaultTimer,
    },
    /// Observe the cluster and [report](crate::FaultScheduler::choose) its state.
    Observe {
        /// The fault that is to be injected.
        number: u64,
    },
    /// Check the targets' state, inject the fault and [confirm](crate::FaultScheduler::applied), or
    /// [refuse](crate::FaultScheduler::refused).
    Inject {
        number: u64,
        /// The effect and its targets.
        resolved: ResolvedFault,
    },
    /// Measure a fault's effect and [report](crate::FaultScheduler::measured) the result.
    Measure {
        number: u64,
        /// Whether to verify the injection or the heal.
        stage: Stage,
    },
    /// Heal a fault and [confirm](crate::FaultScheduler::healed).
    Heal { number: u64 },
    /// Repeat a recurring fault on a node and [confirm](crate::FaultScheduler::repeated).
    Repeat { number: u64, node: usize },
    /// Restart a node that was fenced or has exited, and [report](crate::FaultScheduler::restarted) when it is ready.
    Start { node: usize },
    /// Record a fault event in the history.
    Fault(FaultEvent),
    /// Record the details of the preceding fault event in the history.
    Details(Fact),
    /// Record evidence in the history.
    Evidence(Evidence),
    /// A fault was abandoned. The preceding commands have recorded that.
    Abandoned { kind: &'static str },
    /// Wait for the `nth` event of a program on any of these nodes, and [report](crate::FaultScheduler::trapped) it.
    SetTrap { number: u64, nodes: Vec<Host>, event: Box<ProgramEvent>, caller: Option<Box<str>>, nth: u32 },
    /// Stop waiting for that event.
    ClearTrap { number: u64 },
}

/// A timer of the fault scheduler. Stale timers are ignored, so they need no cancellation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultTimer {
    /// A fault is due to be injected.
    Inject { number: u64 },
    /// A fault is due to be healed.
    Heal { number: u64 },
    /// A recurring fault is due to repeat on a node.
    Repeat { number: u64, node: usize },
    /// Fenced and exited nodes are due to be restarted.
    Repair,
    /// The window of a fault's trigger opens at this time.
    Open { number: u64, at: u64 },
    /// The timeout of a fault's trigger expires at this time.
    Expire { number: u64, at: u64 },
}

/// A snapshot of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterSnapshot {
    /// The nodes, in order.
    pub nodes: Vec<NodeSnapshot>,
    /// The index of the client host that holds a lock.
    pub holder: Option<usize>,
}

/// A snapshot of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeSnapshot {
    /// Whether the node has a process, running or paused.
    pub is_up: bool,
    /// The node's term, if it claims to lead.
    pub leader_term: Option<u64>,
}

impl ClusterSnapshot {
    /// Builds the view for resolving a fault. `down` holds the hosts that faults keep down.
    pub(crate) fn view(
        &self,
        nodes: &[Host],
        absent: &BTreeSet<Host>,
        clients: &[Host],
        mut down: BTreeSet<Host>,
    ) -> ClusterView {
        let mut primaries: Vec<(u64, &Host)> = Vec::new();
        for (node, name) in self.nodes.iter().zip(nodes).filter(|(_, name)| !absent.contains(*name)) {
            primaries.extend(node.leader_term.map(|term| (term, name)));
            // A node that stopped for another reason has no process to target either.
            if !node.is_up {
                down.insert(name.clone());
            }
        }
        // The leader with the highest term is the most credible.
        primaries.sort_by_key(|(term, _)| std::cmp::Reverse(*term));
        let (absent, nodes) = nodes.iter().cloned().partition(|name| absent.contains(name));
        ClusterView {
            nodes,
            absent,
            clients: clients.to_vec(),
            primaries: primaries.into_iter().map(|(_, name)| name.clone()).collect(),
            holder: self.holder.and_then(|client| clients.get(client).cloned()),
            down,
        }
    }
}
