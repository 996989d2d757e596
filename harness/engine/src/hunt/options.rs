//! The options of a hunt.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use duress_hunt::{HuntProgress, Totals};
use duress_scenario::Scenario;

use crate::{Engine, Failure, SIM, program_sim};

/// The way in which a hunt chooses its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// Every run has its own seed. The runs are independent, so they all bound the failure rate.
    Random,
    /// Most runs vary earlier ones that reached rare states. The others are independent.
    Guided,
}

impl fmt::Display for Search {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Search::Random { "random" } else { "guided" })
    }
}

/// A text that names no [`Search`].
#[derive(Debug, thiserror::Error)]
#[error("expected random or guided")]
pub struct UnknownSearch;

impl FromStr for Search {
    type Err = UnknownSearch;

    fn from_str(name: &str) -> Result<Search, UnknownSearch> {
        let search = [Search::Random, Search::Guided].into_iter().find(|search| search.to_string() == name);
        search.ok_or(UnknownSearch)
    }
}

/// The limits and outputs of a hunt. By default it stops at the first violation or after a minute, and uses no files.
#[derive(Clone, Debug)]
pub struct HuntOptions {
    /// The maximum number of runs, beside those of the checklist. A random search counts their seeds up from the scenario's.
    pub seeds: Option<u64>,
    /// The kind of search. Default: random with `seeds` or a script of faults, and guided otherwise.
    pub search: Option<Search>,
    /// A directory from which a guided search takes its first cases, and to which it adds its own.
    pub corpus: Option<PathBuf>,
    /// The time limit of the search. Default: unlimited with `seeds`, and otherwise 60 s, or 10 minutes for processes.
    pub time: Option<Duration>,
    /// The number of threads. Default: one per core.
    pub jobs: Option<usize>,
    /// Whether to continue after the first violation. Violations are grouped by property.
    pub keep_going: bool,
    /// Additional kinds of faults, such as `power-loss`. Default: the kinds that the scenario's faults imply.
    pub also: Option<Vec<String>>,
    /// The time limit for shrinking each violation. Default: 30 s.
    pub shrink: Duration,
    /// The directory under which the scenario, the results and the repro files are stored.
    pub out: Option<PathBuf>,
    /// An existing directory of regression seeds. Its seeds run first, and failing seeds are added to it.
    pub regressions: Option<PathBuf>,
}

impl Default for HuntOptions {
    fn default() -> HuntOptions {
        HuntOptions {
            seeds: None,
            search: None,
            corpus: None,
            time: None,
            jobs: None,
            keep_going: false,
            also: None,
            shrink: Duration::from_secs(30),
            out: None,
            regressions: None,
        }
    }
}

impl HuntOptions {
    /// Runs `count` seeds without a time limit, so the verdict does not depend on the speed of the machine.
    pub fn seeds(count: u64) -> HuntOptions {
        HuntOptions { seeds: Some(count), ..HuntOptions::default() }
    }

    /// The requested search, or the default: guided unless the runs are counted or the faults are fixed.
    pub(super) fn choose_search(&self, can_guide: bool, needs_guidance: bool) -> Result<Search, Failure> {
        let search = match self.search {
            Some(search) => search,
            None if needs_guidance || (can_guide && self.seeds.is_none()) => Search::Guided,
            None => Search::Random,
        };
        let problem = match search {
            _ if self.seeds == Some(0) || self.jobs == Some(0) => "`seeds` and `jobs` must be at least 1",
            Search::Guided if !can_guide => {
                "a guided search chooses faults, but this scenario has only a script or no faults; add --faults"
            }
            Search::Random if self.corpus.is_some() => {
                "only a guided search has a corpus; add --search guided, or remove --corpus"
            }
            _ => return Ok(search),
        };
        Err(Failure::Usage(problem.into()))
    }
}

/// The earlier results from which a hunt continues.
#[derive(Clone, Debug, Default)]
pub enum Resume {
    /// None: the hunt is new.
    #[default]
    No,
    /// Those of the scenario's latest hunt under [`HuntOptions::out`], which must have had the same inputs.
    Latest,
    /// These, from a [checkpoint](super::HuntEvent::Checkpoint). The caller has compared the inputs.
    From(Box<Totals>),
}

/// A hunt on any executor.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HuntRequest {
    /// The options that every executor has. A hunt of processes needs `out`.
    pub options: HuntOptions,
    /// The backend of real processes or simulated programs. `None` simulates state machines.
    pub backend: Option<String>,
    /// For processes, the number of runs that reject a smaller schedule, or that clear a regression.
    pub tries: usize,
    /// For processes, the number of runs that measure a finding's reproduction rate.
    pub confirm: usize,
    /// The number of seeds before the first that belong to other shards of the same hunt.
    pub preceding: u64,
    /// The time that earlier attempts have taken from the time limit.
    pub spent: Duration,
    /// The earlier results.
    pub resume: Resume,
    /// The scenario's file, or another of its project, by which a repro finds its programs in another checkout.
    pub source: Option<PathBuf>,
    /// Lets another thread watch or stop the hunt.
    pub progress: Arc<HuntProgress>,
}

impl HuntRequest {
    /// The default hunt of a scenario on a backend. Without one, a target is simulated if it has state machines or a
    /// single test, and runs on the default backend otherwise.
    pub fn new(engine: &Engine, scenario: &Scenario, backend: Option<&str>) -> Result<HuntRequest, Failure> {
        let is_simulated = engine.target_of(scenario)?.machines().is_some() || scenario.workload.runs_single_test();
        let default = if is_simulated { SIM } else { engine.default_backend() };
        let backend = backend.unwrap_or(default);
        if backend == SIM && !program_sim::applies(engine, scenario) {
            return Ok(HuntRequest::simulated(HuntOptions::default()));
        }
        let options = HuntOptions { shrink: Duration::from_secs(300), ..HuntOptions::default() };
        let confirm = if backend == SIM { 2 } else { 10 };
        Ok(HuntRequest { backend: Some(backend.into()), tries: 3, confirm, ..HuntRequest::simulated(options) })
    }

    /// A hunt of simulated state machines.
    pub fn simulated(options: HuntOptions) -> HuntRequest {
        let progress = Arc::default();
        HuntRequest {
            options,
            backend: None,
            tries: 1,
            confirm: 0,
            preceding: 0,
            spent: Duration::ZERO,
            resume: Resume::No,
            source: None,
            progress,
        }
    }

    /// The time limit of the search, with its default. A long checklist [extends](super::Hunt::time_limit) the default.
    pub fn time_limit(&self) -> Option<Duration> {
        self.time_limit_for(Duration::ZERO)
    }

    /// The time limit of a search whose default must be at least `min_default`.
    pub(super) fn time_limit_for(&self, min_default: Duration) -> Option<Duration> {
        let default = Duration::from_secs(if self.backend.is_some() { 600 } else { 60 }).max(min_default);
        let limit = self.options.time.or(self.options.seeds.is_none().then_some(default))?;
        Some(limit.saturating_sub(self.spent))
    }
}
