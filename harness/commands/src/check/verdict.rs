//! The one path from the inputs of `duress check` to its results.
//!
//! [`check`] sees only [`Options`], so no output option can change a verdict. It writes no file and prints nothing.

use std::time::Duration;

use clap::Args;
use duress_checkers::transactions::{AnomalyName, KeyOrder, Levels};
use duress_checkers::{Budget, Initial, Judge, Settings};
use duress_scenario::Scenario;

use super::history::{self, CheckedHistory};
use super::input::{self, Input, Reading};
use super::{applicable, consistency_model, model};
use crate::exit::Failure;
use crate::judge::{self, Judged};
use crate::options;
use crate::rundir::RunDir;

/// The budget for a history that has no scenario.
const DEFAULT_BUDGET: Budget = Budget { time: Duration::from_secs(60), memory_bytes: 1 << 30 };

// Every option that can affect the results.
#[derive(Debug, Args)]
pub(super) struct Options {
    /// Check against these models [default: the checkers of a run directory's scenario; for a history, guessed
    /// from the operations]
    #[arg(long, value_name = "MODEL", value_delimiter = ',')]
    model: Vec<String>,
    #[command(flatten)]
    pub(super) reading: Reading,
    /// How long judging may take [default: 60s, or what the run's scenario says]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    budget_time: Option<Duration>,
    /// How much memory searches may use, such as 512MiB [default: 1GiB, or what the scenario says]
    #[arg(long, value_name = "SIZE", value_parser = input::size)]
    budget_memory: Option<u64>,
    /// Confirm the results of linearizability and isolation checks with an independent verifier
    #[arg(long)]
    pub(super) certify: bool,
    /// How many permits the semaphore has, for --model semaphore
    #[arg(long, value_name = "N")]
    permits: Option<u64>,
    /// What was there at first: a value such as 0 or '[1 2]', key by key as x=0,y=0 or '{x 0, y 0}', or
    /// any if nobody knows [default: as the model says, such as nil; any for an excerpt]
    #[arg(long, value_name = "VALUE", value_parser = |text: &str| text.parse::<Initial>(), allow_negative_numbers = true)]
    initial: Option<Initial>,
    #[command(flatten)]
    isolation: Isolation,
}

// The requirements on transactions.
#[derive(Debug, Args)]
struct Isolation {
    /// Isolation levels that transactions must satisfy, such as snapshot-isolation or read-committed; all of Elle's
    /// names are accepted [default: strict-serializable]
    #[arg(long, alias = "consistency-models", value_name = "LEVEL", value_delimiter = ',', value_parser = consistency_model)]
    level: Vec<Levels>,
    /// Anomalies to prohibit in addition to those of --level, such as G-single or G1c-realtime
    #[arg(long, value_name = "ANOMALY", value_delimiter = ',', value_parser = str::parse::<AnomalyName>)]
    anomalies: Vec<AnomalyName>,
    /// Anomalies that do not make the history invalid, such as internal
    #[arg(long, value_name = "ANOMALY", value_delimiter = ',', value_parser = str::parse::<AnomalyName>)]
    allow: Vec<AnomalyName>,
    /// For rw-register: assume that a transaction's write of a key is later than the version it read
    #[arg(long, conflicts_with = "certify")]
    wfr_keys: bool,
    /// For rw-register: assume that each key is sequentially consistent
    #[arg(long, conflicts_with = "certify")]
    sequential_keys: bool,
    /// For rw-register: assume that each key is linearizable
    #[arg(long, conflicts_with = "certify")]
    linearizable_keys: bool,
}

impl Isolation {
    /// Empty if none of the options was given.
    fn request(&self) -> Levels {
        let keys = match self {
            Isolation { linearizable_keys: true, .. } => KeyOrder::Linearizable,
            Isolation { sequential_keys: true, .. } => KeyOrder::Sequential,
            Isolation { wfr_keys: true, .. } => KeyOrder::WritesFollowReads,
            _ => KeyOrder::Unknown,
        };
        let levels = self.level.iter().copied().fold(Levels::default(), Levels::or);
        let levels = self.anomalies.iter().copied().fold(levels, Levels::prohibiting);
        self.allow.iter().copied().fold(levels, Levels::allowing).assuming(keys)
    }
}

impl Options {
    /// Whether these options check a run directory exactly as its scenario says.
    pub(super) fn follow_scenario(&self) -> bool {
        let Options { model, reading: _, budget_time, budget_memory, certify, permits, initial, isolation } = self;
        let same_budget = budget_time.is_none() && budget_memory.is_none();
        same_budget
            && model.is_empty()
            && !certify
            && permits.is_none()
            && initial.is_none()
            && isolation.request().is_empty()
    }

    fn settings(&self, default: Budget) -> Settings {
        let memory_bytes = self.budget_memory.map_or(default.memory_bytes, |bytes| bytes as usize);
        // The state before an excerpt is unknown.
        let initial = if self.reading.excerpt { Initial::Any } else { Initial::Usual };
        Settings {
            budget: Budget { time: self.budget_time.unwrap_or(default.time), memory_bytes },
            certify: self.certify,
            permits: self.permits,
            initial: self.initial.clone().unwrap_or(initial),
            isolation: self.isolation.request(),
        }
    }
}

/// The results of a check, with the input that reports need to explain them.
pub(super) enum Outcome {
    /// A run directory, checked by the checkers of its scenario.
    Run(Box<CheckedRun>),
    /// A history, checked against models.
    History(Box<CheckedHistory>),
}

impl Outcome {
    /// The names of the checkers or models that ran.
    pub(super) fn checkers(&self) -> Vec<&str> {
        let results = match self {
            Outcome::Run(run) => &run.judged.results,
            Outcome::History(history) => &history.results,
        };
        results.reports.iter().map(|report| report.checker.as_ref()).collect()
    }
}

/// A stored run and the results of checking it.
pub(super) struct CheckedRun {
    pub(super) directory: RunDir,
    pub(super) scenario: Scenario,
    pub(super) judged: Judged,
}

/// Checks the inputs. Every option is either obeyed or refused with a usage error.
pub(super) fn check(inputs: &[Input], options: &Options) -> Result<Outcome, Failure> {
    let Isolation { level, anomalies, .. } = &options.isolation;
    let is_none = |level: &Levels| Some(*level) == Levels::named("none");
    if !level.is_empty() && level.iter().all(is_none) && anomalies.is_empty() {
        return Err(Failure::Usage("--level none checks nothing by itself; add --anomalies or name a level".into()));
    }
    let chosen: Vec<&dyn Judge> = options.model.iter().map(|name| model(name)).collect::<Result<_, _>>()?;
    Ok(match inputs {
        [Input::Run(directory)] if chosen.is_empty() => Outcome::Run(Box::new(check_run(directory, options)?)),
        _ => {
            let settings = options.settings(DEFAULT_BUDGET);
            Outcome::History(Box::new(history::check(inputs, &options.reading, &chosen, &settings)?))
        }
    })
}

fn check_run(directory: &RunDir, options: &Options) -> Result<CheckedRun, Failure> {
    options.reading.require_whole_run(directory)?;
    let scenario = options::stored(directory)?;
    let settings = options.settings(judge::budget_of(&scenario));
    let judged = judge::check(directory, &scenario, &settings, |checkers| {
        let checkers: Vec<&dyn Judge> = checkers.iter().map(Box::as_ref).collect();
        if options.initial.is_some() && !checkers.iter().any(|checker| checker.heeds(&settings.initial)) {
            return Err(applicable::refusal("--initial", "models that can start from that state", &checkers));
        }
        applicable::require_obeyed(&checkers, &settings)
    })?;
    Ok(CheckedRun { directory: directory.clone(), scenario, judged })
}
