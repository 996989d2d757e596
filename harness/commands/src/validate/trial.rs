//! One configuration, hunted.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use duress_hunt::{Hunted, Options, Progress, Property, statistics, target_checkers};
use duress_scenario::Scenario;
use serde_json::{Value, json};

use super::Came;
use crate::exit::Failure;
use crate::hunt::{self, Kept};
use crate::rundir::RunDir;
use crate::simulated::simulator;

/// How trials are made, and where findings are kept.
pub(super) struct Trials {
    pub(super) directory: RunDir,
    pub(super) time: Duration,
    pub(super) progress: Arc<Progress>,
}

/// What came of one.
pub(super) struct Trial {
    pub(super) name: String,
    pub(super) hunted: Hunted,
    pub(super) kept: Vec<Kept>,
    /// By whom its runs were judged.
    judges: Vec<String>,
}

/// What became of one promise.
pub(super) struct Said {
    pub(super) name: String,
    pub(super) kept: Option<bool>,
    pub(super) words: String,
}

/// So long a finding is made smaller.
const SHRINK: Duration = Duration::from_secs(5);

impl Trials {
    /// Hunts a scenario; `all`: on after the first finding, for others.
    pub(super) fn try_out(&self, scenario: &Scenario, name: &str, all: bool) -> Result<Trial, Failure> {
        if self.progress.stop.load(Ordering::Relaxed) {
            return Err(Failure::Interrupted("the validation was ended before it knew".into()));
        }
        // A hunt ends by the findings that it sees there.
        self.progress.findings.store(0, Ordering::Relaxed);
        let how = Options {
            runs: None,
            time: Some(self.time),
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            keep_going: all,
            base: scenario.seed.unwrap_or_default(),
            extras: duress_hunt::implied(scenario),
        };
        let hunted = hunt::watched(scenario, &how, true, &self.progress)?;
        if let Some((seed, words)) = &hunted.broken {
            return Err(Failure::Infrastructure(format!("the simulator failed in the run with seed {seed}: {words}")));
        }
        let folder = self.directory.path().join(name);
        let failed = |e| Failure::infrastructure(&format!("can't make {}", folder.display()), e);
        std::fs::create_dir_all(&folder).map_err(failed)?;
        let folder = RunDir::open(&folder).map_err(failed)?;
        let shrink = SHRINK.min(self.time);
        let keep = |(property, found): (&Property, _)| hunt::keep(scenario, &how, property, found, shrink, &folder);
        let kept = hunted.findings.iter().map(keep).collect::<Result<_, _>>()?;
        let judges = target_checkers(simulator().as_ref(), scenario);
        let judges = judges.iter().map(|judge| judge.name().to_owned()).collect();
        Ok(Trial { name: name.to_owned(), hunted, kept, judges })
    }
}

impl Trial {
    pub(super) fn came(&self) -> Came {
        let broken = self.kept.iter().any(|one| one.property != Property::Unavailable);
        match (broken, self.kept.is_empty()) {
            (true, _) => Came::Unsafe,
            (_, false) => Came::Unavailable,
            _ if self.hunted.clean() == 0 || self.hunted.interrupted => Came::Unknown,
            _ => Came::Safe,
        }
    }

    /// Each promise that its runs were judged by.
    pub(super) fn promises(&self) -> Vec<Said> {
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
                Some(one) => one.shrunk.violation.summary.clone(),
                None if judged == 0 => "no run says anything".into(),
                None => statistics::in_words(0, judged),
            };
            // What is called by its opposite needs a word more.
            let served = name == Property::Unavailable.name() && found.is_none() && judged > 0;
            let words = if served { format!("never: everybody served again; {words}") } else { words };
            Said { name, kept: if found.is_some() { Some(false) } else { (judged > 0).then_some(true) }, words }
        };
        names.into_iter().map(said).collect()
    }

    pub(super) fn in_words(&self) -> String {
        let mut text = String::new();
        for Said { name, kept, words } in self.promises() {
            let sign = kept.map_or("unknown", |kept| if kept { "kept" } else { "BROKEN" });
            text.push_str(&format!("  {sign:<8} {name:<18} {words}\n"));
            for one in self.kept.iter().filter(|one| one.property.name() == name) {
                one.story().iter().for_each(|line| text.push_str(&format!("             {line}\n")));
                text.push_str(&format!("             again: {}\n", one.replay()));
            }
        }
        text
    }

    pub(super) fn json(&self) -> Value {
        let promise = |Said { name, kept, words }: Said| {
            let found = self.kept.iter().find(|one| one.property.name() == name).map(Kept::results);
            json!({ "name": name, "kept": kept, "words": words, "finding": found })
        };
        json!({
            "name": self.name,
            "runs": self.hunted.runs,
            "came": self.came().word(),
            "promises": self.promises().into_iter().map(promise).collect::<Vec<_>>(),
        })
    }
}
