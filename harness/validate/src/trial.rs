//! A trial: one hunt on one configuration.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use duress_checker_api::Verdict;
use duress_engine::hunt::Finding;
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure, RunDir, hunt};
use duress_hunt::{Hunted, Options, Progress, Property, statistics};
use duress_scenario::Scenario;

/// Loads the scenario under test with extra `KEY=VALUE` overrides. Every call must use the same seed.
pub type LoadVariant<'a> = dyn Fn(Vec<String>) -> Result<Scenario, Failure> + 'a;

/// The verdict on a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Came {
    /// No violation was found.
    Safe,
    /// The hunt was inconclusive.
    Unknown,
    /// The cluster did not recover after all faults were healed.
    Unavailable,
    /// A safety guarantee is violated.
    Unsafe,
}

impl Came {
    /// The label in text and JSON output.
    pub fn word(self) -> &'static str {
        match self {
            Came::Safe => "safe",
            Came::Unknown => "unknown",
            Came::Unavailable => "unavailable",
            Came::Unsafe => "unsafe",
        }
    }

    /// The corresponding checker verdict.
    pub fn verdict(self) -> Verdict {
        match self {
            Came::Safe => Verdict::Valid,
            Came::Unknown => Verdict::Unknown,
            Came::Unavailable | Came::Unsafe => Verdict::Invalid,
        }
    }
}

/// The settings shared by all trials.
pub struct Trials {
    /// The plugins.
    pub engine: Engine,
    /// The parent directory of each trial's repro files.
    pub directory: RunDir,
    /// The time limit of each hunt.
    pub time: Duration,
    /// The counters and the stop flag that all hunts share.
    pub progress: Arc<Progress>,
}

/// The result of one trial.
pub struct Trial {
    /// The name of the workload or setting, and of the trial's directory.
    pub name: String,
    /// The hunt's statistics.
    pub hunted: Hunted,
    /// The minimized findings.
    pub kept: Vec<Finding>,
    /// The names of the checkers that were applied.
    judges: Vec<String>,
}

/// A trial's result for one property.
pub struct Said {
    /// The property's name.
    pub name: String,
    /// Whether the property held. `None` if no run was conclusive.
    pub kept: Option<bool>,
    /// The violation's summary, or the bound on the failure rate.
    pub words: String,
}

/// The time limit for shrinking a finding.
const SHRINK: Duration = Duration::from_secs(5);

impl Trials {
    /// Hunts a scenario. With `keep_going`, the hunt continues after its first finding.
    pub(crate) fn try_out(&self, scenario: &Scenario, name: &str, all: bool) -> Result<Trial, Failure> {
        if self.progress.stop.load(Ordering::Relaxed) {
            return Err(Failure::Interrupted("the validation was ended before it knew".into()));
        }
        // Reset the shared counter, which the hunt uses to decide when to stop.
        self.progress.findings.store(0, Ordering::Relaxed);
        let how = Options {
            runs: None,
            time: Some(self.time),
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            keep_going: all,
            base: scenario.seed.unwrap_or_default(),
            extras: duress_hunt::implied(scenario),
        };
        let hunted = hunt::search(&self.engine, scenario, &how, &self.progress)?;
        if let Some((seed, words)) = &hunted.broken {
            return Err(Failure::Infrastructure(format!("the simulator failed in the run with seed {seed}: {words}")));
        }
        let folder = self.directory.path().join(name);
        let failed = |e| Failure::infrastructure(&format!("can't make {}", folder.display()), e);
        std::fs::create_dir_all(&folder).map_err(failed)?;
        let folder = RunDir::open(&folder).map_err(failed)?;
        let shrink = SHRINK.min(self.time);
        let keep = |(property, found): (&Property, _)| {
            hunt::keep(&self.engine, scenario, &how, property, found, shrink, &folder)
        };
        let kept = hunted.findings.iter().map(keep).collect::<Result<_, _>>()?;
        let judges = simulator(&self.engine).checkers(scenario);
        let judges = judges.iter().map(|judge| judge.name().to_owned()).collect();
        Ok(Trial { name: name.to_owned(), hunted, kept, judges })
    }
}

impl Trial {
    /// The trial's verdict.
    pub fn came(&self) -> Came {
        let broken = self.kept.iter().any(|one| one.property != Property::Unavailable);
        match (broken, self.kept.is_empty()) {
            (true, _) => Came::Unsafe,
            (_, false) => Came::Unavailable,
            _ if self.hunted.clean() == 0 || self.hunted.interrupted => Came::Unknown,
            _ => Came::Safe,
        }
    }

    /// The result for each checked property.
    pub fn promises(&self) -> Vec<Said> {
        let mut names = self.judges.clone();
        names.push(Property::Unavailable.name().to_owned());
        for other in self.kept.iter().map(|one| one.property.name()) {
            if !names.iter().any(|name| name == other) {
                names.push(other.to_owned());
            }
        }
        let judged = self.hunted.clean() + self.hunted.failed;
        let said = |name: String| {
            let found = self.kept.iter().find(|one| one.property.name() == name);
            let words = match found {
                Some(one) => one.summary(),
                None if judged == 0 => "no run says anything".into(),
                None => statistics::in_words(0, judged),
            };
            // This property is named after its failure, so a pass needs an explanation.
            let served = name == Property::Unavailable.name() && found.is_none() && judged > 0;
            let words = if served { format!("never: everybody served again; {words}") } else { words };
            Said { name, kept: if found.is_some() { Some(false) } else { (judged > 0).then_some(true) }, words }
        };
        names.into_iter().map(said).collect()
    }
}
