//! The details of simulated runs of programs.

use duress_engine::program_sim::SimulationRecord;
use serde::Serialize;

/// One simulated run of programs.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SimulationRow {
    /// The hash of every stop of every thread.
    trace_hash: String,
    /// The hash of all messages and their times.
    message_hash: String,
    /// The number of times that a thread stopped in the supervisor.
    stops: u64,
    /// The virtual duration, including start-up and recovery.
    virtual_s: f64,
    /// The real CPU time.
    cpu_s: f64,
    /// The reason why the simulation could not continue.
    aborted: Option<String>,
}

impl From<&SimulationRecord> for SimulationRow {
    fn from(record: &SimulationRecord) -> SimulationRow {
        SimulationRow {
            trace_hash: record.trace_hash.clone(),
            message_hash: record.message_hash.clone(),
            stops: record.stops,
            virtual_s: record.virtual_ns as f64 / 1e9,
            cpu_s: record.cpu_ns as f64 / 1e9,
            aborted: record.aborted.as_ref().map(ToString::to_string),
        }
    }
}

/// The replay of a simulated run of programs. All fields but `exact` describe the first repetition.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct SimulatedReplayRow {
    /// The run directory, with every node's log.
    pub(crate) run: String,
    #[serde(flatten)]
    pub(crate) first: SimulationRow,
    /// The number of repetitions with the recorded trace hash.
    pub(crate) exact: u32,
    /// The differences from the recorded variables, binaries, libraries, CPU and kernel.
    pub(crate) differences: Vec<String>,
    /// The first place at which the history, and each log, differs from the recorded run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) first_differences: Vec<String>,
    /// The file written by `--trace`.
    pub(crate) trace: Option<String>,
    /// The core dumps written by `--until`.
    pub(crate) cores: Vec<CoreRow>,
}

/// The core dump of one process.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(crate) struct CoreRow {
    pub(crate) file: String,
    pub(crate) executable: String,
}
