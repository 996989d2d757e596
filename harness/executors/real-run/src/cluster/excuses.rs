//! Decides whether a fault explains the exit of a node or a sidecar.
//!
//! A fault explains only the [kinds of exit](ExitKind) that it can cause. A wipe, a restore or a failed disk call also
//! stops explaining anything once the node has run on for [`RECOVERY_TIME`].

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::admin::LogPosition;
use duress_core::history::exits::{ExcusedExit, ExitReason, StartupLog};
use duress_core::history::{EventKind, TypedFact};
use duress_deploy_api::Exit;

use super::{Cluster, Node};

/// A node that has been ready for this long in total, while no fault was active, has coped with its data and its disk.
/// Time under faults does not count, because a node may learn only from its peers that its data is unusable.
const RECOVERY_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExitKind {
    /// It exited with some status, or a signal asked it to.
    Orderly,
    /// It aborted on purpose, as after a failed assertion.
    Abort,
    /// It accessed a mapped file that cannot be read or written.
    BusError,
    /// It accessed invalid memory, executed an illegal instruction or divided by zero.
    Defect,
}

impl ExitKind {
    pub(super) fn of(Exit(status): Exit) -> ExitKind {
        if libc::WIFSIGNALED(status) {
            ExitKind::of_signal(libc::WTERMSIG(status))
        } else {
            ExitKind::of_code(libc::WEXITSTATUS(status))
        }
    }

    /// Shells and container runtimes report a child that a signal killed with the code 128 plus that signal.
    pub(super) fn of_code(code: i32) -> ExitKind {
        ExitKind::of_signal(code.saturating_sub(128))
    }

    fn of_signal(signal: i32) -> ExitKind {
        match signal {
            libc::SIGABRT | libc::SIGTRAP => ExitKind::Abort,
            libc::SIGBUS => ExitKind::BusError,
            libc::SIGSEGV | libc::SIGILL | libc::SIGFPE => ExitKind::Defect,
            _ => ExitKind::Orderly,
        }
    }
}

/// An active fault that may end a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hazard {
    /// A limit on memory or descriptors.
    Limit,
    /// An upgrade or a removal, after which a node may refuse to run.
    Reconfiguration,
    /// An action with `crashes: true`.
    CrashAction,
}

impl Hazard {
    fn explains(self, kind: ExitKind) -> bool {
        self == Hazard::CrashAction || matches!(kind, ExitKind::Orderly | ExitKind::Abort)
    }
}

/// A lasting change that a fault has made to a node's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DataChange {
    Wiped,
    Restored,
    /// A program may read the damaged part at any time.
    Damaged,
    /// The node has recovered from a wipe or a restore.
    Accepted,
}

impl DataChange {
    /// Why the node may refuse to run, unless it has accepted the change.
    pub(super) fn reason(self) -> Option<&'static str> {
        match self {
            DataChange::Wiped => Some("its data was wiped"),
            DataChange::Restored => Some("its data was replaced by an older copy"),
            DataChange::Damaged => Some("its data was damaged"),
            DataChange::Accepted => None,
        }
    }
}

/// The explanation of an exit.
pub(super) enum Excuse {
    /// The node's disk or data is unusable, for this reason.
    Disk(String),
    /// A [`Hazard`], whose heal restarts the node.
    Hazard,
    /// The scenario says `on_exit: expected`.
    Declared,
}

impl Excuse {
    pub(super) fn reason(&self) -> ExitReason {
        match self {
            Excuse::Disk(_) => ExitReason::Disk,
            Excuse::Hazard => ExitReason::Provoked,
            Excuse::Declared => ExitReason::Declared,
        }
    }
}

impl Cluster {
    /// Begins or ends an operation during which the node may exit, and may be stopped and started at any time.
    pub(crate) fn set_maintenance(&self, node: usize, active: bool) {
        self.set_hazard(node, Hazard::Reconfiguration, active);
        self.members.count_maintenance(node, active);
    }

    /// Records that a node or its sidecar has ended without a violation, so that the summary can say so.
    pub(super) fn record_excused(&self, node: usize, reason: ExitReason, sidecar: Option<&str>) {
        let exit = ExcusedExit { reason, sidecar: sidecar.map(Into::into), log: None };
        self.recorder.record(exit.about(&self.node_names[node]));
    }

    /// The explanation of an exit that the harness did not request, if there is one.
    pub(super) fn excuse(&self, node: usize, state: &Node, kind: ExitKind) -> Option<Excuse> {
        let outside = (!self.members.contains(node)).then_some(Hazard::Reconfiguration);
        match self.disk_problem(node, state, kind) {
            Some(problem) if outside.is_none() => Some(Excuse::Disk(problem)),
            Some(_) => Some(Excuse::Hazard),
            None if state.hazards.iter().chain(&outside).any(|hazard| hazard.explains(kind)) => Some(Excuse::Hazard),
            None => self.target.may_end().then_some(Excuse::Declared),
        }
    }

    /// Whether an exit in response to the stop signal is a crash. The request itself explains only an orderly exit.
    pub(super) fn crashed_while_stopping(&self, node: usize, state: &Node, kind: ExitKind) -> bool {
        let mut hazards = state.hazards.iter().filter(|hazard| **hazard != Hazard::Reconfiguration);
        kind != ExitKind::Orderly
            && !hazards.any(|hazard| hazard.explains(kind))
            && self.disk_problem(node, state, kind).is_none()
            && !self.target.may_end()
    }

    /// Describes the changed data, corruption or recently failed calls that explain this kind of exit.
    fn disk_problem(&self, node: usize, state: &Node, kind: ExitKind) -> Option<String> {
        if kind == ExitKind::Defect {
            return None;
        }
        let change = state.data_change.filter(|change| kind != ExitKind::BusError || *change == DataChange::Damaged);
        if let Some(reason) = change.and_then(DataChange::reason) {
            return Some(reason.into());
        }
        match self.failed_calls(node).saturating_sub(state.failed_before) {
            0 => self.disks.get(node)?.is_damaged().then(|| "its disk is corrupted".into()),
            1 => Some("its disk failed a call".into()),
            failed => Some(format!("its disk failed {failed} calls")),
        }
    }

    /// The number of calls that a node's disk has failed during the run.
    pub(super) fn failed_calls(&self, node: usize) -> u64 {
        let disk = self.disks.get(node).filter(|_| self.disks.has_had_fault());
        disk.map_or(0, |disk| disk.counters().failed())
    }

    /// Sets or clears the change to a node's data. Returns the previous one.
    pub(crate) fn set_data_change(&self, node: usize, change: Option<DataChange>) -> Option<DataChange> {
        std::mem::replace(&mut self.nodes[node].lock().data_change, change)
    }

    /// Withdraws a node's excuses whenever its ready incarnation has run for [`RECOVERY_TIME`], until that ends.
    pub(super) async fn expire_excuses(self: Arc<Self>, node: usize, incarnation: u64) {
        let is_replaced = |state: &Node| matches!(state.data_change, Some(DataChange::Wiped | DataChange::Restored));
        let mut undisturbed = Duration::ZERO;
        let mut failed = 0;
        while self.disks.get(node).is_some() || is_replaced(&self.nodes[node].lock()) {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !self.nodes[node].lock().is_running(incarnation) {
                return;
            }
            let earlier = std::mem::replace(&mut failed, self.failed_calls(node));
            if failed != earlier {
                undisturbed = Duration::ZERO;
            } else if self.scheduler.lock().active_faults().is_empty() {
                undisturbed += POLL_INTERVAL;
            }
            let mut state = self.nodes[node].lock();
            let has_excuse = is_replaced(&state) || state.failed_before < failed;
            if has_excuse && state.is_running(incarnation) && undisturbed >= self.timeouts.scaled(RECOVERY_TIME) {
                state.failed_before = failed;
                if is_replaced(&state) {
                    state.data_change = Some(DataChange::Accepted);
                }
                self.record_log_position(node, None);
            }
        }
    }

    /// The length of a node's log in bytes.
    pub(crate) fn log_length(&self, node: usize) -> u64 {
        std::fs::metadata(self.log(node)).map_or(0, |log| log.len())
    }

    /// Records how much the nodes and their sidecars have logged during a start without faults.
    pub(crate) fn record_startup_logs(&self) {
        if !self.disturbances.lock().is_empty() {
            return;
        }
        for (node, host) in self.node_names.iter().enumerate() {
            let mut logs = vec![StartupLog { name: host.clone(), bytes: self.log_length(node) }];
            for entry in std::fs::read_dir(self.log(node).with_file_name("")).into_iter().flatten().flatten() {
                if entry.path().extension() == Some("log".as_ref()) {
                    let name = format!("{host}/{}", entry.file_name().display()).into();
                    logs.push(StartupLog { name, bytes: entry.metadata().map_or(0, |file| file.len()) });
                }
            }
            for log in logs.into_iter().filter(|log| log.bytes > 0) {
                self.recorder.record(log.about(host));
            }
        }
    }

    /// Records how much a node had logged before `fault` was injected or, without one, when it had recovered.
    pub(crate) fn record_log_position(&self, node: usize, fault: Option<u64>) {
        let position = LogPosition::new(self.node_names[node].clone(), self.log_length(node), fault);
        self.recorder.record(EventKind::Fact(position.to_fact()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fatal_signal_is_recognized_directly_and_through_a_shell() {
        let killed = |signal| Exit(signal);
        let exited = |code: i32| Exit(code << 8);
        for (exit, kind) in [
            (exited(0), ExitKind::Orderly),
            (exited(libc::SIGSEGV), ExitKind::Orderly),
            (exited(143), ExitKind::Orderly),
            (killed(libc::SIGKILL), ExitKind::Orderly),
            (killed(libc::SIGABRT), ExitKind::Abort),
            (killed(libc::SIGBUS), ExitKind::BusError),
            // With the flag for a core dump.
            (killed(libc::SIGSEGV | 0x80), ExitKind::Defect),
            (exited(139), ExitKind::Defect),
        ] {
            assert_eq!(ExitKind::of(exit), kind, "{exit}");
        }
    }
}
