//! The files through which the engine and the program simulator communicate.
//!
//! All of them are in the run directory, and the simulated programs must not observe them.

mod abort;
mod coverage;
mod profile;
mod timeline;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use abort::{Abort, AbortCause};
pub use coverage::{BlockBurst, BlockCoverage, PATCHED_CODE_EXTENSION};
pub use profile::SharedInstruction;
pub use timeline::{TIMELINE_FILE, TimelineEntry, TimelineEvent};

/// The run directory, as the simulated programs see it.
pub const RUN_DIRECTORY: &str = "/duress/run";
/// [`SimulationOptions`] as JSON. Without this file, the defaults apply.
pub const OPTIONS_FILE: &str = "simulation-options.json";
/// A [`SimulationRecord`] as JSON. The supervisor writes it however the run ends.
pub const RECORD_FILE: &str = "simulation.json";
/// A [`SimulationProgress`] as JSON, while the simulation runs.
pub const PROGRESS_FILE: &str = "progress.json";
/// One line per stop of a thread, with everything that the trace hash covers.
pub const STOPS_FILE: &str = "stops.log";
/// The stream of events as text, one line each. The engine writes it.
pub const TRACE_FILE: &str = "trace.log";

/// The Unix socket of [`SimulationOptions::gdb`]. It exists while the run waits for gdb.
pub const GDB_SOCKET: &str = "gdb.sock";

/// The paths outside the run that the programs have looked up, as a list in JSON. They are as the programs saw them, except
/// that a file in a container's mount has the path of its source.
pub const LOOKUPS_FILE: &str = "lookups.json";
/// The existing files among those that the programs have opened or executed, without links in their paths.
pub const READS_FILE: &str = "reads.json";
/// The directories among those that the programs have opened, and so may have listed.
pub const LISTINGS_FILE: &str = "listings.json";
/// One line that says how a [preparation](SimulationOptions::is_preparation) has used the cache of prepared disks.
pub const CACHE_NOTE_FILE: &str = "cache.txt";
/// Stands for the value of a variable that holds a credential.
pub const HIDDEN_VALUE: &str = "***";

/// The options of a run. Only [`moved_trap`](Self::moved_trap) and [`prepared`](Self::prepared) can change its course.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SimulationOptions {
    /// Whether to write [`STOPS_FILE`].
    pub stops: bool,
    /// Whether to write [`TRACE_FILE`], which implies [`events`](Self::events).
    pub trace: bool,
    /// Whether to store the run's events, which implies [`isolated`](Self::isolated).
    pub events: bool,
    /// A trap that springs at another call than its own. It needs [`events`](Self::events).
    pub moved_trap: Option<MovedTrap>,
    /// Whether to write [`TIMELINE_FILE`].
    pub timeline: bool,
    /// The time at which to end the run, in nanoseconds on the clock of the history and of [`TRACE_FILE`].
    pub until_ns: Option<u64>,
    /// The node whose processes get a core dump at `until_ns`. `None` stands for every node.
    pub core: Option<String>,
    /// The process to serve to gdb at `until_ns`. The run then continues, and has no core dumps.
    pub gdb: Option<GdbTarget>,
    /// An existing directory in which runs share the basic blocks that their nodes have reached.
    pub coverage: Option<PathBuf>,
    /// The size in bytes above which a program or library gets no coverage.
    pub max_covered_bytes: Option<u64>,
    /// Whether to keep the simulator's state out of the programs' reach. Every call then stops, which is slower.
    pub isolated: bool,
    /// Whether each [`TrapFiring`] names its function, which takes a look at the program's symbols.
    pub callers: bool,
    /// Whether to look for [`SharedInstruction`]s, after the first `preempt` fault. An isolated run never does.
    pub profile: bool,
    /// Whether to write [`LOOKUPS_FILE`] and [`READS_FILE`], which makes lookups slower. An isolated run always does.
    pub lookups: bool,
    /// Whether the run only prepares the nodes' directories. Its record then names any other effect.
    pub is_preparation: bool,
    /// The directory of such a run, from whose results this one starts.
    pub prepared: Option<PathBuf>,
}

impl SimulationOptions {
    /// Whether the run stores its events.
    pub fn records_events(&self) -> bool {
        self.events || self.trace
    }

    /// Whether the run writes [`LOOKUPS_FILE`] and [`READS_FILE`].
    pub fn records_lookups(&self) -> bool {
        self.lookups || self.is_preparation || self.is_isolated()
    }

    /// Whether every call stops, so that programs cannot reach the simulator's state.
    pub fn is_isolated(&self) -> bool {
        self.isolated || self.records_events()
    }
}

/// Another place for the trap of a fault that waits for a call on a file.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct MovedTrap {
    /// The number of the fault.
    pub fault: u64,
    /// The name of the host.
    pub host: String,
    /// The trap holds the next call that changes a file, once the host has completed this many.
    pub after_calls: u64,
}

/// A process of a node.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct GdbTarget {
    /// The node's name.
    pub node: String,
    /// The process's ID in the simulation. `None` stands for the node's only process.
    pub pid: Option<i32>,
}

impl GdbTarget {
    /// The abort of a run whose process cannot be served.
    pub fn error(&self, reason: &str) -> Abort {
        let pid = self.pid.map(|pid| format!(":{pid}")).unwrap_or_default();
        Abort::new(AbortCause::Debugger, format!("--gdb {}{pid}: {reason}", self.node))
    }
}

/// The state of a simulation that is running.
#[derive(Debug, Deserialize, Serialize)]
pub struct SimulationProgress {
    /// The time on the clock of the history, in nanoseconds.
    pub virtual_ns: u64,
    /// The number of stops so far.
    pub stops: u64,
    /// The host whose processes have run for the most virtual time.
    pub busiest: Option<String>,
}

/// The supervisor's account of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct SimulationRecord {
    /// The hash of all stops, as 16 hexadecimal digits.
    pub trace_hash: String,
    /// The hash of all messages and their times, as 16 hexadecimal digits.
    pub message_hash: String,
    /// The number of stops.
    pub stops: u64,
    /// The number of messages that the shared kernel has delivered without the supervisor.
    pub direct_messages: u64,
    /// The number of writes and syncs that have reached disks with faults without FUSE. It may differ between replays.
    pub direct_disk_calls: u64,
    /// The virtual duration of the run, including start-up, in nanoseconds.
    pub virtual_ns: u64,
    /// The real CPU time of the supervisor and all programs, in nanoseconds.
    pub cpu_ns: u64,
    /// The real time from the start of the main phase to the end of the run, in nanoseconds.
    pub real_main_ns: u64,
    /// The reason why the simulation could not continue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aborted: Option<Abort>,
    /// Whether the run ended at [`SimulationOptions::until_ns`].
    pub stopped: bool,
    /// The core dumps that were written.
    pub cores: Vec<CoreDump>,
    /// The binaries and libraries in use, and the project's files in [`READS_FILE`]: from the path that the programs saw to
    /// the path on this machine.
    pub files: BTreeMap<String, PathBuf>,
    /// The directories of the project, as the programs saw them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub projects: Vec<PathBuf>,
    /// The user and group ID of the programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<(u32, u32)>,
    /// Present if the run had [`SimulationOptions::coverage`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocks: Option<BlockCoverage>,
    /// The variables of the programs. A credential has the [`HIDDEN_VALUE`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub variables: BTreeMap<String, String>,
    /// The events that have sprung traps on calls or on code.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub firings: Vec<TrapFiring>,
    /// Whether a program on a node has created a thread.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_threads: bool,
    /// The result of [`SimulationOptions::profile`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shared_instructions: Option<Vec<SharedInstruction>>,
    /// An effect of a [preparation](SimulationOptions::is_preparation) that a copy of the nodes' directories would lack, as
    /// in "uses the network".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub side_effect: Option<String>,
    /// The calls that have failed because the simulator lacks a feature.
    #[serde(skip_serializing_if = "Refusals::is_empty")]
    pub refusals: Refusals,
}

/// The names of refused calls, such as `io_uring_setup`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Refusals {
    pub all: BTreeSet<String>,
    /// Those after which a node or a test has failed, at any later time.
    pub before_failure: BTreeSet<String>,
    /// Those of the latter without which the programs cannot pass. The engine finds them by control runs.
    pub needed: BTreeSet<String>,
}

impl Refusals {
    fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

/// Describes the event that has sprung a trap, in terms that survive a rebuild of the program.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct TrapFiring {
    /// The number of the trap's fault.
    pub fault: u64,
    /// The position of a call among all such calls on the trap's files, from any place in the program. It starts at 1.
    pub occurrence: u32,
    /// The innermost function of the program's own code, if it has a name and [`SimulationOptions::callers`] is set.
    pub function: Option<String>,
}

/// The core dump of one process.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct CoreDump {
    /// The dump, relative to the run directory.
    pub file: PathBuf,
    /// The path of the process's executable on this machine.
    pub executable: PathBuf,
}
