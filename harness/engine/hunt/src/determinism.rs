//! Detects a nondeterministic target by simulating one case twice.

use std::fmt;

use duress_machine_sim::SimRun;
use serde::{Deserialize, Serialize};

use crate::{Case, CaseRunner, TraceEvent, TraceStep, counterexample, trace};

/// The number of traced runs that are compared with a traced reference run to locate a divergence.
const MAX_TRACED_RUNS: usize = 4;

/// The first difference between two simulations of the same seed.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Divergence {
    pub seed: u64,
    /// The position of the first differing event, starting at 1. `None` if only the trace hashes differ.
    pub event: Option<usize>,
    /// That event in one run. `None` if the run had already ended.
    pub first: Option<String>,
    /// That event in the other run. `None` if the run had already ended.
    pub second: Option<String>,
}

/// Simulates `case` again, and returns the first difference from `run`, if the trace hashes differ.
pub(crate) fn check(simulator: &mut dyn CaseRunner, case: &Case, seed: u64, run: &SimRun) -> Option<Divergence> {
    let rerun = simulator.simulate(case);
    if rerun.trace_hash == run.trace_hash {
        simulator.recycle(rerun);
        return None;
    }
    // Tracing formats every message, so it is only turned on now. The traced runs may happen to agree, and then the
    // histories of the first two runs are the best evidence.
    let reference = traced(simulator, case);
    let located = (0..MAX_TRACED_RUNS)
        .find_map(|_| compare(seed, &reference, &traced(simulator, case)))
        .or_else(|| compare(seed, &history_steps(run), &history_steps(&rerun)));
    Some(located.unwrap_or(Divergence { seed, event: None, first: None, second: None }))
}

fn traced(simulator: &mut dyn CaseRunner, case: &Case) -> Vec<TraceStep> {
    let mut steps = Vec::new();
    let run = simulator.traced(case, &mut |step| steps.push(step));
    simulator.recycle(run);
    steps
}

fn history_steps(run: &SimRun) -> Vec<TraceStep> {
    let steps = run.events.iter().filter_map(|event| Some((event.time, counterexample::describe_event(event)?)));
    steps.map(|(at, text)| TraceStep { at, event: TraceEvent::History(text) }).collect()
}

fn compare(seed: u64, first: &[TraceStep], second: &[TraceStep]) -> Option<Divergence> {
    let index = (0..first.len().max(second.len())).find(|index| first.get(*index) != second.get(*index))?;
    let [first, second] = [first, second].map(|steps| steps.get(index).map(|step| trace::line(step).trim().to_owned()));
    Some(Divergence { seed, event: Some(index + 1), first, second })
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the target is not deterministic: two runs of seed {} ", self.seed)?;
        match self.event {
            Some(event) => {
                let [first, second] = [&self.first, &self.second].map(|text| text.as_deref().unwrap_or("(end of run)"));
                writeln!(f, "first differ at event {event}\n  run 1: {first}\n  run 2: {second}")?;
            }
            None => writeln!(f, "have different trace hashes")?,
        }
        f.write_str(
            "Violations may not reproduce. Look for HashMap iteration, system time, random numbers or global state.",
        )
    }
}
