//! The facts that a run records about the ends of processes, and about the parts of the logs that belong to them.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::history::{Host, TypedFact};

/// An exit or a forced stop that is no violation.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ExcusedExit {
    /// Why it is none.
    pub reason: ExitReason,
    /// The sidecar, if the node's main process did not end.
    pub sidecar: Option<SmolStr>,
    /// The bytes of the log in which the uncaught error that ended the process is excused too.
    pub log: Option<Range<u64>>,
}

impl TypedFact for ExcusedExit {
    const NAME: &'static str = "excused-exit";
}

/// The reason for an [`ExcusedExit`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExitReason {
    /// It exited with status 0, and its policy restarted it.
    Clean,
    /// It exited with status 0, and its target takes it for a job that has done its work.
    Completed,
    /// It exited before the workload, and its policy restarted it.
    Starting,
    /// It exited after a fault on this host, and was restarted.
    AfterFault(Host),
    /// A fault had made its disk or its data unusable.
    Disk,
    /// A resource limit, an upgrade, a removal or an action ended it.
    Provoked,
    /// The scenario allows any exit.
    Declared,
    /// It outlasted the grace period of a shutdown, and was killed.
    ForcedStop,
}

impl fmt::Display for ExitReason {
    /// A predicate whose subject is the process.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExitReason::Clean => f.write_str("exited with status 0 and was restarted"),
            ExitReason::Completed => f.write_str("exited with status 0 and counts as a finished job"),
            ExitReason::Starting => f.write_str("exited before the workload and was restarted"),
            ExitReason::AfterFault(host) => write!(f, "exited after a fault on {host} and was restarted"),
            ExitReason::Disk => f.write_str("exited after a fault of its disk or its data"),
            ExitReason::Provoked => f.write_str("exited under a limit, an action or a reconfiguration"),
            ExitReason::Declared => f.write_str("exited, which `on_exit: expected` allows"),
            ExitReason::ForcedStop => f.write_str("did not exit within its grace period and was killed"),
        }
    }
}

/// The part of a node's log that an incarnation wrote before it exited unexpectedly.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct CrashLog {
    /// The ID under which the exit is recorded as a fault.
    pub fault: u64,
    /// The bytes of the log.
    pub log: Range<u64>,
}

impl TypedFact for CrashLog {
    const NAME: &'static str = "crash-log";
}

/// The length of one of a node's logs when the cluster had started and served, without any fault or crash.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct StartupLog {
    /// The log's name in reports: `n1`, or `n1/sentinel.log` for a sidecar.
    pub name: SmolStr,
    /// Its length.
    pub bytes: u64,
}

impl TypedFact for StartupLog {
    const NAME: &'static str = "startup-log";
}
