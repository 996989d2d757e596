//! A trial: one hunt, or one series of real runs, on one configuration.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use duress_checker_api::{Report, Tally, Verdict, combine};
use duress_engine::hunt::{Hunt, HuntOptions, HuntRequest, Search, write_findings};
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure, RunDir, assemble};
use duress_hunt::Finding;
use duress_hunt::{HuntProgress, Property, Totals, statistics};
use duress_scenario::Scenario;

use crate::{RealRun, RealRunner};

/// Loads the scenario under test with extra `KEY=VALUE` overrides. Every call must use the same seed.
pub type LoadVariant<'a> = dyn Fn(Vec<String>) -> Result<Scenario, Failure> + 'a;

/// The verdict on a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SafetyVerdict {
    /// No violation was found.
    Safe,
    /// The hunt was inconclusive.
    Unknown,
    /// The cluster did not recover after all faults were healed.
    Unavailable,
    /// A safety guarantee is violated.
    Unsafe,
}

impl SafetyVerdict {
    /// The label in text and JSON output.
    pub fn label(self) -> &'static str {
        match self {
            SafetyVerdict::Safe => "safe",
            SafetyVerdict::Unknown => "unknown",
            SafetyVerdict::Unavailable => "unavailable",
            SafetyVerdict::Unsafe => "unsafe",
        }
    }

    /// The corresponding checker verdict.
    pub fn verdict(self) -> Verdict {
        match self {
            SafetyVerdict::Safe => Verdict::Valid,
            SafetyVerdict::Unknown => Verdict::Unknown,
            SafetyVerdict::Unavailable | SafetyVerdict::Unsafe => Verdict::Invalid,
        }
    }
}

/// The settings shared by all trials.
pub struct TrialRunner {
    /// The plugins.
    pub engine: Engine,
    /// The parent directory of each trial's repro files.
    pub directory: RunDir,
    /// The time limit of each hunt.
    pub time: Duration,
    /// A number of runs for each hunt, in place of the time limit.
    pub seeds: Option<u64>,
    /// The number of threads that simulate. Default: one per core.
    pub jobs: Option<usize>,
    /// The counters and the stop flag that all hunts share.
    pub progress: Arc<HuntProgress>,
    /// The start of the validation.
    pub started: Instant,
    /// Replaces the simulator with real runs.
    pub real: Option<RealRunner>,
}

/// The result of one trial.
pub struct Trial {
    /// The name of the workload or setting, and of the trial's directory.
    pub name: String,
    /// The claims that must all hold for the configuration to be safe.
    pub claims: Vec<Tally>,
    /// The reason why a hunt has no verdict, with the unmet obligation.
    pub doubt: Option<String>,
    /// Labelled lines on how a hunt's runs differ from the scenario, and on those without a verdict.
    pub caveats: Vec<(String, String)>,
    /// The counts of the hunt, or of the real runs.
    pub totals: Totals,
    /// Whether the user stopped the hunt.
    pub is_interrupted: bool,
    /// The minimized findings.
    pub findings: Vec<Finding>,
    /// The real runs. Empty for a simulated trial.
    pub real_runs: Vec<RealRun>,
    /// The names of the checkers that were applied.
    checkers: Vec<String>,
}

/// A trial's result for one property.
pub struct PropertyResult {
    pub name: String,
    /// Whether the property held. `None` if no run was conclusive.
    pub held: Option<bool>,
    /// The violation's summary, or the bound on the failure rate.
    pub summary: String,
}

/// The time limit for shrinking a finding.
const SHRINK_BUDGET: Duration = Duration::from_secs(5);

impl TrialRunner {
    /// A runner that hunts each variant for `time`. Creates the validation's directory below `out`, with the scenario.
    pub fn simulated(engine: &Engine, scenario: &Scenario, out: &Path, time: Duration) -> Result<TrialRunner, Failure> {
        let directory = RunDir::with_scenario(engine, out, &format!("{}-validate", scenario.name), scenario)?;
        let engine = engine.clone();
        let progress = Arc::default();
        let started = Instant::now();
        Ok(TrialRunner { engine, directory, time, seeds: None, jobs: None, progress, started, real: None })
    }

    /// Whether a signal has stopped the validation.
    pub fn is_stopped(&self) -> bool {
        self.progress.stop.load(Ordering::Relaxed) || self.real.as_ref().is_some_and(|real| real.batch.is_stopped())
    }

    /// Hunts a scenario. With `keep_going`, the hunt continues after its first finding.
    pub(crate) fn run(&self, scenario: &Scenario, name: &str, keep_going: bool) -> Result<Trial, Failure> {
        if self.is_stopped() {
            return Err(Failure::Interrupted("the validation was interrupted before it had a verdict".into()));
        }
        if let Some(real) = &self.real {
            return Trial::run_real(real, scenario, name);
        }
        let TrialRunner { seeds, jobs, .. } = *self;
        let time = seeds.is_none().then_some(self.time);
        let shrink = SHRINK_BUDGET.min(self.time);
        let options = HuntOptions {
            search: Some(Search::Random),
            seeds,
            time,
            jobs,
            keep_going,
            shrink,
            ..HuntOptions::default()
        };
        let mut request = HuntRequest::simulated(options);
        request.progress = self.progress.clone();
        // A known bug still violates a guarantee.
        let mut strict = scenario.clone();
        strict.limits.known_findings.clear();
        let hunt = Hunt::new(&self.engine, &strict, &request, &|_| {})?.run()?;
        let claims = hunt.claims().collect();
        let doubt = hunt.totals().doubt();
        let caveats = hunt.totals().caveats();
        let is_interrupted = hunt.interrupted;
        let totals = hunt.totals().clone();
        // A guarantee is violated once, whatever the number of its anomalies.
        let mut findings = totals.findings.clone();
        findings.sort_by(|one, other| one.property.cmp(&other.property));
        findings.dedup_by(|later, first| {
            let is_same = later.property == first.property;
            first.runs += if is_same { later.runs } else { 0 };
            is_same
        });
        let folder = self.directory.path().join(name);
        std::fs::create_dir_all(&folder)
            .map_err(|e| Failure::infrastructure(&format!("cannot create {}", folder.display()), e))?;
        write_findings(&self.engine, &folder, &mut findings)?;
        // The others only measure obligations.
        let own = assemble::checkers(&self.engine, scenario, None);
        let applied = simulator(&self.engine).checkers(scenario);
        let names = own.iter().map(|checker| checker.name()).filter(|name| applied.names().any(|one| one == *name));
        let checkers = names.map(String::from).collect();
        Ok(Trial {
            name: name.to_owned(),
            claims,
            doubt,
            caveats,
            totals,
            is_interrupted,
            findings,
            real_runs: Vec::new(),
            checkers,
        })
    }
}

impl Trial {
    fn run_real(runner: &RealRunner, scenario: &Scenario, name: &str) -> Result<Trial, Failure> {
        let started = Instant::now();
        let real_runs = runner.run(std::slice::from_ref(scenario), &mut |_, _, _| {})?;
        let count = |verdict| real_runs.iter().filter(|run| run.verdict() == verdict).count() as u64;
        let totals = Totals {
            runs: real_runs.len() as u64,
            failed: count(Verdict::Invalid),
            unknown: count(Verdict::Unknown),
            elapsed: started.elapsed(),
            ..Totals::default()
        };
        let mut checkers: Vec<String> = Vec::new();
        for report in real_runs.iter().flat_map(|run| &run.results).flat_map(|results| &results.reports) {
            if !checkers.iter().any(|name| *name == report.checker) {
                checkers.push(report.checker.to_string());
            }
        }
        // Real runs are few, so each of them is a claim of its own.
        let claims = real_runs.iter().map(|run| Tally::of(run.verdict(), None)).collect();
        let (doubt, caveats) = Default::default();
        Ok(Trial {
            name: name.to_owned(),
            claims,
            doubt,
            caveats,
            totals,
            is_interrupted: false,
            findings: Vec::new(),
            real_runs,
            checkers,
        })
    }

    /// The first real run with the worst verdict.
    pub fn worst_run(&self) -> Option<&RealRun> {
        self.real_runs.iter().rev().max_by_key(|run| run.verdict())
    }

    /// The first of a checker's worst reports on the real runs, with its run.
    pub fn worst_report(&self, checker: &str) -> Option<(&Report, &RealRun)> {
        let reports = self.real_runs.iter().rev().filter_map(|run| {
            Some((run.results.as_ref().ok()?.reports.iter().find(|report| report.checker == checker)?, run))
        });
        reports.max_by_key(|(report, _)| report.verdict)
    }

    /// The trial's verdict.
    pub fn safety(&self) -> SafetyVerdict {
        match combine(self.claims.iter().copied()).verdict {
            Verdict::Valid => SafetyVerdict::Safe,
            Verdict::Unknown => SafetyVerdict::Unknown,
            Verdict::Invalid if matches!(&self.findings[..], [only] if only.property == Property::Unavailable) => {
                SafetyVerdict::Unavailable
            }
            Verdict::Invalid => SafetyVerdict::Unsafe,
        }
    }

    /// The result for each checked property.
    pub fn properties(&self) -> Vec<PropertyResult> {
        if !self.real_runs.is_empty() {
            let result = |(report, _): (&Report, _)| PropertyResult {
                name: report.checker.to_string(),
                held: (report.verdict != Verdict::Unknown).then_some(report.verdict == Verdict::Valid),
                summary: report.summary.clone(),
            };
            return self.checkers.iter().filter_map(|name| self.worst_report(name)).map(result).collect();
        }
        let mut names = self.checkers.clone();
        names.push(Property::Unavailable.name().to_owned());
        for other in self.findings.iter().map(|finding| finding.property.name()) {
            if !names.iter().any(|name| name == other) {
                names.push(other.to_owned());
            }
        }
        let checked = self.totals.conclusive();
        let result_for = |name: String| {
            let found = self.findings.iter().find(|finding| finding.property.name() == name);
            let summary = match found {
                Some(finding) => finding.summary.clone(),
                None if checked == 0 => "no run was conclusive".into(),
                None => statistics::describe(0, checked),
            };
            // This property is named after its failure, so a pass needs an explanation.
            let served = name == Property::Unavailable.name() && found.is_none() && checked > 0;
            let summary = if served { format!("the cluster always recovered; {summary}") } else { summary };
            PropertyResult {
                name,
                held: if found.is_some() { Some(false) } else { (checked > 0).then_some(true) },
                summary,
            }
        };
        names.into_iter().map(result_for).collect()
    }
}
