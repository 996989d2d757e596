//! Checks whether the bug of a repro is fixed, for `replay` and for suites, and reports the answer.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use duress_checker_api::{Verdict, text};
use duress_deploy_api::Backend;
use duress_hunt::Rate;
use duress_hunt::{Anomaly, Finding, GRACE, HuntProgress};
use duress_scenario::Scenario;

use super::cluster::ClusterRunner;
use super::finding::{describe_fault, describe_schedule, explain};
use super::outcome::RunOutcome;
use super::pin::schedule;
use super::probe::{Findings, Goal, Probe};
use crate::hunt::store;
use crate::program_sim::RunFingerprint;
use crate::real::pool::lock;
use crate::real::{Batch, Keep};
use crate::replay::FixAnswer;
use crate::replay::{Provenance, ReproHeader, Reproduction, Situation};
use crate::{Engine, Failure, Interrupt, RunDir};

/// The maximum number of replacements that a report names.
const MAX_LISTED: usize = 8;

/// A check of a repro whose own run has not shown its violation.
pub struct FixCheck<'a> {
    /// The repro's scenario, with its seed.
    pub scenario: &'a Scenario,
    /// The repro's violation.
    pub anomaly: Anomaly,
    /// The backend of real processes or simulated programs.
    pub backend: &'a dyn Backend,
    /// The origin of the programs, and the repro's rate.
    pub provenance: &'a Provenance,
    /// The purpose of the check.
    pub goal: Goal,
    /// No run starts after this time.
    pub time: Duration,
    /// The directory under which failing runs and their repros are stored.
    pub out: &'a Path,
}

/// The result of a [`FixCheck`].
pub struct FixReport {
    /// The answer.
    pub answer: FixAnswer,
    /// The reason for the answer, in one sentence without its full stop.
    pub summary: String,
    /// Further lines: the triggers that were replaced, and the remedy.
    pub details: Vec<String>,
    /// The violations, each with a new repro. That of the checked repro comes first.
    pub violations: Vec<Finding>,
    /// Whether the repro's own violation has occurred.
    pub still_occurs: bool,
    /// The number of runs.
    pub runs: u64,
    /// The number of runs that reached the situation and passed.
    pub passed: u64,
    /// The number of runs with only other violations.
    pub other: u64,
    /// The number of runs without a verdict.
    pub unknown: u64,
    /// The number of passing runs that show a fix, for each trigger. `None` if the repro has no rate.
    pub needed: Option<u32>,
    /// The duration of the check.
    pub elapsed: Duration,
}

impl FixCheck<'_> {
    /// The default of [`time`](Self::time).
    pub const DEFAULT_TIME: Duration = Duration::from_secs(600);

    /// Runs the check. `started` receives the handle that interrupts it.
    pub fn run(
        self,
        engine: &Engine,
        progress: &HuntProgress,
        started: &dyn Fn(Arc<dyn Interrupt>) -> Result<(), Failure>,
    ) -> Result<FixReport, Failure> {
        let began = Instant::now();
        let directory = RunDir::create_unlinked(engine, self.out, &format!("{}-search", self.scenario.name))?;
        let result = self.probe(engine, &directory, progress, started);
        let Some(findings) = result.as_ref().ok().filter(|findings| !findings.violations.is_empty()) else {
            directory.discard();
            return Ok(self.report(&result?, Vec::new(), began));
        };
        directory.store_scenario(self.scenario)?;
        directory.make_latest(engine);
        let mut records: Vec<Finding> = Vec::new();
        for (anomaly, scenario, outcome) in &findings.violations {
            if let Some(run) = outcome.run.as_ref().and_then(|name| directory.hunted_run(name)) {
                RunFingerprint::mark_needed(&run, self.provenance.needed_variables.clone())?;
            }
            let Some(mut record) = self.record(&directory, anomaly, scenario, outcome) else { continue };
            record.runs = if *anomaly == self.anomaly { findings.shown } else { findings.other };
            records.push(record);
        }
        store::write_findings(engine, directory.path(), &mut records)?;
        Ok(self.report(findings, records, began))
    }

    fn reproduction(&self) -> Reproduction {
        let unrecorded = || Reproduction { situation: Situation::whole(self.scenario), ..Reproduction::default() };
        self.provenance.reproduction.clone().unwrap_or_else(unrecorded)
    }

    fn probe(
        &self,
        engine: &Engine,
        directory: &RunDir,
        progress: &HuntProgress,
        started: &dyn Fn(Arc<dyn Interrupt>) -> Result<(), Failure>,
    ) -> Result<Findings, Failure> {
        let batch = Batch::new(engine, self.backend, directory.path(), None, Keep::Failures);
        let batch = batch.near(&self.anomaly).within(self.provenance.surroundings.clone());
        let jobs = batch.validate(self.scenario)?;
        let began = Instant::now();
        started(batch.interrupter())?;
        let runner = ClusterRunner::new(engine, batch);
        let probe = Probe {
            runner: &runner,
            plugins: &engine.definitions(),
            jobs,
            goal: self.goal,
            has_time: &|| began.elapsed() < self.time,
            is_overdue: &|| began.elapsed() > self.time.saturating_add(GRACE),
            on_run: &|_, outcome| {
                progress.runs.fetch_add(1, Ordering::Relaxed);
                let simulated = outcome.simulation.as_ref().map_or(0, |record| record.virtual_ns / 1_000);
                progress.simulated_us.fetch_add(simulated, Ordering::Relaxed);
            },
        };
        let findings = probe.run(self.scenario, &self.anomaly, &self.reproduction(), true);
        lock(&runner.misconfigured).take().map_or(Ok(findings), Err)
    }

    /// Describes a failing run, with a repro that repeats it.
    fn record(
        &self,
        directory: &RunDir,
        anomaly: &Anomaly,
        scenario: &Scenario,
        outcome: &RunOutcome,
    ) -> Option<Finding> {
        let failed = outcome.showing(anomaly)?;
        let run = outcome.run.as_ref().and_then(|name| directory.hunted_run(name));
        let seed = scenario.seed.unwrap_or_default();
        let mut record = Finding::new(anomaly, seed, failed.class, failed.summary_of(anomaly).into());
        record.seed_repeats = false;
        record.remarks = vec!["It is a run near another repro, and was not shrunk.".into()];
        record.schedule = describe_schedule(scenario);
        let mut header = ReproHeader::new(anomaly.clone(), run.as_ref(), self.provenance.checkout.clone());
        let target = self.reproduction().target;
        header.reproduction = outcome.reproduction(None).map(|own| Reproduction { target, ..own });
        record.repro = header.to_repro(&record, scenario);
        if let Some(run) = run {
            explain(&mut record, &run, outcome);
            record.run = Some(PathBuf::from(run.path()));
        }
        Some(record)
    }

    fn report(&self, findings: &Findings, violations: Vec<Finding>, began: Instant) -> FixReport {
        let rate = self.reproduction().rate.filter(|rate| rate.runs_for_a_fix().is_some());
        let answer = FixAnswer::of(findings, rate);
        tracing::debug!(?answer, ?rate, passed = findings.clean, needed = findings.needed, "checked a fix");
        let (summary, remedy) = match self.goal {
            Goal::Answer => describe_answer(answer, findings, (self.scenario, &self.anomaly), rate),
            Goal::Search => describe_search(findings, &self.anomaly),
        };
        FixReport {
            answer,
            summary,
            details: describe_replacements(findings).into_iter().chain(remedy).collect(),
            violations,
            still_occurs: findings.is_shown,
            runs: findings.runs,
            passed: findings.clean,
            other: findings.other,
            unknown: findings.undecided,
            needed: rate.map(|_| findings.needed),
            elapsed: began.elapsed(),
        }
    }
}

impl FixAnswer {
    /// `rate` is that of the repro, if it gives a number of runs.
    pub(super) fn of(findings: &Findings, rate: Option<Rate>) -> FixAnswer {
        if !findings.violations.is_empty() {
            FixAnswer::Broken
        } else if !findings.is_complete {
            FixAnswer::NotReached
        } else if rate.is_some() {
            FixAnswer::Fixed
        } else {
            FixAnswer::Unmeasured
        }
    }

    /// The verdict of a repro as a regression test. It passes if it has reached its situation.
    pub fn verdict_as_test(self) -> Verdict {
        match self {
            FixAnswer::Broken => Verdict::Invalid,
            FixAnswer::Fixed | FixAnswer::Unmeasured => Verdict::Valid,
            FixAnswer::NotReached => Verdict::Unknown,
        }
    }
}

fn count_runs(runs: u64) -> String {
    text::count(runs as usize, "nearby run")
}

/// The reason for an answer, and what the user can do about it.
pub(super) fn describe_answer(
    answer: FixAnswer,
    findings: &Findings,
    (repro, anomaly): (&Scenario, &Anomaly),
    rate: Option<Rate>,
) -> (String, Option<String>) {
    let runs = count_runs(findings.runs);
    let clean = count_runs(findings.clean);
    let passed = format!("{clean} reached the situation without the {anomaly} violation");
    match (answer, rate) {
        (FixAnswer::Broken, _) if findings.is_shown => {
            (format!("the {anomaly} violation still occurs, in {} of {runs}", findings.shown), None)
        }
        (FixAnswer::Broken, _) => {
            let others: Vec<String> = findings.violations.iter().map(|(other, ..)| other.to_string()).collect();
            (format!("{} of {runs} violated {}, but none {anomaly}", findings.other, others.join(" and ")), None)
        }
        (FixAnswer::Fixed, Some(rate)) => {
            let reason = "so the chance of a miss is below 1 %, even if the bug has become half as frequent";
            (format!("{passed}. With the bug, {rate} such runs failed, {reason}"), None)
        }
        (FixAnswer::Fixed | FixAnswer::Unmeasured, _) => {
            let remedy = "A hunt of the build with the bug measures the rate, unless --shrink or --confirm is 0.";
            (format!("{passed}, but the repro has no rate that would make them enough"), Some(remedy.into()))
        }
        (FixAnswer::NotReached, _) => {
            let missing = schedule(repro).into_iter().find(|timed| Some(timed.number) == findings.missing);
            if let Some(timed) = missing {
                let remedy = "The runs say nothing about the bug. Edit the fault's trigger, or hunt again.";
                let summary = format!("this fault no longer strikes as recorded: {}", describe_fault(&timed));
                return (summary, Some(remedy.into()));
            }
            let summary = format!(
                "{} of {runs} reached the situation and passed, and each trigger needs {}",
                findings.clean, findings.needed
            );
            let remedy = match &findings.last_undecided {
                Some(reason) => format!("{} had no verdict: {reason}", text::count(findings.undecided as usize, "run")),
                None => "The check ran out of time, or was interrupted.".into(),
            };
            (summary, Some(remedy))
        }
    }
}

fn describe_search(findings: &Findings, anomaly: &Anomaly) -> (String, Option<String>) {
    let runs = count_runs(findings.runs);
    let mut summary = match findings.shown {
        0 => format!("the {anomaly} violation did not occur in {runs}"),
        shown => format!("the {anomaly} violation still occurs, in {shown} of {runs}"),
    };
    for (count, outcome) in [(findings.other, "had another violation"), (findings.undecided, "had no verdict")] {
        if count > 0 {
            let _ = write!(summary, "; {count} {outcome}");
        }
    }
    let caveat = format!(
        "{} passed in the repro's situation. --check-fix answers whether the bug is fixed.",
        text::count(findings.clean as usize, "run")
    );
    (summary, Some(caveat).filter(|_| !findings.is_shown))
}

fn describe_replacements(findings: &Findings) -> Vec<String> {
    let replacements = &findings.replacements;
    if replacements.is_empty() {
        return Vec::new();
    }
    let mut lines = vec!["The event of a trigger no longer occurs, so other events were tried:".to_owned()];
    for (fault, trigger) in replacements.iter().take(MAX_LISTED) {
        lines.push(format!("  fault {fault} {trigger}"));
    }
    if replacements.len() > MAX_LISTED {
        lines.push(format!("  and {} more", replacements.len() - MAX_LISTED));
    }
    lines
}
