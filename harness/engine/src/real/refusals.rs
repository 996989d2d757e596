//! Decides whether a simulated run has failed because the simulator refused one of its calls.
//!
//! Runtimes probe for features such as io_uring, and do without them. So a refusal is to blame only by evidence: no
//! simulated run passes with it, and the programs do not fail in the same way natively.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use duress_checker_api::Verdict;
use duress_scenario::Scenario;

use super::control::{ControlRun, Subject};
use super::pool::lock;
use super::preflight;
use crate::program_sim::{self, RECORD_FILE};
use crate::{Failure, files};

/// The backend that starts the programs natively.
pub(crate) const NATIVE: &str = "local";
/// The number of simulated runs without faults that must fail. A flaky test fails under only some schedules.
const SIMULATED_CONTROLS: u64 = 3;

/// The state of the evidence on one call. It only rises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// Control runs have not cleared the call.
    Examined,
    /// Its refusal does not explain a failure.
    Cleared,
}

/// The evidence from an engine's runs, by the name of a scenario and that of a call.
#[derive(Default)]
struct Standings(Mutex<BTreeMap<(String, String), Standing>>);

/// Records in the directory of a run the refused calls that its programs need, and returns whether there are any.
/// `verdict` is `None` if the run has none.
pub(super) fn blame(run: &Subject<'_>, verdict: Option<Verdict>) -> Result<bool, Failure> {
    let Some(mut record) = program_sim::record(run.directory) else { return Ok(false) };
    if verdict == Some(Verdict::Valid) {
        raise(run, &record.refusals.all, Standing::Cleared);
    }
    let suspects = &record.refusals.before_failure;
    if record.aborted.is_some() || record.stopped {
        return Ok(false);
    }
    if !below(run, suspects, Standing::Examined).is_empty() {
        run_controls(run, suspects, verdict)?;
    }
    record.refusals.needed = below(run, suspects, Standing::Cleared);
    if record.refusals.needed.is_empty() {
        return Ok(false);
    }
    files::write_json(&run.directory.path().join(RECORD_FILE), &record).map(|()| true)
}

fn run_controls(run: &Subject<'_>, suspects: &BTreeSet<String>, own: Option<Verdict>) -> Result<(), Failure> {
    let verdict = |control: &ControlRun| control.results.as_ref().map(|checked| checked.results.verdict);
    let is_cleared = || below(run, suspects, Standing::Cleared).is_empty();
    let mut calm = run.calm_scenario();
    // A hunt's run can have many rounds.
    calm.duration = run.scenario.limits.round.unwrap_or(calm.duration).min(calm.duration);
    // The programs may make the call only after a fault.
    let mut native = run.engine.backend(NATIVE).and_then(|backend| {
        let fits = |scenario: &&Scenario| preflight::check(run.engine, backend, scenario).is_ok();
        Some((backend, [run.scenario, &calm].into_iter().find(fits)?.clone()))
    });
    for number in 1..=SIMULATED_CONTROLS {
        calm.seed = run.scenario.seed.map(|seed| seed.wrapping_add(number));
        run.control(run.backend, &calm, |control| {
            if let (Some(Verdict::Valid), Some(record)) = (verdict(control), program_sim::record(&control.directory)) {
                raise(run, &record.refusals.all, Standing::Cleared);
            }
        })?;
        if let Some((backend, scenario)) = native.take().filter(|_| !is_cleared()) {
            let natively = run.control(backend, &scenario, verdict)?;
            if natively == own || natively == Some(Verdict::Invalid) {
                raise(run, suspects, Standing::Cleared);
            }
        }
        if is_cleared() {
            break;
        }
    }
    raise(run, suspects, Standing::Examined);
    Ok(())
}

fn raise(run: &Subject<'_>, calls: &BTreeSet<String>, standing: Standing) {
    let standings = run.engine.shared::<Standings>();
    let mut standings = lock(&standings.0);
    for call in calls {
        let own = standings.entry((run.scenario.name.to_string(), call.clone())).or_insert(standing);
        *own = standing.max(*own);
    }
}

/// The calls that have not reached `standing`.
fn below(run: &Subject<'_>, calls: &BTreeSet<String>, standing: Standing) -> BTreeSet<String> {
    let standings = run.engine.shared::<Standings>();
    let standings = lock(&standings.0);
    let is_below = |call: &&String| standings.get(&(run.scenario.name.to_string(), (*call).clone())) < Some(&standing);
    calls.iter().filter(is_below).cloned().collect()
}
