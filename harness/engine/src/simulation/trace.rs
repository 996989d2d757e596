//! Decides whether simulating a stored run again gives the run that was stored.
//!
//! A simulation is deterministic for one version of the code only. Anything that is derived from a second simulation, such
//! as a message diagram or a repro file, describes the stored run only if the two match.

use duress_core::history::{Event, jsonl};
use duress_hunt::{Case, MachineRepro};
use duress_machine_sim::SimRun;
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::simulator;
use crate::{Engine, Failure, RunDir, assemble, files, program};

/// The file in a simulated run's directory that holds its trace hash.
pub const FILE: &str = "trace.json";

/// The identity of a simulated run.
#[derive(Deserialize, Serialize)]
struct Trace {
    /// The version that simulated it.
    duress: String,
    trace_hash: String,
}

fn hash(run: &SimRun) -> String {
    format!("{:016x}", run.trace_hash)
}

/// Stores a run's trace hash in its directory.
pub(super) fn store(run: &SimRun, directory: &RunDir) -> Result<(), Failure> {
    files::write_json(&directory.path().join(FILE), &Trace { duress: program::version(), trace_hash: hash(run) })
}

/// The case that `duress run --backend sim` makes of a stored scenario. `None` if this version would refuse to simulate it.
pub fn case(engine: &Engine, scenario: &Scenario) -> Option<Case> {
    let runnable = assemble::require_simulatable(engine, scenario).is_ok() && scenario.can_be_written();
    runnable.then(|| Case::as_run(scenario))
}

/// Simulates the run in `directory` again, and returns it only if it is the same run. `stored` is its history. Earlier
/// versions stored no trace hash, so for their runs the history alone decides.
pub fn repeat(engine: &Engine, directory: &RunDir, scenario: &Scenario, stored: &[Event]) -> Option<(Case, SimRun)> {
    let case = case(engine, scenario)?;
    let run = simulator(engine).simulate(&case);
    let trace: Option<Trace> = files::read_json(&directory.path().join(FILE));
    let same = trace.is_none_or(|trace| trace.trace_hash == hash(&run)) && same_history(&run, stored);
    same.then_some((case, run))
}

/// Whether storing `run` and reading it back would give `stored`.
pub fn same_history(run: &SimRun, stored: &[Event]) -> bool {
    // Serialization can round a measurement, or change a keyword to a string.
    let reread = |event: &Event| {
        let mut line = Vec::new();
        jsonl::write(event, &mut line).ok().and_then(|()| jsonl::event(&line).ok())
    };
    let same = |(new, old): (&Event, &Event)| new == old || reread(new).as_ref() == Some(old);
    run.events.len() == stored.len() && run.events.iter().zip(stored).all(same)
}

/// The message for a repro whose trace hash differs from that of its simulation. `None` if they match.
pub fn repro_mismatch(repro: &MachineRepro, run: &SimRun) -> Option<String> {
    (run.trace_hash != repro.trace_hash).then(|| {
        format!(
            "the run differs from the recorded run: Duress {} stored the trace hash {:016x}, and Duress {} \
             gives {}",
            repro.version,
            repro.trace_hash,
            program::version(),
            hash(run)
        )
    })
}

/// The message for a stored run that does not match its simulation.
pub fn mismatch(directory: &RunDir) -> String {
    format!(
        "simulating {} again with Duress {} gives a different trace than the stored run",
        directory.path().display(),
        program::version()
    )
}
