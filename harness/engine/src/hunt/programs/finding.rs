//! Shrinks a failing run of processes, measures how often the result reproduces, and writes its repro.

use std::time::{Duration, Instant};

use duress_checker_api::{Report, Run, text};
use duress_core::history::Time;
use duress_fault::TimedFault;
use duress_hunt::Rate;
use duress_hunt::{Anomaly, CaseSize, Example, FailedCheck, Finding, KeptRun, Origin, Property, Purpose};
use duress_scenario::{Scenario, format_duration};

use super::cluster::ClusterRunner;
use super::executor::ProgramExecutor;
use super::journal::TrialKey;
use super::landmarks::Landmarks;
use super::nearby::Neighbourhood;
use super::outcome::RunOutcome;
use super::pin::schedule;
use super::settings;
use super::shrink::{Shrinker, ShrunkRun};
use super::time_limits::MAX_HARDENING;
use super::trials::Trials;
use crate::hunt::HuntEvent;
use crate::program_sim::{self, SimulationOptions};
use crate::project::Project;
use crate::real::pool::lock;
use crate::replay::{ReproHeader, TargetOrigin, runs_programs};
use crate::{RunDir, RunResults, SIM, check, counterexample, event_stream};

/// The measurement of a simulated repro's rate waits for this many failing runs for each rerun of `--confirm`.
const HITS_PER_RERUN: u32 = 4;

/// The reruns of a shrunk scenario.
#[derive(Default)]
struct Reruns {
    total: usize,
    /// Those that showed the anomaly.
    reproduced: usize,
    /// Those with the trace hash of the shrunk run.
    exact: usize,
    /// The rate by which a fix is checked: that of nearby runs in the simulator, and that of the reruns otherwise.
    rate: Option<Rate>,
}

impl ProgramExecutor<'_> {
    /// The journal's record of an example's run.
    fn outcome_of(&self, example: &Example, scenario: &Scenario) -> Option<RunOutcome> {
        let journal = lock(&self.journal);
        let own = TrialKey::new(Purpose::Search, scenario, 0);
        let kept = if let KeptRun::Directory { name, .. } = &example.kept { Some(name) } else { None };
        let candidates = journal.outcomes.iter().filter(|(trial, outcome)| {
            trial.seed == own.seed && trial.purpose <= Purpose::Search && outcome.showing(&example.anomaly).is_some()
        });
        let best = candidates.max_by_key(|(trial, outcome)| (outcome.run.as_ref() == kept, **trial == own));
        best.map(|(_, outcome)| outcome.clone())
    }

    /// The record of an example, after shrinking and reruns if `investigates` is set.
    pub(super) fn finding(&self, example: &Example, investigates: bool) -> Option<Finding> {
        let anomaly = &example.anomaly;
        let trials = &self.trials();
        let original = self.failing_neighbour(&example.origin).unwrap_or_else(|| self.scenario(&example.origin));
        let runner = &self.opened().1;
        let first = self.outcome_of(example, &original)?;
        let is_active = || investigates && !runner.batch.is_stopped();
        let schedules = if is_active() { self.count_schedules() } else { None };
        // A limit says nothing about a run with other faults.
        let shrinks = investigates && !Property::from_name(&anomaly.checker).is_limit();
        let time = if shrinks { self.request.options.shrink } else { Duration::ZERO };
        let plugins = &self.engine.definitions();
        let tries = self.request.tries;
        let landmarks = &|scenario: &Scenario, outcome: &RunOutcome| {
            let read = |_: &RunResults, run: &Run<'_>, _: &Report, time| Landmarks::new(run, time, scenario);
            self.directory(outcome).and_then(|run| examine(&run, outcome, anomaly, read)).unwrap_or_default()
        };
        let written = &self.swarm.written.target;
        let shrinker = Shrinker { trials, plugins, anomaly, written, landmarks, tries, began: Instant::now(), time };
        if is_active() && !time.is_zero() {
            (self.notify)(HuntEvent::Shrinking(anomaly));
        }
        let mut shrunk = ShrunkRun::new(original.clone(), first.clone());
        shrunk.complete = investigates;
        if shrinks {
            shrinker.shrink(&mut shrunk);
        }
        let confirm = if investigates { self.request.confirm } else { 0 };
        let mut reruns = Reruns::default();
        let time = self.request.options.shrink.min(MAX_HARDENING);
        if is_active() && runner.batch.is_simulated() && !time.is_zero() {
            (self.notify)(HuntEvent::Hardening(anomaly, time));
            let hits = HITS_PER_RERUN.saturating_mul(confirm.try_into().unwrap_or(u32::MAX));
            let hardener = Shrinker { began: Instant::now(), time, ..shrinker };
            let unshrunk = shrinks.then(|| ShrunkRun::new(original.clone(), first.clone()));
            reruns.rate = hardener.harden(&mut shrunk, unshrunk.as_ref(), hits);
        }
        if is_active() && confirm > 0 {
            (self.notify)(HuntEvent::Confirming(anomaly));
        }
        let reduced =
            (is_active() && runner.batch.is_simulated()).then(|| self.shrink_variables(&mut shrunk)).flatten();
        let rerunner = reduced.as_ref().unwrap_or(runner);
        let needs_rerun = is_active() && (confirm > 0 || shrunk.outcome.is_unconfirmed);
        let isolated = needs_rerun.then(|| self.rerun_isolated(rerunner, &shrunk)).flatten();
        let differs = isolated.as_ref().is_some_and(|rerun| rerun.trace_hash() != shrunk.outcome.trace_hash());
        shrunk.outcome.is_unconfirmed &= isolated.is_none() || differs;
        let substitute = (shrunk.outcome.is_unconfirmed && differs).then(|| self.substitute(anomaly)).flatten();
        let is_substituted = substitute.is_some();
        if let Some((scenario, outcome)) = &substitute {
            (shrunk, reruns.rate) = (ShrunkRun::new(scenario.clone(), outcome.clone()), None);
        }
        let (original, first) = substitute.unwrap_or((original, first));
        let nearby =
            Neighbourhood::new(&shrunk.scenario, anomaly, &shrunk.outcome.situation.clone().unwrap_or_default());
        let trials = &Trials { runner: rerunner, ..self.trials() };
        for rerun in (Shrinker { trials, ..shrinker }).confirm(&shrunk.scenario, confirm) {
            if !runner.batch.is_simulated() {
                nearby.count(&rerun, reruns.rate.get_or_insert_default());
            }
            reruns.total += 1;
            reruns.reproduced += usize::from(rerun.showing(anomaly).is_some());
            reruns.exact +=
                usize::from(rerun.trace_hash().is_some() && rerun.trace_hash() == shrunk.outcome.trace_hash());
        }
        let mut record = self.record(example, (&original, &first), &shrunk, &reruns)?;
        record.seed_repeats &= !is_substituted;
        if let Some(schedules) = schedules {
            record.flaky = Some(schedules.passed > 0);
            record.remarks.insert(0, schedules.describe());
        }
        if investigates && !is_substituted {
            self.store_repro(
                example,
                (&shrunk.scenario, shrunk.outcome.reproduction(reruns.rate)),
                first.reproduction(None),
            );
        }
        if let Some(directory) = self.directory(&shrunk.outcome) {
            if shrinks {
                self.measure_window(&shrunk, anomaly, &directory);
            }
            explain(&mut record, &directory, &shrunk.outcome);
        }
        Some(record)
    }

    pub(super) fn directory(&self, outcome: &RunOutcome) -> Option<RunDir> {
        self.opened().0.hunted_run(outcome.run.as_ref()?)
    }

    /// Carries out the first rerun of a simulated finding in isolation. Its events then belong to the shrunk run too.
    fn rerun_isolated(&self, runner: &ClusterRunner<'_>, shrunk: &ShrunkRun) -> Option<RunOutcome> {
        let trials = self.trials();
        let scenario = &shrunk.scenario;
        let recorded = || trials.recorded(Purpose::Confirm, scenario, 0);
        if !runner.batch.is_simulated() || recorded().is_some() {
            return recorded();
        }
        let options = SimulationOptions { events: true, ..SimulationOptions::default() };
        let run = runner.batch.launch(scenario, RunDir::HUNT_RUNS, Some(&options), &|| false);
        let is_same = run.simulation.as_ref().map(|record| &*record.trace_hash) == shrunk.outcome.trace_hash();
        if let Some((from, to)) = run.directory.as_ref().zip(self.directory(&shrunk.outcome)).filter(|_| is_same) {
            event_stream::take_over(from, &to);
        }
        let outcome = runner.outcome(scenario, run, Purpose::Confirm)?;
        trials.record(Purpose::Confirm, scenario, 0, &outcome);
        Some(outcome)
    }

    /// The confirmed run that stands in for a repro whose isolated rerun has differed.
    fn substitute(&self, anomaly: &Anomaly) -> Option<(Scenario, RunOutcome)> {
        let runner = &self.opened().1;
        runner.isolate();
        runner.confirmed(anomaly).inspect(|_| {
            self.engine.warn(&format!(
                "note: the shrunk run of {anomaly} differed from its repetition in isolation, so the repro has the \
                 first run that showed it"
            ));
        })
    }

    fn record(
        &self,
        example: &Example,
        (original, first): (&Scenario, &RunOutcome),
        shrunk: &ShrunkRun,
        reruns: &Reruns,
    ) -> Option<Finding> {
        let failed = shrunk.outcome.showing(&example.anomaly)?;
        let hash = shrunk.outcome.trace_hash();
        let run = self.directory(&shrunk.outcome);
        let summary = failed.summary_of(&example.anomaly).into();
        let mut record = Finding::new(&example.anomaly, original.seed.unwrap_or_default(), failed.class, summary);
        record.repeatable = reruns.reproduced > 0 && (hash.is_none() || reruns.exact == reruns.total);
        record.shrunk_completely = shrunk.complete;
        record.consequences = failed.consequences.iter().map(Into::into).collect();
        record.seed_repeats = example.origin.recipe().is_none() && self.failing_neighbour(&example.origin).is_none();
        record.remarks = self.remarks(&example.origin, (original, first), shrunk, reruns);
        record.schedule = describe_schedule(&shrunk.scenario);
        let mask = original.mask();
        record.remarks.iter_mut().chain(&mut record.schedule).for_each(|line| *line = mask.identifier(line));
        record.before = size(original, first);
        record.after = size(&shrunk.scenario, &shrunk.outcome);
        let source = self.request.source.as_deref();
        let mut header = ReproHeader::new(example.anomaly.clone(), run.as_ref(), source.and_then(Project::of));
        header.reproduction = shrunk.outcome.reproduction(reruns.rate);
        if let (Some(source), Some(project), Some(reproduction)) =
            (source, header.project.clone(), &mut header.reproduction)
        {
            reproduction.target = TargetOrigin::new(self.engine, &shrunk.scenario, source, &project);
        }
        record.repro = header.to_repro(&record, &shrunk.scenario);

        let backend = self.backend.name();
        record.options = settings::describe(&shrunk.scenario.target, &self.swarm.written.target);
        record.options.iter_mut().for_each(|line| mask.rewrite(line));
        record.tried = shrunk.runs;
        record.shrunk_in_s = shrunk.elapsed.as_secs_f64();
        record.trace_hash = hash.unwrap_or_default().into();
        record.tries = self.request.tries;
        record.reproduced = reruns.reproduced;
        record.reruns = reruns.total;
        record.first_run = self.directory(first).map(|run| run.path().into());
        record.history_path = run.as_ref().map(RunDir::history);
        record.run = run.map(|run| run.path().into());
        let options = [
            (backend != SIM || reruns.exact < reruns.total).then(|| format!(" --runs {}", record.tries)),
            (![SIM, self.engine.default_backend()].contains(&backend)).then(|| format!(" --backend {backend}")),
            runs_programs(self.engine, &shrunk.scenario).then(|| " --allow-programs".into()),
        ];
        record.replay_options = options.into_iter().flatten().collect();
        Some(record)
    }

    fn remarks(
        &self,
        origin: &Origin,
        (original, first): (&Scenario, &RunOutcome),
        shrunk: &ShrunkRun,
        reruns: &Reruns,
    ) -> Vec<String> {
        let before = describe_size(original, first);
        let result = match shrunk.scenario == *original {
            true => format!("Not shrunk: {before}"),
            false => format!("Shrunk from {before} to {}", describe_size(&shrunk.scenario, &shrunk.outcome)),
        };
        let runs = text::count(shrunk.runs as usize, "run");
        let end = if shrunk.complete { "" } else { " Shrinking stopped early; --resume continues it." };
        let Reruns { total, reproduced, exact, rate: nearby } = *reruns;
        let rate = match shrunk.outcome.trace_hash() {
            _ if total == 0 => "The reproduction rate was not measured.".into(),
            Some(hash) if exact == total => {
                format!("Repeated exactly in {total} of {total} reruns: trace hash {hash}.")
            }
            Some(_) => format!(
                "Reproduced in {reproduced} of {total} reruns, with the same trace in {exact}. Replay will not be exact."
            ),
            None => format!("Reproduced in {reproduced} of {total} reruns."),
        };
        let nearby = nearby.filter(|_| shrunk.outcome.simulation.is_some()).map(|rate| match rate.runs_for_a_fix() {
            Some(runs) => format!("{rate} nearby runs in its situation fail too, so {runs} must pass to show a fix."),
            None => format!("None of {} nearby runs fails, so a fix cannot be checked; raise --shrink.", rate.runs),
        });
        let written = matches!(origin, Origin::Written(_)).then(|| "The run is the scenario as written.".into());
        let doubt =
            shrunk.outcome.is_unconfirmed.then(|| "No isolated run has confirmed this run; `replay` does.".into());
        let lines = [format!("{result} ({runs}).{end}"), rate];
        let settings = settings::describe(&shrunk.scenario.target, &self.swarm.written.target);
        let settings = (!settings.is_empty()).then(|| format!("With {}.", settings.join(", ")));
        let [own, all] = [&shrunk.scenario, &self.swarm.written].map(|scenario| scenario.workload.label());
        let workload = (own != all).then(|| format!("With only the {own} workload (the scenario has {all})."));
        written.into_iter().chain(lines).chain(nearby).chain(settings).chain(workload).chain(doubt).collect()
    }
}

/// Passes the results and the history of a kept run to `read`, with the report and the time of its anomaly.
fn examine<T>(
    directory: &RunDir,
    outcome: &RunOutcome,
    anomaly: &Anomaly,
    read: impl FnOnce(&RunResults, &Run<'_>, &Report, Option<Time>) -> T,
) -> Option<T> {
    let checked = check::recorded(directory).ok()??;
    let violation = checked.violations.iter().find(|violation| FailedCheck::from(*violation).shows(anomaly));
    let report = violation.and_then(|violation| checked.results.reports.get(violation.report));
    // A failure to recover has no report, and the report of the logs may cover several findings.
    let failed = outcome.showing(anomaly)?;
    let mut report = report.cloned().unwrap_or_else(|| Report::invalid(&anomaly.checker, "").with_class(failed.class));
    let run = checked.run()?;
    let time = violation.and_then(|violation| check::violation_time(&run.faults, violation));
    report.summary.clone_from(&failed.summary);
    Some(read(&checked, &run, &report, time))
}

/// Adds the explanation and the steps of a finding's run, and gives all its texts the user's paths and no credentials.
pub(super) fn explain(record: &mut Finding, directory: &RunDir, outcome: &RunOutcome) {
    let anomaly = record.anomaly();
    let explanation = examine(directory, outcome, &anomaly, |checked, run, report, time| {
        record.explanation.clone_from(&report.explanation);
        record.counterexample = counterexample::steps_from_reports(&run.into(), std::slice::from_ref(report));
        checked.explain(report, time)
    });
    record.rewrite(program_sim::user_paths(directory));
    if let Some(explanation) = explanation.flatten() {
        (record.excerpt, record.stack) = (explanation.lines, explanation.stack);
    }
    // The steps come from the history, and the faults from the scenario.
    let mask = directory.mask();
    record.counterexample.iter_mut().chain(&mut record.schedule).for_each(|line| mask.rewrite(line));
}

fn describe_size(scenario: &Scenario, outcome: &RunOutcome) -> String {
    let CaseSize { faults, nodes, operations, .. } = size(scenario, outcome);
    if scenario.workload.runs_single_test() {
        return text::count(faults, "fault");
    }
    let clients = scenario.workload.concurrency().into();
    let counts = [(faults, "fault"), (nodes.into(), "node"), (clients, "client"), (operations, "operation")];
    let length = match scenario.rounds() {
        rounds if rounds.count() > 1 => format!("{} rounds of {}", rounds.count(), format_duration(rounds.length)),
        _ => format_duration(scenario.duration),
    };
    format!("{} in {length}", counts.map(|(count, noun)| text::count(count, noun)).join(", "))
}

fn size(scenario: &Scenario, outcome: &RunOutcome) -> CaseSize {
    CaseSize {
        faults: schedule(scenario).len(),
        nodes: scenario.target.nodes(),
        clients: scenario.clients,
        keys: scenario.workload.object_counts().into_iter().map(|(_, count)| count as u32).max().unwrap_or(1),
        operations: outcome.operations.iter().map(|count| *count as usize).sum(),
        random_messages: 0,
    }
}

/// A line for each fault. Those of a single test last for all of it.
pub(super) fn describe_schedule(scenario: &Scenario) -> Vec<String> {
    let mut lines = Vec::new();
    for timed in schedule(scenario) {
        if scenario.workload.runs_single_test() && timed.at.is_zero() && timed.duration >= scenario.duration {
            lines.push(format!("during the test: {}", timed.fault));
        } else {
            lines.push(describe_fault(&timed));
        }
    }
    lines
}

pub(super) fn describe_fault(timed: &TimedFault) -> String {
    let start = match &timed.when {
        None if timed.at.is_zero() => "at the start".into(),
        None => format!("at {}", text::span(timed.at)),
        Some(trigger) if timed.at.is_zero() => format!("{trigger},"),
        Some(trigger) => format!("{trigger}, after {},", text::span(timed.at)),
    };
    let duration =
        if timed.duration.is_zero() { String::new() } else { format!(" for {}", text::span(timed.duration)) };
    format!("{}: {}", (start + &duration).trim_end_matches(','), timed.fault)
}
