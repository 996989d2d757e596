//! Replays a repro in the simulator. If the run differs from the stored one and misses the violation, nearby seeds are
//! searched, so that the user learns whether the bug is still there.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use duress_checker_api::Verdict;
use duress_hunt::Rate;
use duress_hunt::{
    CaseRunner, MachineRepro, Recurrence, RunCheck, TraceEvent, TraceStep, budget_of, check_run, counterexample,
    search_nearby,
};
use duress_machine_sim::SimRun;

use super::{NearbyReport, ReplayReport, ReproSource};
use crate::simulation::simulator;
use crate::{Engine, Failure, RunDir, assemble, files, program};

/// The options of a replay in the simulator.
#[derive(Clone, Debug)]
pub struct ReplayOptions {
    /// The number of simulations. It is an error if their traces differ. Default and minimum: 1.
    pub times: u32,
    /// Whether to record every message, timer and sync in [`ReplayReport::trace`].
    pub trace: bool,
    /// How long to try nearby seeds if the run differs from the stored one and misses the violation. Default: 5 s.
    pub search: Duration,
    /// Whether to try nearby seeds also after an identical run, and only until enough have passed to show a fix.
    pub checks_fix: bool,
    /// The directory under which a new repro file is stored if that search finds the violation.
    pub out: Option<PathBuf>,
}

impl Default for ReplayOptions {
    fn default() -> ReplayOptions {
        ReplayOptions { times: 1, trace: false, search: Duration::from_secs(5), checks_fix: false, out: None }
    }
}

/// Simulates a repro and checks whether its violation still occurs. During a search, `searched` gets the number of runs.
pub fn replay(
    engine: &Engine,
    repro: &MachineRepro,
    source: ReproSource,
    options: &ReplayOptions,
    searched: &dyn Fn(u64),
) -> Result<ReplayReport, Failure> {
    assemble::require_simulatable(engine, &repro.case.scenario)?;
    let kinds: Vec<_> = repro.case.schedule.iter().map(|timed| timed.fault.kind()).collect();
    assemble::require_supported(engine, &repro.case.scenario, &kinds)?;
    let mut simulator = simulator(engine);
    let (run, trace) = simulate(simulator.as_mut(), repro, options)?;
    let checked = check_run(
        &run,
        &simulator.checkers_for(&repro.case.scenario, &repro.property),
        &budget_of(&repro.case.scenario),
    );
    let same = run.trace_hash == repro.trace_hash;
    let search =
        ((!same || options.checks_fix) && checked.violation_of(&repro.property).is_none() && !options.search.is_zero())
            .then(|| search(engine, simulator.as_mut(), repro, options, searched));

    let recurrence = search.as_ref().and_then(|search| search.nearby.found.as_ref());
    let (shown, violation) = match recurrence {
        Some(found) => (&found.run, Some(&found.violation)),
        None => (&run, checked.violation_of(&repro.property)),
    };
    let (verdict, summary) = match violation {
        Some(violation) => (Verdict::Invalid, format!("{}: {}", repro.property, violation.summary)),
        None => without_the_violation(repro, &checked, same),
    };
    let difference = (!same).then(|| match simulator.simulate(&repro.case).trace_hash == run.trace_hash {
        true => explain_difference(repro, source),
        false => "The target is not deterministic: two simulations of this repro differ from each other.".to_owned(),
    });
    Ok(ReplayReport {
        verdict,
        summary,
        explanation: violation.map(|violation| violation.explanation.clone()).unwrap_or_default(),
        counterexample: counterexample::render(&shown.events, violation.map_or(&[], |violation| &violation.core)),
        still_occurs: violation.is_some(),
        same_run: same,
        difference,
        trace_hash: run.trace_hash,
        history: run.events,
        trace,
        search,
        stored_hash: (source != ReproSource::StoredRun).then_some(repro.trace_hash),
        times: options.times,
    })
}

/// Simulates the repro `options.times` times. Returns the last run, and its steps if they were requested.
fn simulate(
    simulator: &mut dyn CaseRunner,
    repro: &MachineRepro,
    options: &ReplayOptions,
) -> Result<(SimRun, Vec<TraceStep>), Failure> {
    let mut steps = Vec::new();
    let mut run = match options.trace {
        true => simulator.traced(&repro.case, &mut |step| steps.push(step)),
        false => simulator.simulate(&repro.case),
    };
    for _ in 1..options.times {
        let rerun = simulator.simulate(&repro.case);
        if rerun.trace_hash != run.trace_hash {
            return Err(Failure::Infrastructure(
                "two simulations of the same file differ, which is a bug in the simulator".into(),
            ));
        }
        simulator.recycle(std::mem::replace(&mut run, rerun));
    }
    if options.trace {
        let history_steps = run.events.iter().filter_map(|event| {
            Some(TraceStep { at: event.time, event: TraceEvent::History(counterexample::describe_event(event)?) })
        });
        steps.extend(history_steps);
        // The sort is stable, so internal steps precede history events of the same instant.
        steps.sort_by_key(|step| step.at);
    }
    Ok((run, steps))
}

/// The verdict and summary of a replay that did not show the stored violation. A search covers a sample of seeds only, so
/// a run that differs is never valid.
fn without_the_violation(repro: &MachineRepro, checked: &RunCheck, same: bool) -> (Verdict, String) {
    let property = &repro.property;
    if !checked.violations.is_empty() {
        let others: Vec<&str> = checked.violations.iter().map(|v| v.property.name()).collect();
        return (Verdict::Invalid, format!("but not {property}: {} is violated", others.join(", ")));
    }
    match &checked.unknown {
        Some(reason) => (Verdict::Unknown, reason.to_string()),
        None if same => (Verdict::Valid, format!("{property} is no longer violated")),
        None => (Verdict::Unknown, format!("{property} is not violated, but the run differs from the recorded one")),
    }
}

fn explain_difference(repro: &MachineRepro, source: ReproSource) -> String {
    let then = &repro.version;
    let now = program::version();
    match source {
        ReproSource::StoredRun => "The bundle has no repro file, so the stored scenario was simulated again.".into(),
        ReproSource::File { edited: Some(true) } => "The file was edited after it was written.".into(),
        _ if *then == now => format!(
            "The file is unmodified and was written by this version of Duress, {now}, so the code has \
             uncommitted changes."
        ),
        _ => format!(
            "The target or the simulator has changed: the file was written by Duress {then}, and this is {now}."
        ),
    }
}

fn search(
    engine: &Engine,
    simulator: &mut dyn CaseRunner,
    repro: &MachineRepro,
    options: &ReplayOptions,
    searched: &dyn Fn(u64),
) -> NearbyReport {
    let started = Instant::now();
    let needed = repro.rate.and_then(Rate::runs_for_a_fix).filter(|_| options.checks_fix);
    let nearby = search_nearby(&repro.case, &repro.property, simulator, |counts| {
        searched(counts.runs);
        let is_answered = needed.is_some_and(|needed| counts.passed >= needed.into() || counts.other > 0);
        !is_answered && (counts.runs == 0 || started.elapsed() < options.search)
    });
    let elapsed = started.elapsed();
    tracing::debug!(rate = ?repro.rate, needed, recurred = nearby.found.is_some(), "tried nearby runs");
    let warn = |failure: &Failure| engine.warn(&format!("warning: cannot save the new repro: {failure}"));
    let to_save = nearby.found.as_ref().zip(options.out.as_deref());
    let file = to_save.and_then(|(found, out)| save(engine, repro, found, out).inspect_err(warn).ok());
    NearbyReport { nearby, elapsed, file }
}

/// Writes a repro file that this version repeats exactly.
fn save(engine: &Engine, original: &MachineRepro, found: &Recurrence, out: &Path) -> Result<PathBuf, Failure> {
    let repro = MachineRepro {
        signature: original.signature.clone(),
        rate: None,
        version: program::version(),
        property: found.violation.property.clone(),
        summary: found.violation.summary.clone(),
        trace_hash: found.run.trace_hash,
        case: found.case.clone(),
    };
    let directory = RunDir::create(engine, out, &format!("{}-replay", repro.case.scenario.name))?;
    let file = directory.path().join(format!("{}.repro.yaml", repro.property));
    files::write(&file, repro.to_repro().as_str().as_bytes()).map(|()| file)
}
