//! Every option that can affect the results of a check.

use std::path::Path;
use std::time::Duration;

use duress_checker_api::isolation::Levels;
use duress_checker_api::{Budget, Checker, Initial, Settings};
use duress_core::history::{FailureSemantics, Format, NilRead};
use duress_formats::Order;

use crate::{Error, Model, ReadOptions, applicable};

/// The options of [`check`](crate::check). The default detects the format and infers the model.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The models to check against. If empty, they are inferred from the operations.
    pub models: Vec<Model>,
    /// How text is parsed.
    pub reading: ReadOptions,
    /// The time limit for reading and checking together. Default: 60 s, or that of a stored run's scenario.
    pub budget_time: Option<Duration>,
    /// The memory limit for searches, in bytes. Default: 1 GiB, or that of a stored run's scenario.
    pub budget_memory: Option<u64>,
    /// Whether an independent verifier confirms the results of linearizability and isolation checks.
    pub certify: bool,
    /// The number of permits of the `semaphore` model.
    pub permits: Option<u64>,
    /// The initial state. Default: the model's own, or any state for an excerpt.
    pub initial: Option<Initial>,
    /// The requirements on transactions. If empty, strict serializability.
    pub isolation: Levels,
}

impl Options {
    /// Whether these options check a run directory exactly as its scenario says.
    pub fn follow_scenario(&self) -> bool {
        let Options { models, reading: _, budget_time, budget_memory, certify, permits, initial, isolation } = self;
        let same_budget = budget_time.is_none() && budget_memory.is_none();
        same_budget && models.is_empty() && !certify && permits.is_none() && initial.is_none() && isolation.is_empty()
    }

    /// The settings for checkers. `default` supplies the limits that these options leave open.
    pub fn settings(&self, default: Budget) -> Settings {
        let memory_bytes = self.budget_memory.map_or(default.memory_bytes, |bytes| bytes as usize);
        // The state before an excerpt is unknown.
        let initial = if self.reading.excerpt { Initial::Any } else { Initial::Usual };
        Settings {
            budget: Budget { time: self.budget_time.unwrap_or(default.time), memory_bytes },
            certify: self.certify,
            permits: self.permits,
            initial: self.initial.clone().unwrap_or(initial),
            isolation: self.isolation,
        }
    }

    /// Refuses the options that contradict how Duress records a run, for a check by the run's own checkers.
    pub fn require_whole_run(&self, history: &Path) -> Result<(), Error> {
        let ReadOptions { format, nil_read, failed, order, excerpt, max_bytes, .. } = &self.reading;
        let name = history.display().to_string();
        applicable::require_obeyed_by_reader(&self.reading, &name, Format::JsonLines)?;
        let contradicting = [
            ("--format", format.is_some_and(|format| format != Format::JsonLines)),
            ("--nil-read unknown", *nil_read == Some(NilRead::Unknown)),
            ("--failed assert", *failed == Some(FailureSemantics::Assert)),
            ("--order time", *order == Order::Time),
            ("--excerpt", *excerpt),
        ];
        if let Some((flag, _)) = contradicting.iter().find(|(_, contradicts)| *contradicts) {
            return Err(Error::Usage(format!(
                "{flag} does not apply to a run directory, which is read as it was recorded; remove {flag}, or check \
                 the file {name}"
            )));
        }
        if history.metadata().is_ok_and(|file| file.len() > *max_bytes) {
            return Err(Error::Usage(format!("{name} is longer than {max_bytes} bytes; raise --max-bytes")));
        }
        Ok(())
    }

    /// Refuses the options that none of a stored run's own checkers would obey.
    pub fn require_obeyed_by(&self, checkers: &[&dyn Checker]) -> Result<(), Error> {
        if self.initial.as_ref().is_some_and(|initial| !checkers.iter().any(|checker| checker.supports(initial))) {
            return Err(applicable::refusal("--initial", "models that can start from that state", checkers));
        }
        applicable::require_obeyed(checkers, &self.settings(Budget::default()))
    }
}
