//! Decides whether a node that exits on its own is restarted, as a service manager would restart it.
//!
//! A node can notice a fault at any later time, as when a timeout expires or a pool reuses a broken connection. So a fault
//! explains the exit of every process that it has met, however late. It also explains that of a process which started
//! within `limits.recovery` of the heal, because the other side may still be recovering.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::history::exits::{ExcusedExit, ExitReason};
use duress_core::history::{EventKind, Fact, Host, TypedFact};
use duress_core::plugin::admin::RestartPolicy;
use duress_deploy_api::Exit;
use duress_fault::{Effect, HostFault, Kind, ResolvedFault};
use tokio::time::{Instant, sleep, sleep_until};

use super::Cluster;
use super::excuses::ExitKind;
use crate::ProcessPlan;

/// Docker's pacing: the delay doubles with each restart, and is reset once a process has run for [`STABLE_TIME`].
const MIN_DELAY: Duration = Duration::from_millis(100);
const MAX_DELAY: Duration = Duration::from_secs(60);
const STABLE_TIME: Duration = Duration::from_secs(10);
/// The delay of a node without a policy, so that it does not spin while its prerequisite is away.
const DEFAULT_DELAY: Duration = Duration::from_millis(250);
/// A process has left a crash loop once it has run twice as long as its predecessor, and this much longer.
const LOOP_MARGIN: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The faults that have been injected, by number.
pub(super) type Disturbances = BTreeMap<u64, Disturbance>;

pub(super) struct Disturbance {
    hosts: Vec<Host>,
    kind: Kind,
    /// Whether the processes on its hosts keep running, and lose contact with the others.
    cuts_off: bool,
    /// Once the fault has ended, the last moment at which a new process can meet its effects.
    until: Option<Instant>,
}

/// The restarts of one node.
#[derive(Default)]
pub(super) struct Restarts {
    /// The restarts since the harness last started the node itself.
    count: u32,
    /// The delay of the latest restart.
    delay: Duration,
    /// Whether the next incarnation is such a restart.
    is_due: bool,
    /// When the current incarnation executes its program.
    starts_at: Option<Instant>,
    /// How long the previous incarnation ran, if it was itself a restart and failed early.
    looped_after: Option<Duration>,
    /// The prerequisites that were not ready when the current incarnation was started.
    unready: Vec<usize>,
}

impl Restarts {
    /// Notes a new incarnation, and delays it if it is a restart. Its process exists meanwhile, so faults can hit it.
    pub(super) fn prepare(&mut self, plan: &mut ProcessPlan, unready: Vec<usize>) {
        if !std::mem::take(&mut self.is_due) {
            *self = Restarts::default();
        } else if let Some(program) = plan.program.take() {
            let script = format!(r#"sleep {}; exec "$0" "$@""#, self.delay.as_secs_f64());
            plan.args.splice(..0, ["-c".into(), script.into(), program.into()]);
            plan.program = Some("sh".into());
        } else {
            plan.args.push(format!("--delay-ms={}", self.delay.as_millis()).into());
        }
        self.unready = unready;
        self.starts_at = Some(Instant::now() + self.delay);
    }

    fn schedule(&mut self, has_policy: bool, has_failed: bool) {
        let ran = self.starts_at.map_or(Duration::ZERO, |start| start.elapsed());
        self.delay = if !has_policy {
            DEFAULT_DELAY
        } else if ran >= STABLE_TIME {
            MIN_DELAY
        } else {
            (self.delay * 2).clamp(MIN_DELAY, MAX_DELAY)
        };
        self.looped_after = (has_failed && self.count > 0 && ran < STABLE_TIME).then_some(ran);
        self.count += 1;
        self.is_due = true;
    }

    fn may_be_looping(&self) -> bool {
        let Some((start, previous)) = self.starts_at.zip(self.looped_after) else { return false };
        Instant::now() < start + previous * 2 + LOOP_MARGIN
    }
}

impl Cluster {
    /// Notes that a fault begins.
    pub(crate) fn disturb(&self, number: u64, fault: &ResolvedFault) {
        let cuts_off = matches!(
            fault.effect,
            Effect::Links(_) | Effect::Hosts(HostFault::Stop | HostFault::Suspend | HostFault::DnsFailure(_))
        );
        let disturbance = Disturbance { hosts: fault.hosts.clone(), kind: fault.effect.kind(), cuts_off, until: None };
        self.disturbances.lock().insert(number, disturbance);
    }

    /// Whether any fault has begun.
    pub(crate) fn was_disturbed(&self) -> bool {
        !self.disturbances.lock().is_empty()
    }

    /// Notes that a fault has ended.
    pub(crate) fn end_disturbance(&self, fault: u64) {
        if let Some(ended) = self.disturbances.lock().get_mut(&fault) {
            let stale = self.target.dns_ttl().filter(|_| matches!(ended.kind, Kind::NewAddress | Kind::Failover));
            ended.until = Some(Instant::now() + self.timeouts.recovery + stale.unwrap_or_default());
        }
    }

    /// The nodes whose faults may end a node. With a policy, those are its prerequisites and theirs, or all other nodes
    /// if it names none.
    fn dependencies(&self, node: usize, has_policy: bool) -> Vec<usize> {
        let mut all: Vec<usize> =
            self.prerequisites(node).filter(|one| one.excuses_exits).map(|one| one.node).collect();
        if !has_policy {
            // `docker compose start` would have waited for these, but a heal starts the node at once.
            all.extend(&self.nodes[node].lock().restarts.unready);
            return all;
        }
        if all.is_empty() {
            return (0..self.nodes.len()).filter(|other| *other != node).collect();
        }
        for dependent in self.start_order().into_iter().rev() {
            if all.contains(&dependent) {
                all.extend(self.prerequisites(dependent).map(|one| one.node));
            }
        }
        all
    }

    /// The host whose latest fault explains the exit of a process that started at `started`.
    fn disturbed_dependency(&self, node: usize, started: Instant, has_policy: bool) -> Option<Host> {
        let name = &self.node_names[node];
        let dependencies = self.dependencies(node, has_policy);
        for fault in self.disturbances.lock().values().rev() {
            // A dependency whose threads are preempted stays available.
            if fault.kind == Kind::Preempt || fault.until.is_some_and(|until| until < started) {
                continue;
            }
            let fails_lookups = fault.kind == Kind::DnsFailure;
            let mut names = dependencies.iter().map(|other| &self.node_names[*other]);
            if !fails_lookups && let Some(hit) = names.find(|other| fault.hosts.contains(other)) {
                return Some(hit.clone());
            }
            let cuts_off = if has_policy { fault.cuts_off } else { fails_lookups };
            if cuts_off && !dependencies.is_empty() && fault.hosts.contains(name) {
                return Some(name.clone());
            }
        }
        None
    }

    /// Why an exit is excused and followed by a restart, if it is.
    fn restart_reason(&self, node: usize, exit: Exit, policy: Option<RestartPolicy>) -> Option<ExitReason> {
        let Restarts { count, starts_at, .. } = self.nodes[node].lock().restarts;
        let is_clean = exit.0 == 0;
        let is_allowed = match policy {
            None | Some(RestartPolicy::Always) => true,
            Some(RestartPolicy::OnFailure(limit)) => !is_clean && limit.is_none_or(|limit| count < limit),
            Some(_) => false,
        };
        if !is_allowed || !self.members.contains(node) {
            return None;
        }
        if policy.is_some() && is_clean {
            return Some(ExitReason::Clean);
        }
        if policy.is_some() && !self.scheduler.has_begun() && !self.was_disturbed() {
            return Some(ExitReason::Starting);
        }
        if ExitKind::of(exit) != ExitKind::Orderly {
            return None;
        }
        self.disturbed_dependency(node, starts_at?, policy.is_some()).map(ExitReason::AfterFault)
    }

    /// Whether a node is restarted after this exit. If so, records the exit.
    pub(super) fn schedule_restart(&self, node: usize, exit: Exit) -> bool {
        let name = &self.node_names[node];
        let policy = self.target.restart_policy(node);
        let Some(reason) = self.restart_reason(node, exit, policy) else { return false };
        let mut state = self.nodes[node].lock();
        state.restarts.schedule(policy.is_some(), reason != ExitReason::Clean);
        if let ExitReason::AfterFault(host) = &reason {
            // The released form of the fact, which checker programs may read.
            let fact = Fact { node: name.clone(), what: "restarts-after-losing".into(), value: host.into() };
            self.recorder.record(EventKind::Fact(fact));
        }
        let log = (policy.is_some() && exit.0 != 0).then(|| state.log_start..self.log_length(node));
        self.recorder.record(ExcusedExit { reason, sidecar: None, log }.about(name));
        true
    }

    /// Waits out the delays of restarts, which must not count against the target's time to recover.
    pub(crate) async fn wait_for_delayed_starts(&self) {
        let last = self.nodes.iter().filter_map(|node| node.lock().restarts.starts_at).max();
        if let Some(last) = last.filter(|last| *last > Instant::now()) {
            sleep_until(last).await;
        }
    }

    /// Waits until each node that keeps exiting stays up or has run out of excuses, which follows within `limits.recovery`
    /// and one delay. The workload alone would miss a node that it does not need.
    pub(crate) async fn wait_for_crash_loops(&self) {
        while self.nodes.iter().any(|node| node.lock().restarts.may_be_looping()) {
            sleep(POLL_INTERVAL).await;
        }
    }
}
