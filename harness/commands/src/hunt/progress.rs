//! The output of a hunt in progress.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use duress_checker_api::text;
use duress_core::seed::Seed;
use duress_engine::hunt::{Hunt, HuntEvent, HuntRequest, Resume};
use duress_engine::scenario::describe;
use duress_engine::{RunDir, SIM, program_sim};
use duress_hunt::{Origin, Purpose};
use duress_scenario::{Faults, Scenario, format_duration};

use super::live;
use crate::console;
use crate::ticker::Ticker;

/// Prints a line per run of processes, which suits terminals and CI logs, and a spinner for the many short runs of
/// state machines and single tests.
pub(super) struct Progress<'a> {
    request: &'a HuntRequest,
    is_quiet: bool,
    began: Instant,
    ticker: Mutex<Option<Ticker>>,
}

impl<'a> Progress<'a> {
    pub(super) fn new(request: &'a HuntRequest, is_quiet: bool) -> Progress<'a> {
        Progress { request, is_quiet, began: Instant::now(), ticker: Mutex::default() }
    }

    fn set_ticker(&self, ticker: Option<Ticker>) {
        *self.ticker.lock().unwrap_or_else(PoisonError::into_inner) = ticker;
    }

    pub(super) fn announce(&self, hunt: &Hunt<'_>) {
        if self.is_quiet {
            return;
        }
        let HuntRequest { options, backend, resume, progress, .. } = self.request;
        println!("{}", describe(hunt.scenario()));
        let added: Vec<&str> = hunt.additional_faults().iter().map(|kind| kind.name()).collect();
        let draws_faults = hunt.scenario().has_default_faults() && backend.as_deref().is_none_or(|name| name == SIM);
        if !added.is_empty() {
            println!("Additional faults: {}", added.join(", "));
        } else if matches!(hunt.scenario().faults, Faults::Scripted(_)) && !draws_faults {
            println!("Every run follows the script. Use --faults or --also for random faults.");
        }
        let has_clusters = backend.is_some() && !hunt.scenario().workload.runs_single_test();
        let is_adaptive =
            options.jobs.is_none() && hunt.jobs() > 1 && backend.as_deref().is_some_and(|name| name != SIM);
        let limits =
            [hunt.runs().map(|runs| text::count(runs as usize, "run")), hunt.time_limit().map(format_duration)];
        println!(
            "Backend {}: {} search, up to {} at once{}, for at most {}",
            backend.as_deref().unwrap_or(SIM),
            hunt.search(),
            text::count(hunt.jobs(), if has_clusters { "cluster" } else { "run" }),
            if is_adaptive { " as CPU load allows" } else { "" },
            limits.into_iter().flatten().collect::<Vec<_>>().join(" or ")
        );
        if let Some(limit) = hunt.time_limit() {
            let overtime = hunt.overtime();
            let search = format_duration(limit.saturating_add(overtime.search));
            println!("Ends within {search}, plus at most {} for each finding", format_duration(overtime.finding));
        }
        if cfg!(unoptimized) {
            println!("This build is unoptimized. For faster hunts, use `cargo run --release`.");
        }
        hunt.directory().inspect(|directory| console::print_path("Run directory", directory.path()));
        if !matches!(resume, Resume::No) {
            println!("Resuming after {}", text::count(hunt.earlier_runs() as usize, "run"));
        }
        if has_clusters {
            println!();
            self.set_ticker(
                hunt.directory().map(|hunt| report_slow_runs(hunt.path().join(RunDir::HUNT_RUNS), self.began)),
            );
        } else {
            self.set_ticker(live::spinner(progress.clone()));
        }
    }

    pub(super) fn show(&self, event: HuntEvent<'_>) {
        let clock = clock(self.began);
        let seed = |scenario: &Scenario| scenario.seed.unwrap_or_default();
        match event {
            _ if self.is_quiet => {}
            HuntEvent::Repeated(run, hash) => {
                println!("{clock}  seed {} ran twice with the same trace hash, {hash}", seed(run))
            }
            HuntEvent::Ran(_, run, _) if run.workload.runs_single_test() => {}
            HuntEvent::Ran(Purpose::Regression, run, result) => {
                println!("{clock}  regression seed {}: {result}", seed(run))
            }
            HuntEvent::Ran(Purpose::Search, run, result) => {
                println!("{clock}  seed {}, {}: {result}", seed(run), faults(run))
            }
            HuntEvent::Ran(_, run, result) => {
                println!("{clock}  {} in {}, {}: {result}", faults(run), format_duration(run.duration), load(run))
            }
            HuntEvent::RegressionFailed(Origin::Derived(_), file) => {
                println!("A regression case in {} still fails", file.display())
            }
            HuntEvent::RegressionFailed(origin, file) => {
                println!("Regression seed {} in {} still fails", origin.seed(), file.display())
            }
            HuntEvent::RegressionsPassed(runs) => println!("{} passed", text::count(runs as usize, "regression run")),
            HuntEvent::RegressionAdded(file) => println!("Saved the regression to {}", file.display()),
            HuntEvent::Searched(_) => self.set_ticker(None),
            HuntEvent::Shrinking(anomaly) => {
                println!("\nShrinking {anomaly}, for at most {}", format_duration(self.request.options.shrink))
            }
            HuntEvent::Hardening(anomaly, time) => {
                println!(
                    "\nMeasuring how often runs near the repro show {anomaly}, for at most {}",
                    format_duration(time)
                )
            }
            HuntEvent::Confirming(anomaly) => {
                println!("\nConfirming {anomaly} with {}", text::count(self.request.confirm, "rerun"))
            }
            _ => {}
        }
    }
}

fn clock(began: Instant) -> String {
    let seconds = began.elapsed().as_secs();
    format!("{:>3}:{:02}", seconds / 60, seconds % 60)
}

/// Prints the progress of each simulation in `folder` that has been running for a whole interval.
fn report_slow_runs(folder: PathBuf, began: Instant) -> Ticker {
    let mut earlier = Vec::new();
    Ticker::every(Duration::from_secs(5), move || {
        let runs: Vec<_> = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        for progress in runs.iter().filter(|run| earlier.contains(*run)).filter_map(|run| program_sim::progress(run)) {
            println!("{}  still running: {progress}", clock(began));
        }
        earlier = runs;
    })
}

/// Summarizes a cluster and its load, as in "3 nodes, 4 clients at 40/s".
fn load(scenario: &Scenario) -> String {
    let nodes = text::count(scenario.target.nodes().into(), "node");
    let workload = &scenario.workload;
    let rate = workload.rate().map(|rate| format!(" at {rate}/s")).unwrap_or_default();
    format!("{nodes}, {}{rate}", text::count(workload.concurrency().into(), "client"))
}

/// Summarizes a schedule, as in "3 rounds, 2 partition + 1 kill".
fn faults(scenario: &Scenario) -> String {
    let schedule = scenario.schedule(Seed(scenario.seed.unwrap_or_default()));
    let mut kinds: Vec<_> = schedule.faults().iter().map(|timed| timed.fault.kind()).collect();
    kinds.sort_unstable();
    let counts: Vec<_> = kinds.chunk_by(|a, b| a == b).map(|same| format!("{} {}", same.len(), same[0])).collect();
    let faults = if counts.is_empty() { "no faults".into() } else { counts.join(" + ") };
    match scenario.rounds().count() {
        1 => faults,
        rounds => format!("{rounds} rounds, {faults}"),
    }
}
