//! The phases of a hunt: preparation, search, shrinking and storage.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use duress_fault::Kind;
use duress_hunt::guided::Recipe;
use duress_hunt::{GRACE, HuntProgress, NoFaults, Observer, RunResult, SearchOptions, Totals};
use duress_scenario::{Faults, Scenario};

use super::corpus::CorpusDirectory;
use super::executor::HuntExecutor;
use super::machines::MachineExecutor;
use super::seeds::{self, SeedStore};
use super::{FinishedHunt, HuntEvent, HuntOptions, HuntRequest, Notify, Overtime, Resume, Search, search_seed, store};
use crate::versioned::Versioned;
use crate::{Engine, Failure, Interrupt, Interruption, RunDir, files, scenario};

/// A validated hunt that is ready to run.
pub struct Hunt<'a> {
    engine: &'a Engine,
    request: &'a HuntRequest,
    notify: Notify<'a>,
    scenario: Scenario,
    executor: Box<dyn HuntExecutor + 'a>,
    search: Search,
    /// The maximum number of runs.
    runs: Option<u64>,
    seeds: Option<SeedStore>,
    directory: Option<RunDir>,
    /// The totals of earlier attempts, or else their runs if they have left no checkpoint.
    earlier: (Totals, Vec<RunResult>),
}

fn executor<'a>(
    engine: &'a Engine,
    scenario: &Scenario,
    request: &'a HuntRequest,
    notify: Notify<'a>,
) -> Result<Box<dyn HuntExecutor + 'a>, Failure> {
    match &request.backend {
        None => Ok(Box::new(MachineExecutor::new(engine, scenario, &request.options)?)),
        #[cfg(feature = "run")]
        Some(backend) => {
            Ok(Box::new(super::programs::ProgramExecutor::new(engine, backend, scenario, request, notify)?))
        }
        #[cfg(not(feature = "run"))]
        Some(backend) => {
            let _ = notify;
            Err(Failure::Usage(format!("the {backend} backend needs the cargo feature `run`")))
        }
    }
}

impl<'a> Hunt<'a> {
    /// Validates a hunt that another machine may run, and returns the kind of search that it would use.
    pub fn validate(engine: &Engine, scenario: &Scenario, request: &HuntRequest) -> Result<Search, Failure> {
        let executor = executor(engine, scenario, request, &|_| {})?;
        request.options.choose_search(executor.can_guide(), executor.needs_guidance())
    }

    /// Validates the hunt, and creates or reopens its directory if it has one. A scenario without a seed gets a random
    /// one, or that of the resumed hunt.
    pub fn new(
        engine: &'a Engine,
        scenario: &Scenario,
        request: &'a HuntRequest,
        notify: Notify<'a>,
    ) -> Result<Hunt<'a>, Failure> {
        let mut scenario = scenario.clone();
        let options = &request.options;
        let is_one_seed = request.backend.is_none() && (options.seeds, options.search) == (Some(1), None);
        let repeated = scenario.seed.filter(|_| is_one_seed).and_then(search_seed::decode);
        scenario.seed = repeated.map(|(first, _)| first).or(scenario.seed);
        let reopened = match &request.resume {
            Resume::No => None,
            Resume::Latest => Some(store::reopen(engine, &mut scenario, request)?),
            // On another machine, the directory is missing.
            Resume::From(_) => store::reopen(engine, &mut scenario, request).ok(),
        };
        scenario.seed.get_or_insert_with(scenario::fresh_seed);
        let mut executor = executor(engine, &scenario, request, notify)?;
        let (search, runs) = match repeated.filter(|_| executor.can_guide()) {
            Some((_, runs)) => (Search::Guided, Some(runs)),
            None => (options.choose_search(executor.can_guide(), executor.needs_guidance())?, options.seeds),
        };
        executor.check_machine()?;
        for warning in crate::check::known_finding_warnings(engine, &scenario) {
            engine.warn(&warning);
        }
        let open = |folder| SeedStore::open(engine, folder, &seeds::name(&scenario, request), &executor.case_format());
        let seeds = options.regressions.as_deref().map(open).transpose()?;
        let stored = match &request.resume {
            Resume::From(totals) => Some(Totals::clone(totals)),
            _ => reopened.as_ref().map(store::read_checkpoint).transpose()?.flatten(),
        };
        let directory = match reopened {
            Some(directory) => Some(directory),
            None => options.out.as_deref().map(|out| store::create(engine, out, &scenario, request)).transpose()?,
        };
        let recorded = directory.as_ref().map(|directory| executor.open(directory)).transpose()?.unwrap_or_default();
        let mut earlier = stored.map_or_else(|| (executor.empty_totals(), recorded), |totals| (totals, Vec::new()));
        let has_faults = !scenario.fault_kinds().is_empty() || !executor.additional_faults().is_empty();
        let reason = if scenario.faults == Faults::None { NoFaults::Requested } else { NoFaults::NoneTolerated };
        earlier.0.no_faults = (!has_faults).then_some(reason);
        earlier.0.has_unfitting_regression = seeds.as_ref().is_some_and(|seeds| seeds.unfitting > 0);
        Ok(Hunt { engine, request, notify, scenario, executor, search, runs, seeds, directory, earlier })
    }

    /// The scenario, with the first seed.
    pub fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// The kind of search.
    pub fn search(&self) -> Search {
        self.search
    }

    /// The maximum number of runs.
    pub fn runs(&self) -> Option<u64> {
        self.runs
    }

    /// The time limit of the search. Its default grows with the checklist.
    pub fn time_limit(&self) -> Option<Duration> {
        self.request.time_limit_for(self.executor.min_default_time())
    }

    /// The time by which the hunt can outlast that limit.
    pub fn overtime(&self) -> Overtime {
        self.executor.overtime()
    }

    /// The maximum number of runs at once.
    pub fn jobs(&self) -> usize {
        self.executor.jobs()
    }

    /// The kinds of faults that varied runs have beside the scenario's.
    pub fn additional_faults(&self) -> Vec<Kind> {
        self.executor.additional_faults()
    }

    /// The directory of the hunt, if it stores files.
    pub fn directory(&self) -> Option<&RunDir> {
        self.directory.as_ref()
    }

    /// The number of runs of earlier attempts.
    pub fn earlier_runs(&self) -> u64 {
        self.earlier.0.runs + self.earlier.1.len() as u64
    }

    /// A handle that stops the hunt, which then reports its results so far. A second call kills its clusters.
    pub fn interrupter(&self) -> Arc<dyn Interrupt> {
        Arc::new(Stop { progress: self.request.progress.clone(), runs: self.executor.interrupter() })
    }

    /// Runs the hunt. If it has a directory, that receives the repro files and `hunt.json`.
    pub fn run(mut self) -> Result<FinishedHunt, Failure> {
        let began = Instant::now();
        let mut earlier = std::mem::take(&mut self.earlier);
        let Hunt { engine, request, notify, .. } = self;
        let executor = self.executor.as_ref();
        let format = self.executor.case_format();
        let options = &request.options;
        let _active = self.directory.as_ref().map(|directory| crate::run_dir::lock_active(directory.path()));
        let base = self.scenario.seed.unwrap_or_default();
        let open = |folder| CorpusDirectory::open(engine, folder, &self.scenario, &format);
        let (corpus, stored) = options.corpus.as_deref().map(open).transpose()?.unzip();

        let time_limit = self.time_limit();
        let is_overdue = || time_limit.is_some_and(|limit| began.elapsed() > limit.saturating_add(GRACE));
        executor
            .set_deadline(time_limit.and_then(|limit| began.checked_add(limit.checked_add(self.overtime().search)?)));
        let divergence = executor.check_determinism(base, &is_overdue);
        earlier.0.nondeterministic_seed = earlier.0.nondeterministic_seed.or(divergence.as_ref().map(|_| base));
        let search = SearchOptions {
            runs: self.runs,
            time: time_limit,
            began,
            jobs: executor.jobs(),
            keep_going: options.keep_going,
            base,
            preceding: if self.search == Search::Guided { 0 } else { request.preceding },
            is_guided: self.search == Search::Guided,
            regressions: self.seeds.as_ref().map(SeedStore::origins).unwrap_or_default(),
            tries: request.tries,
            stored: stored.unwrap_or_default(),
            known: crate::check::known_findings(&self.scenario),
        };
        let files = Checkpoints { hunt: &self, corpus: Mutex::new(corpus), passed: 0.into() };
        let mut searched = duress_hunt::search(executor, &search, &format, earlier, &request.progress, &files)
            .map_err(|problem| Failure::Usage(format!("cannot resume the hunt: {problem}")))?;
        searched.totals.nondeterminism = divergence;
        let interrupted = request.progress.stop.load(Ordering::Relaxed);
        files.corpus.into_inner().ok().flatten().inspect(|corpus| corpus.save(&searched.corpus));
        if let Some(message) = searched.failure.take() {
            match searched.totals.findings.is_empty() {
                true => return Err(executor.failure(message)),
                false => engine.warn(&format!("warning: the search ended early: {message}")),
            }
        }
        if let passed @ 1.. = files.passed.into_inner() {
            notify(HuntEvent::RegressionsPassed(passed));
        }
        // A full disk must not hide a finding.
        let has_findings = !searched.totals.findings.is_empty();
        let tolerate = |stored: Result<(), Failure>| match stored {
            Err(failure) if has_findings => {
                engine.warn(&format!("warning: {failure}"));
                Ok(())
            }
            stored => stored,
        };
        tolerate(self.checkpoint(&mut searched.totals))?;
        notify(HuntEvent::Searched(&searched.totals));
        for file in self.seeds.iter().flat_map(|seeds| seeds.add(engine, &searched.examples, &format)) {
            notify(HuntEvent::RegressionAdded(&file));
        }

        let starts_from_nothing =
            executor.capabilities().has_snapshots && options.corpus.is_none() && matches!(request.resume, Resume::No);
        for (at, example) in searched.examples.iter().enumerate() {
            let Some(mut record) = executor.investigate(example) else { continue };
            // The first failing seed repeats the finding, also if a shorter run was shrunk in its place.
            record.seed = searched.totals.findings[at].first_seed;
            let position = example.position.filter(|_| starts_from_nothing && !record.seed_repeats);
            if let Some(seed) = position.and_then(|position| search_seed::encode(base, position, self.runs)) {
                record.seed = seed;
                record.seed_repeats = true;
            }
            searched.totals.findings[at].replace_repro(record);
            tolerate(self.checkpoint(&mut searched.totals))?;
        }
        let undecided = searched.first_unknown.as_ref().and_then(|origin| executor.undecided_repro(origin));
        let mut hunt = FinishedHunt {
            request: HuntRequest {
                resume: Resume::No,
                options: HuntOptions { seeds: self.runs, ..options.clone() },
                ..request.clone()
            },
            search: self.search,
            // Only processes stop shrinking when the user interrupts.
            interrupted: interrupted || (request.backend.is_some() && request.progress.stop.load(Ordering::Relaxed)),
            elapsed: if request.backend.is_some() { began.elapsed() } else { searched.totals.elapsed },
            undecided: None,
            scenario: self.scenario.clone(),
            directory: self.directory.clone(),
            searched,
        };
        if let Some(directory) = &self.directory {
            // It is no finding, so its file is not named `*.repro.yaml`.
            let path = directory.path().join("undecided.yaml");
            if let Some(repro) = undecided {
                tolerate(
                    files::write(&path, repro.to_repro().as_str().as_bytes()).map(|()| hunt.undecided = Some(path)),
                )?;
            }
            let report = hunt.report();
            if report.real.is_none() {
                tolerate(store::write_result(directory, "coverage.json", &report.coverage))?;
            }
            tolerate(store::write_result(directory, "hunt.json", &Versioned::new(report)))?;
        }
        Ok(hunt)
    }

    /// Stores the totals and the repro files.
    fn checkpoint(&self, totals: &mut Totals) -> Result<(), Failure> {
        let stored =
            self.directory.as_ref().map_or(Ok(()), |directory| store::write_checkpoint(self.engine, directory, totals));
        (self.notify)(HuntEvent::Checkpoint(totals));
        stored
    }
}

/// Writes the files of a search in progress.
struct Checkpoints<'h, 'a> {
    hunt: &'h Hunt<'a>,
    corpus: Mutex<Option<CorpusDirectory<'h>>>,
    passed: AtomicU64,
}

impl Observer for Checkpoints<'_, '_> {
    fn regression(&self, run: &RunResult) {
        match self.hunt.seeds.as_ref().filter(|_| !run.failed.is_empty()) {
            Some(seeds) => (self.hunt.notify)(HuntEvent::RegressionFailed(&run.origin, &seeds.file_of(&run.origin))),
            None => _ = self.passed.fetch_add(run.undecided.is_none().into(), Ordering::Relaxed),
        }
    }

    fn checkpoint(&self, totals: &mut Totals, corpus: &[Arc<Recipe>]) -> Vec<Arc<Recipe>> {
        if let Err(failure) = self.hunt.checkpoint(totals) {
            self.hunt.engine.warn(&format!("warning: {failure}"));
        }
        let mut directory = self.corpus.lock().unwrap_or_else(PoisonError::into_inner);
        directory.as_mut().map(|directory| directory.exchange(corpus)).unwrap_or_default()
    }
}

struct Stop {
    progress: Arc<HuntProgress>,
    runs: Option<Arc<dyn Interrupt>>,
}

impl Interrupt for Stop {
    fn interrupt(&self) -> Interruption {
        self.progress.stop.store(true, Ordering::Relaxed);
        self.runs.as_ref().map_or(Interruption::Checking, |runs| runs.interrupt())
    }
}
