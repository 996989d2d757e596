//! The search, on an executor whose results are a function of the case.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use duress_checker_api::{Class, Verdict};
use duress_hunt::WorkerError;
use duress_hunt::guided::{CaseFormat, Feature, Moment, Recipe};
use duress_hunt::{
    Capabilities, Control, Example, Executor, FailedCheck, Finding, HuntProgress, Observer, Origin, ProcessCounts,
    RunResult, SearchOptions, Task, Totals, Undecided, Variation, Worker, search,
};

use crate::abnormal_runs::scenario;

pub(crate) struct Silent;

impl Observer for Silent {
    fn checkpoint(&self, _: &mut Totals, _: &[Arc<Recipe>]) -> Vec<Arc<Recipe>> {
        Vec::new()
    }
}

pub(crate) fn options(runs: u64, jobs: usize, keep_going: bool) -> SearchOptions {
    let runs = Some(runs);
    let began = Instant::now();
    let regressions = Vec::new();
    let stored = Vec::new();
    SearchOptions {
        runs,
        time: None,
        began,
        jobs,
        keep_going,
        base: 0,
        preceding: 0,
        is_guided: false,
        regressions,
        tries: 3,
        stored,
        known: Vec::new(),
    }
}

/// Maps a case, and the number of its earlier runs, to `valid`, a kind of unknown verdict, `stop`, or an anomaly.
type Behaviour = fn(&Origin, usize) -> &'static str;

struct Table {
    behaviour: Behaviour,
    is_exact: bool,
    can_omit_faults: bool,
    executed: Mutex<Vec<Origin>>,
    progress: HuntProgress,
}

impl Table {
    fn new(behaviour: Behaviour) -> Table {
        Table {
            behaviour,
            is_exact: true,
            can_omit_faults: false,
            executed: Mutex::default(),
            progress: HuntProgress::default(),
        }
    }

    fn resume(&self, options: &SearchOptions, earlier: Totals) -> Totals {
        let scenario = scenario();
        let format = CaseFormat::new(&scenario, None);
        self.progress.stop.store(false, Ordering::Relaxed);
        let totals = search(self, options, &format, (earlier, Vec::new()), &self.progress, &Silent).unwrap().totals;
        // Every checkpoint must survive its file.
        let totals: Totals = serde_json::from_str(&serde_json::to_string(&totals).unwrap()).unwrap();
        totals.validate(false).map(|()| totals).unwrap()
    }

    fn search(&self, options: &SearchOptions) -> Totals {
        self.resume(options, Totals { processes: Some(ProcessCounts::default()), ..Totals::default() })
    }
}

impl Executor for Table {
    fn capabilities(&self) -> Capabilities {
        let variation = Some(Variation {
            description: "differ",
            cost: 1.0,
            head_start: 0.0,
            varied_parts: 12.0,
            can_omit_faults: self.can_omit_faults,
        });
        Capabilities { is_exact: self.is_exact, has_snapshots: false, aims_faults: false, variation }
    }

    fn worker(&self) -> Box<dyn Worker + '_> {
        Box::new(self)
    }

    fn describe(&self, example: &Example) -> Finding {
        Finding::new(&example.anomaly, example.origin.seed(), Class::Bug, String::new())
    }
}

impl Worker for &Table {
    fn execute(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, WorkerError> {
        let recipe = |seed| Arc::new(Recipe::new(seed, Duration::from_secs(1), Vec::new()));
        let origin =
            if let Task::Run(origin) = task { origin.clone() } else { Origin::Derived(recipe(control.seed.0)) };
        let mut executed = self.executed.lock().unwrap();
        let result = (self.behaviour)(&origin, executed.iter().filter(|other| **other == origin).count());
        executed.push(origin.clone());
        let mut run = RunResult::new(origin);
        match result {
            "valid" => {
                let feature =
                    (Feature::of_mark(&run.origin.seed().to_string()), Moment { at: Duration::ZERO, events: 0 });
                run.features = Some((recipe(run.origin.seed()), vec![feature]));
            }
            "unknown" => run.undecided = Some(Undecided::new(Class::Inconclusive, "No input.")),
            "unavailable" => run.undecided = Some(Undecided::new(Class::Unavailable, "Down.")),
            "broken" => run.undecided = Some(Undecided::new(Class::Infrastructure, "No host.")),
            "stop" => {
                self.progress.stop.store(true, Ordering::Relaxed);
                return Ok(Vec::new());
            }
            anomaly => {
                let checker = "set".into();
                let signatures = vec![anomaly.into()];
                run.failed.push(FailedCheck::new(checker, signatures, Class::Bug, String::new()));
            }
        }
        Ok(vec![run])
    }
}

#[test]
fn failures_are_grouped_and_undecided_runs_counted_apart() {
    let mixed: Behaviour = |run, _| ["valid", "unknown", "broken", "lost", "stale"][run.seed() as usize % 5];
    let totals = Table::new(mixed).search(&options(10, 3, true));
    assert_eq!([totals.clean(), totals.failed, totals.unknown, totals.infrastructure()], [2, 4, 2, 2]);
    let groups: Vec<_> = totals.findings.iter().map(|group| (group.signature.as_str(), &group.seeds[..])).collect();
    assert_eq!(groups, [("lost", &[3, 8][..]), ("stale", &[4, 9])]);
    for jobs in [1, 8] {
        let first = Table::new(mixed).search(&options(10, jobs, false));
        assert_eq!((first.runs, first.findings.len()), (4, 1));
    }
}

#[test]
fn only_conclusive_searches_are_valid() {
    let cases: [(Behaviour, _, _); 6] = [
        (|run, _| if run.seed() == 3 { "unknown" } else { "valid" }, Verdict::Valid, 10),
        (|run, _| if run.seed() < 4 { "valid" } else { "unknown" }, Verdict::Unknown, 10),
        (|run, _| if run.seed() == 3 { "unavailable" } else { "valid" }, Verdict::Unknown, 10),
        (|run, _| if let Origin::Written(_) = run { "unknown" } else { "valid" }, Verdict::Unknown, 10),
        (|run, _| if let Origin::Written(_) = run { "lost" } else { "valid" }, Verdict::Invalid, 1),
        (|_, _| "broken", Verdict::Unknown, 5),
    ];
    for (behaviour, verdict, runs) in cases {
        let totals = Table::new(behaviour).search(&options(10, 1, false));
        assert_eq!((totals.conclusion().verdict, totals.runs), (verdict, runs), "{totals:?}");
    }
}

#[test]
fn the_scenario_runs_as_written_first_and_then_in_a_steady_share() {
    let table = Table::new(|_, _| "valid");
    let totals = table.search(&options(30, 1, false));
    let executed = table.executed.lock().unwrap().clone();
    let written = executed.iter().filter(|run| matches!(run, Origin::Written(_))).map(Origin::seed);
    assert_eq!((totals.runs, Vec::from_iter(written)), (30, vec![0, 12, 24]));

    let late =
        Table::new(|_, _| "valid").search(&SearchOptions { time: Some(Duration::ZERO), ..options(30, 4, false) });
    assert_eq!((late.runs, late.conclusion().verdict), (1, Verdict::Valid));
}

#[test]
fn the_reported_duration_includes_the_work_before_the_search() {
    let before = Duration::from_secs(5);
    let began = Instant::now().checked_sub(before).unwrap();
    let totals = Table::new(|_, _| "valid").search(&SearchOptions { began, ..options(1, 1, false) });
    assert!(totals.elapsed >= before, "{:?}", totals.elapsed);
}

#[test]
fn regressions_run_first_and_several_times_unless_runs_are_exact() {
    let flaky: Behaviour = |run, earlier| if (run.seed(), earlier) == (77, 2) { "lost" } else { "valid" };
    let options = SearchOptions { regressions: vec![Origin::Seed(55), Origin::Written(77)], ..options(10, 1, false) };
    let cluster = Table { is_exact: false, ..Table::new(flaky) };
    let totals = cluster.search(&options);
    assert_eq!((totals.runs, &totals.findings[0].seeds[..], cluster.executed.lock().unwrap().len()), (1, &[77][..], 6));
    assert_eq!(Table::new(flaky).search(&options).clean(), 10);
}

#[test]
fn a_resumed_search_runs_each_seed_once_and_keeps_its_findings() {
    let table = Table::new(|run, earlier| match (run, earlier) {
        (Origin::Written(0) | Origin::Seed(5), 0) => "stop",
        (Origin::Seed(2 | 7), _) => "lost",
        _ => "valid",
    });
    let options = options(10, 1, true);
    let first = table.search(&options);
    assert_eq!((first.runs, first.conclusion().verdict), (1, Verdict::Unknown));
    let totals = table.resume(&options, table.resume(&options, first));
    assert_eq!((totals.runs, &totals.findings[0].seeds[..]), (10, &[2, 7][..]));
    let executed = table.executed.lock().unwrap().clone();
    let seeds = executed.iter().filter(|run| matches!(run, Origin::Seed(_))).map(Origin::seed);
    assert_eq!(
        (Vec::from_iter(seeds), totals.as_written.unwrap().tally.valid),
        (vec![0, 1, 2, 3, 4, 5, 5, 6, 7, 8, 9], 1)
    );
}

#[test]
fn an_interrupt_costs_no_run_as_written_or_without_faults() {
    let options = options(40, 1, true);
    let counts = |totals: Totals| {
        [totals.runs, totals.as_written.unwrap().tally.valid, totals.processes.unwrap().without_faults]
    };
    // In a random search, only the runs without faults are derived.
    let interrupts: Behaviour = |run, earlier| match (run, earlier) {
        (Origin::Written(_) | Origin::Derived(_), 0) => "stop",
        _ => "valid",
    };
    for is_exact in [true, false] {
        let table = |behaviour| Table { is_exact, can_omit_faults: true, ..Table::new(behaviour) };
        let whole @ [_, as_written, without_faults] = counts(table(|_, _| "valid").search(&options));
        assert!(as_written > 1 && without_faults > 1, "{whole:?}");

        let table = table(interrupts);
        let resume = |earlier, _| table.resume(&options, earlier);
        assert_eq!(counts((0..as_written + without_faults).fold(table.search(&options), resume)), whole);
    }
}

#[test]
fn a_guided_search_bounds_the_rate_by_its_independent_runs() {
    let totals = Table::new(|_, _| "valid").search(&SearchOptions { is_guided: true, ..options(100, 1, false) });
    let independent = totals.independent.unwrap().valid;
    assert!(totals.guided && totals.runs == 100 && independent == 1, "{totals:?}");
    assert_eq!(totals.failure_rate_at_most(), Some(duress_hunt::statistics::upper_bound(0, independent)));
}
