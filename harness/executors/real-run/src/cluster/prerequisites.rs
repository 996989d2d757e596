//! Nodes that need others: they start once those are ready, and are restarted if they exit for lack of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::history::{EventKind, Fact, Host};
use duress_core::plugin::admin::{Prerequisite, StartCondition};
use duress_deploy_api::Exit;
use duress_fault::{Kind, ResolvedFault};

use super::Cluster;
use super::excuses::ExitKind;
use crate::{ProcessPlan, RunError};

/// How long after a fault an exit is still attributed to it. A pool finds a broken connection only when it next uses it.
const MAX_NOTICE_DELAY: Duration = Duration::from_secs(5);
/// The shell code that delays a restart, so that a node does not spin while its prerequisite is away.
const DELAYED_START: &str = r#"sleep 0.25; exec "$0" "$@""#;

/// The active and the recent faults, by number.
pub(super) type Disturbances = BTreeMap<u64, Disturbance>;

pub(super) struct Disturbance {
    hosts: Vec<Host>,
    kind: Kind,
    /// Once the fault has ended, the last moment at which it explains an exit.
    until: Option<Instant>,
}

impl Disturbance {
    fn is_recent(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }

    /// Whether the fault keeps a node from reaching its prerequisite.
    fn separates(&self, node: &Host, prerequisite: &Host) -> bool {
        self.is_recent() && self.hosts.contains(if self.kind == Kind::DnsFailure { node } else { prerequisite })
    }
}

/// Delays the start of a process. The process exists meanwhile, so that faults can hit it.
pub(super) fn delay(plan: &mut ProcessPlan) {
    if let Some(program) = plan.program.take() {
        plan.args.splice(..0, ["-c".into(), DELAYED_START.into(), program.into()]);
        plan.program = Some("sh".into());
    }
}

impl Cluster {
    /// The members that a node needs.
    fn prerequisites(&self, node: usize) -> impl Iterator<Item = Prerequisite> {
        self.prerequisites[node].iter().copied().filter(|other| self.is_member(other.node))
    }

    fn is_met(&self, Prerequisite { node, condition, .. }: Prerequisite) -> bool {
        let was_ready = *self.ready[node].borrow() > 0;
        let state = self.nodes[node].lock();
        was_ready
            || match condition {
                StartCondition::Started(ago) => {
                    state.was_healthy || state.first_started.is_some_and(|at| at.elapsed() >= ago)
                }
                StartCondition::Healthy => state.was_healthy,
                _ => false,
            }
    }

    /// The members, each after its prerequisites. Targets refuse cycles.
    pub(crate) fn start_order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for _ in 0..self.nodes.len() {
            let is_next = |node: &usize| {
                self.is_member(*node)
                    && !order.contains(node)
                    && self.prerequisites(*node).all(|one| order.contains(&one.node))
            };
            order.extend((0..self.nodes.len()).find(is_next));
        }
        order
    }

    /// Gives their first start to the nodes whose prerequisites are met, or with `all` to every node.
    pub(crate) fn start_waiting_nodes(self: &Arc<Self>, all: bool) -> Result<(), RunError> {
        let may_start = |node| all || self.prerequisites(node).all(|other| self.is_met(other));
        let waiting = (0..self.nodes.len()).filter(|node| !self.has_started(*node) && may_start(*node));
        waiting.into_iter().try_for_each(|node| self.start_node(node))
    }

    /// Notes that a fault begins.
    pub(crate) fn disturb(&self, number: u64, fault: &ResolvedFault) {
        let disturbance = Disturbance { hosts: fault.hosts.clone(), kind: fault.effect.kind(), until: None };
        self.disturbances.lock().insert(number, disturbance);
    }

    /// Notes that a fault has ended.
    pub(crate) fn end_disturbance(&self, fault: u64) {
        let mut all = self.disturbances.lock();
        all.retain(|_, other| other.is_recent());
        all.entry(fault).and_modify(|ended| {
            let stale = self.target.dns_ttl().filter(|_| matches!(ended.kind, Kind::NewAddress | Kind::Failover));
            ended.until = Some(Instant::now() + self.scaled(MAX_NOTICE_DELAY) + stale.unwrap_or_default());
        });
    }

    /// Whether a fault on a prerequisite explains an exit. If so, records that the node is restarted, as a service manager
    /// would restart it.
    pub(super) fn restarts_for_prerequisite(&self, node: usize, exit: Exit) -> bool {
        let is_disturbed = |other: &Prerequisite| {
            let separates = |fault: &Disturbance| fault.separates(&self.node_names[node], &self.node_names[other.node]);
            other.excuses_exits && self.disturbances.lock().values().any(separates)
        };
        let cause = self.prerequisites(node).find(is_disturbed).filter(|_| ExitKind::of(exit) == ExitKind::Orderly);
        if let Some(cause) = cause {
            let (name, value) = (self.node_names[node].clone(), (&self.node_names[cause.node]).into());
            self.recorder.record(EventKind::Fact(Fact { node: name, what: "restarts-after-losing".into(), value }));
            self.nodes[node].lock().is_start_delayed = true;
        }
        cause.is_some()
    }
}
