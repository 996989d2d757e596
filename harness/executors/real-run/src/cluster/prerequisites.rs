//! Nodes that need others: they start once those are ready, and are restarted if they exit for lack of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::history::{EventKind, Fact, Host};
use duress_deploy_api::Exit;

use super::Cluster;
use super::excuses::ExitKind;
use crate::{ProcessPlan, RunError};

/// How long after a fault an exit is still attributed to it. A pool finds a broken connection only when it next uses it.
const MAX_NOTICE_DELAY: Duration = Duration::from_secs(5);
/// The shell code that delays a restart, so that a node does not spin while its prerequisite is away.
const DELAYED_START: &str = r#"sleep 0.25; exec "$0" "$@""#;

/// The hosts of each fault, by its number, and the time of its end.
pub(super) type Disturbances = BTreeMap<u64, (Vec<Host>, Option<Instant>)>;

/// Delays the start of a process. The process exists meanwhile, so that faults can hit it.
pub(super) fn delay(plan: &mut ProcessPlan) {
    if let Some(program) = plan.program.take() {
        plan.args.splice(..0, ["-c".into(), DELAYED_START.into(), program.into()]);
        plan.program = Some("sh".into());
    }
}

impl Cluster {
    /// The members that a node needs.
    fn prerequisites(&self, node: usize) -> impl Iterator<Item = usize> {
        self.prerequisites[node].iter().copied().filter(|other| self.is_member(*other))
    }

    /// The members, each after its prerequisites. Targets refuse cycles.
    pub(crate) fn start_order(&self) -> Vec<usize> {
        let mut order = Vec::new();
        for _ in 0..self.nodes.len() {
            let is_next = |node: &usize| {
                self.is_member(*node)
                    && !order.contains(node)
                    && self.prerequisites(*node).all(|one| order.contains(&one))
            };
            order.extend((0..self.nodes.len()).find(is_next));
        }
        order
    }

    /// Gives their first start to the nodes whose prerequisites are ready, or with `all` to every node.
    pub(crate) fn start_waiting_nodes(self: &Arc<Self>, all: bool) -> Result<(), RunError> {
        let may_start = |node| all || self.prerequisites(node).all(|other| *self.ready[other].borrow() > 0);
        let waiting = (0..self.nodes.len()).filter(|node| !self.has_started(*node) && may_start(*node));
        waiting.into_iter().try_for_each(|node| self.start_node(node))
    }

    /// Notes that a fault begins on these hosts.
    pub(crate) fn disturb(&self, fault: u64, hosts: &[Host]) {
        self.disturbances.lock().insert(fault, (hosts.into(), None));
    }

    /// Notes that a fault has ended.
    pub(crate) fn end_disturbance(&self, fault: u64) {
        let mut all = self.disturbances.lock();
        all.retain(|_, (_, ended)| ended.is_none_or(|ended| ended.elapsed() < self.scaled(MAX_NOTICE_DELAY)));
        all.entry(fault).and_modify(|(_, ended)| *ended = Some(Instant::now()));
    }

    /// Whether a fault on a prerequisite explains an exit. If so, records that the node is restarted, as a service manager
    /// would restart it.
    pub(super) fn restarts_for_prerequisite(&self, node: usize, exit: Exit) -> bool {
        let is_disturbed = |other: &usize| {
            let is_recent =
                |ended: &Option<Instant>| ended.is_none_or(|at| at.elapsed() < self.scaled(MAX_NOTICE_DELAY));
            let all = self.disturbances.lock();
            all.values().any(|(hosts, ended)| hosts.contains(&self.node_names[*other]) && is_recent(ended))
        };
        let cause = self.prerequisites(node).find(is_disturbed).filter(|_| ExitKind::of(exit) == ExitKind::Orderly);
        if let Some(cause) = cause {
            let (name, value) = (self.node_names[node].clone(), (&self.node_names[cause]).into());
            self.recorder.record(EventKind::Fact(Fact { node: name, what: "restarts-after-losing".into(), value }));
            self.nodes[node].lock().is_start_delayed = true;
        }
        cause.is_some()
    }
}
