//! One attempt at an entry: a run or a hunt on a thread of its own, which the suite can stop.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use duress_artifacts::ci::source_line;
use duress_artifacts::hunt::{rerun_command, store_pages};
use duress_artifacts::{counterexample, html};
use duress_checker_api::{Class, Verdict};
use duress_deploy_api::Backend;
use duress_engine::hunt::{FixCheck, FixReport, Goal, Hunt, HuntRequest};
use duress_engine::real::{self, LaunchOptions};
use duress_engine::replay::surroundings;
use duress_engine::replay::{Provenance, ReproHeader};
use duress_engine::scenario::duration;
use duress_engine::simulation::SimulatedRun;
use duress_engine::{Engine, Failure, Frontend, Interrupt, Interruption, RunDir, RunResults, assemble, program};
use duress_hunt::{FailedCheck, HuntProgress, is_known, remove_known};
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use crate::file::Entry;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The stack of a main thread, on which the same run executes outside a suite.
const STACK_BYTES: usize = 8 << 20;

/// The folders of runs and of regression seeds.
#[derive(Clone)]
pub(crate) struct Folders {
    pub(crate) out: PathBuf,
    pub(crate) regressions: Option<PathBuf>,
}

/// The result of a run or a hunt, before it is compared with the expectation.
pub(crate) struct Outcome {
    pub(crate) verdict: Verdict,
    pub(crate) class: Option<Class>,
    /// The reason for the verdict, in one sentence.
    pub(crate) summary: String,
    /// The checkers that found a violation.
    pub(crate) violated: Vec<String>,
    pub(crate) counterexample: Vec<String>,
    /// The file and the line that the explanation points at.
    pub(crate) source: Option<(String, usize)>,
    /// The command that repeats the run or the first finding.
    pub(crate) rerun: String,
    pub(crate) report: Option<PathBuf>,
    /// The text of the first finding's repro.
    pub(crate) repro: Option<String>,
    /// A seed whose two runs differed.
    pub(crate) nondeterministic_seed: Option<u64>,
}

/// Connects the engine of one attempt to the suite.
struct EntryFrontend {
    suite: Engine,
    name: String,
    /// The handle of the cluster, hunt or check that has started last.
    active: Mutex<Option<Arc<dyn Interrupt>>>,
}

impl EntryFrontend {
    fn active(&self) -> MutexGuard<'_, Option<Arc<dyn Interrupt>>> {
        self.active.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Frontend for EntryFrontend {
    fn warn(&self, message: &str) {
        self.suite.warn(&format!("{}: {message}", self.name));
    }

    fn run_started(&self, _: &Path, run: Arc<dyn Interrupt>) -> Result<(), Failure> {
        *self.active() = Some(run);
        Ok(())
    }

    fn command_line(&self, subcommand: &str, file: &Path) -> String {
        format!("{} {subcommand} {}", program::name(), shell_path(file))
    }
}

/// Runs or hunts `scenario`, which has a seed, and stores the results. Each increment of `stops` interrupts it once. A
/// simulation or a checker cannot be interrupted and has nothing to clean up, so its thread is abandoned.
pub(crate) fn attempt(
    engine: &Engine,
    entry: &Entry,
    scenario: &Scenario,
    folders: &Folders,
    stops: &AtomicU32,
) -> Result<Outcome, Failure> {
    let backend = entry.backend(engine, scenario)?;
    // The first request ends a hunt or a cluster gracefully, and the second kills a cluster.
    let max_forwarded = if backend.is_some() { 2 } else { u32::from(entry.hunt.is_some()) };
    let frontend =
        Arc::new(EntryFrontend { suite: engine.clone(), name: entry.name.clone(), active: Mutex::default() });
    // A hunt warns by itself.
    if entry.hunt.is_none() {
        duress_engine::check::known_finding_warnings(engine, scenario).iter().for_each(|warning| engine.warn(warning));
    }
    let (sender, receiver) = mpsc::channel();
    let execute = {
        let engine = engine.clone().with_frontend(frontend.clone());
        let frontend = frontend.clone();
        let entry = entry.clone();
        let scenario = scenario.clone();
        let Folders { out, regressions } = folders.clone();
        move || {
            let _ = sender.send(match (&entry.hunt, backend) {
                (Some(limit), _) => hunt(&engine, &entry, &scenario, limit, out, regressions, &frontend),
                (None, Some(backend)) => run_processes(&engine, &entry, backend, &scenario, &out, &frontend),
                (None, None) => run_machines(&engine, &scenario, &out, entry.run_command(&scenario)),
            });
        }
    };
    let thread = std::thread::Builder::new().name("suite entry".into()).stack_size(STACK_BYTES).spawn(execute);
    thread.map_err(|e| Failure::infrastructure("cannot start a thread", e))?;
    let mut forwarded = 0;
    loop {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(outcome) => return outcome,
            Err(RecvTimeoutError::Disconnected) => return Err(Failure::Infrastructure("Duress panicked".into())),
            Err(RecvTimeoutError::Timeout) if stops.load(Ordering::SeqCst) == forwarded => continue,
            Err(RecvTimeoutError::Timeout) => {}
        }
        let effect = frontend.active().as_ref().map(|active| active.interrupt());
        if forwarded == max_forwarded || effect == Some(Interruption::Checking) && entry.hunt.is_none() {
            return Err(Failure::Interrupted("Stopped before there was a verdict.".into()));
        }
        forwarded += u32::from(effect.is_some());
    }
}

fn run_machines(engine: &Engine, scenario: &Scenario, out: &Path, rerun: String) -> Result<Outcome, Failure> {
    assemble::require_simulatable(engine, scenario)?;
    let simulated =
        SimulatedRun::new(engine, scenario, RunDir::with_scenario(engine, out, &scenario.name, scenario)?, &|| {})?;
    simulated.require_completed()?;
    let SimulatedRun { checked, directory, .. } = simulated;
    html::page(engine, &checked, &directory, scenario, &rerun);
    Ok(Outcome::of_run(&checked, &directory, scenario, rerun))
}

fn run_processes(
    engine: &Engine,
    entry: &Entry,
    backend: &dyn Backend,
    scenario: &Scenario,
    out: &Path,
    frontend: &EntryFrontend,
) -> Result<Outcome, Failure> {
    real::check(engine, backend, scenario)?;
    let rerun = entry.run_command(scenario);
    let checkout = entry.project();
    let directory = RunDir::with_scenario(engine, out, &scenario.name, scenario)?;
    checkout.iter().try_for_each(|checkout| checkout.write(&directory))?;
    let header = ReproHeader::read(&entry.scenario)?;
    let recorded = header.as_ref().and_then(|header| header.simulation.as_ref());
    let provenance = Provenance {
        checkout,
        reproduction: header.as_ref().and_then(|header| header.reproduction_on(backend.name())),
        surroundings: surroundings::as_caller(recorded),
        needed_variables: recorded.iter().flat_map(|run| run.needed_variables().into_keys()).collect(),
        ..Provenance::default()
    };
    let options = LaunchOptions { surroundings: Some(&provenance.surroundings), ..LaunchOptions::QUIET };
    let report = &mut |checked: &RunResults| html::page(engine, checked, &directory, scenario, &rerun);
    let checked = real::execute(engine, backend, &directory, scenario, options, report)?;
    let outcome = Outcome::of_run(&checked, &directory, scenario, rerun);

    // One run of a repro says little about a build other than the recorded one.
    let header = header.filter(|_| outcome.verdict != Verdict::Invalid && !checked.interrupted);
    let Some(header) = header else { return Ok(outcome) };
    let anomaly = header.anomaly();
    if is_known(&duress_engine::check::known_findings(scenario), &anomaly) {
        return Ok(outcome);
    }
    let check = FixCheck {
        scenario,
        anomaly,
        backend,
        provenance: &provenance,
        goal: Goal::Answer,
        time: FixCheck::DEFAULT_TIME,
        out,
    };
    let report = check.run(engine, &HuntProgress::default(), &|runs| frontend.run_started(out, runs))?;
    Ok(outcome.after_check(entry, report))
}

fn hunt(
    engine: &Engine,
    entry: &Entry,
    scenario: &Scenario,
    limit: &str,
    out: PathBuf,
    regressions: Option<PathBuf>,
    frontend: &EntryFrontend,
) -> Result<Outcome, Failure> {
    let mut request = HuntRequest::new(engine, scenario, entry.backend.as_deref())?;
    request.source = Some(entry.scenario.clone());
    request.options.time = Some(duration("hunt:", limit)?);
    (request.options.out, request.options.regressions) = (Some(out), regressions);
    let hunt = Hunt::new(engine, scenario, &request, &|_| {})?;
    *frontend.active() = Some(hunt.interrupter());
    let hunt = hunt.run()?;
    store_pages(engine, &hunt);
    let conclusion = hunt.conclusion();
    let totals = hunt.totals();
    let first = totals.findings.first();
    let summary = match first {
        Some(finding) => finding.summary.clone(),
        None if conclusion.verdict == Verdict::Valid => totals.statistics(),
        None if hunt.interrupted => format!("Stopped early: {}", totals.statistics()),
        None => hunt.headline(),
    };
    let known = totals.known.lines().filter(|_| totals.known.has_occurred());
    let summary = known.fold(summary, |summary, line| format!("{summary}; known finding {line}"));
    let summary = totals.excused_sentences().fold(summary, |summary, sentence| format!("{summary}; {sentence}"));
    let properties = totals.findings.iter().map(|finding| finding.property.name());
    let consequences = totals.findings.iter().flat_map(|finding| &finding.consequences);
    Ok(Outcome {
        verdict: conclusion.verdict,
        class: conclusion.class,
        summary,
        violated: distinct(properties.chain(consequences.map(|one| one.property.as_str()))),
        counterexample: first
            .map(|finding| [&finding.excerpt[..], &finding.counterexample].concat())
            .unwrap_or_default(),
        source: first.and_then(|finding| source_line(&finding.stack)),
        rerun: first.map_or_else(|| rerun_command(&hunt), |finding| finding.replay.clone()),
        report: hunt.directory.as_ref().and_then(html::stored_report),
        repro: first.map(|finding| finding.repro.to_string()),
        nondeterministic_seed: hunt.totals().nondeterministic_seed,
    })
}

impl Outcome {
    /// The outcome of a repro whose own run has not failed, after the check of the runs near it.
    fn after_check(self, entry: &Entry, report: FixReport) -> Outcome {
        let verdict = report.answer.verdict_as_test();
        let Some(first) = report.violations.first() else {
            let summary = format!("The repro's check: {}.", report.summary);
            let class = (verdict == Verdict::Unknown).then_some(Class::Inconclusive);
            return Outcome { verdict, class, summary, counterexample: report.details, ..self };
        };
        let file = first.path.as_ref().unwrap_or(&entry.scenario);
        Outcome {
            verdict,
            class: Some(first.class),
            summary: first.summary.clone(),
            violated: distinct(report.violations.iter().map(|violation| violation.property.name())),
            counterexample: [&first.excerpt[..], &first.counterexample].concat(),
            source: source_line(&first.stack),
            rerun: format!("{} replay {} --allow-programs", program::name(), shell_path(file)),
            report: None,
            repro: Some(first.repro.to_string()),
            nondeterministic_seed: None,
        }
    }

    fn of_run(checked: &RunResults, directory: &RunDir, scenario: &Scenario, rerun: String) -> Outcome {
        let results = &checked.results;
        let mut failed = duress_engine::check::failed_checks(checked);
        let known = Vec::from_iter(remove_known(&duress_engine::check::known_findings(scenario), &mut failed));
        let with_verdict = |verdict| results.reports.iter().filter(move |report| report.verdict == verdict);
        let summary = with_verdict(results.verdict).next().map(|report| report.summary.clone()).unwrap_or_default();
        let (verdict, class, summary) = match failed.first() {
            _ if known.is_empty() => (results.verdict, results.class, summary),
            Some(first) => (Verdict::Invalid, Some(first.class), first.summary.clone()),
            None => {
                let finding = format!("Known finding {}: {summary}", known.join(", "));
                match checked.unmet.first() {
                    None => (Verdict::Valid, None, finding),
                    Some(unmet) => {
                        (Verdict::Unknown, Some(unmet.class), format!("{finding} Unmet obligation: {}.", unmet.name))
                    }
                }
            }
        };
        let summary = checked.with_excused_exits(summary);
        Outcome {
            verdict,
            class,
            summary,
            violated: distinct(failed.iter().flat_map(FailedCheck::incident).map(|check| check.checker.as_str())),
            counterexample: [checked.opening(), &counterexample::steps(checked)].concat(),
            source: checked.explanation().and_then(|explanation| source_line(&explanation.stack)),
            rerun,
            report: html::stored_report(directory),
            repro: None,
            nondeterministic_seed: None,
        }
    }
}

/// Each name once, in order.
fn distinct<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.filter(|name| seen.insert(*name)).map(String::from).collect()
}
