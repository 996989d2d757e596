//! Builds the model of a scenario's target and workload, and searches it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use duress_checker_api::{Verdict, text};
use duress_hunt::statistics::grouped;
use duress_model_check::{Bounds, ExplorationProgress, ModelNodes, ModelWorkload, SearchLimits};
use duress_scenario::Scenario;

use super::report::verdict;
use super::{ModelCheckOptions, ModelCheckReport};
use crate::{Engine, Failure};

/// A validated model check that is ready to run.
pub struct ModelCheck {
    machines: Box<dyn ModelNodes>,
    workload: ModelWorkload,
    bounds: Bounds,
    search: SearchLimits,
    has_leader: bool,
}

impl ModelCheck {
    /// Builds the model from the scenario's target and the kind of its workload. Faults come from `options`.
    pub fn new(engine: &Engine, scenario: &Scenario, options: &ModelCheckOptions) -> Result<ModelCheck, Failure> {
        let target = &scenario.target;
        let workload = small(engine, scenario)?;
        let Some(adapter) = engine.target_of(scenario)?.machines() else {
            return Err(Failure::Usage(format!("the {} target does not support model checking", target.kind())));
        };
        let machines = adapter.explored(target.options(), target.facts(), scenario.seed.unwrap_or_default());
        let machines = machines.map_err(|error| Failure::Usage(error.to_string()))?;
        let bounds = options.bounds(&workload, target)?;
        let threads = options.threads.unwrap_or_else(cores);
        let search = SearchLimits { threads, max_states: options.max_states, time: options.time };
        Ok(ModelCheck { machines, workload, bounds, search, has_leader: target.has_leader() })
    }

    /// The bounds of the state space.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// Searches the state space breadth first, and calls `progress` periodically.
    pub fn run(self, progress: &mut dyn FnMut(ExplorationProgress)) -> ModelCheckReport {
        let started = Instant::now();
        let outcome = duress_model_check::check(self.machines, self.workload, self.bounds, &self.search, progress);
        let consensus = if self.has_leader { ", at most one leader per term, logs agree" } else { "" };
        let properties = format!("{}{consensus}", self.workload.promise);
        ModelCheckReport { verdict: verdict(&outcome), outcome, elapsed: started.elapsed(), properties }
    }

    /// Serves stateright's explorer until the process ends. `listening` receives the bound address.
    pub fn serve(self, address: SocketAddr, listening: &dyn Fn(SocketAddr)) -> Result<(), Failure> {
        duress_model_check::explore(self.machines, self.workload, self.bounds, address, listening)
            .map_err(|e| Failure::Usage(format!("cannot listen on {address}: {e}")))
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The model checker's version of the scenario's workload.
fn small(engine: &Engine, scenario: &Scenario) -> Result<ModelWorkload, Failure> {
    let name = &*scenario.workload.label();
    if let Some(bug) = scenario.target.bug()
        && let Some(other) = bug.workload.filter(|other| *other != name)
    {
        let message =
            format!("{} only affects the {other} workload; add --workload {other}, or use `duress hunt`", bug.name);
        return Err(Failure::Usage(message));
    }
    let small = engine.workload(name).and_then(|workload| workload.model(&scenario.workload.options));
    small.ok_or_else(|| {
        if engine.workload(name).is_some_and(|workload| workload.small().is_some()) {
            return Failure::Usage(format!(
                "with these options, the {name} workload is checked only by its final reads, which a model lacks; see \
                 `duress explain {name}`, or use `duress hunt`"
            ));
        }
        let supported = engine.workloads().iter().filter(|workload| workload.small().is_some());
        let supported: Vec<&str> = supported.map(|workload| workload.name()).collect();
        Failure::Usage(format!(
            "the {name} workload does not support model checking; use --workload {}",
            supported.join(", ")
        ))
    })
}

/// The result of [`check_small_cluster`].
pub struct SmallClusterResult {
    /// Whether there is a counterexample.
    pub violated: bool,
    /// The result as plain text.
    pub description: String,
}

/// Model-checks the target with at most three nodes and two operations. `None` if the target is unsupported, or the
/// search does not finish within `time`.
pub fn check_small_cluster(
    engine: &Engine,
    scenario: &Scenario,
    time: Duration,
    threads: Option<usize>,
) -> Option<SmallClusterResult> {
    let small = small(engine, scenario).ok()?;
    let adapter = engine.target_of(scenario).ok()?.machines()?;
    let started = Instant::now();
    let threads = threads.unwrap_or_else(cores);
    // Start with the scenario's own size if it is small enough, then try smaller clusters.
    let own = scenario.target.nodes();
    let fewer = (2..own.min(4)).rev().filter_map(|nodes| scenario.target.with_nodes(nodes));
    let sizes = Some(scenario.target.clone()).filter(|_| own <= 3).into_iter().chain(fewer);
    for target in sizes {
        let machines = adapter.explored(target.options(), target.facts(), scenario.seed.unwrap_or_default()).ok()?;
        let bounds = Bounds { timeouts: 1, terms: 4, in_flight: 2, warm: true, ..Bounds::new(&small, 2) };
        let left = time.saturating_sub(started.elapsed());
        let search = SearchLimits { threads, max_states: 1_000_000, time: left.min(time / 2) };
        let outcome = duress_model_check::check(machines, small, bounds, &search, &mut |_| ());
        let nodes = text::count(target.nodes().into(), "node");
        let states = grouped(outcome.unique_states as u64);
        match verdict(&outcome) {
            Verdict::Valid => {
                let description =
                    format!("passed for {nodes} and 2 operations: {}, in all {states} states", small.promise);
                return Some(SmallClusterResult { violated: false, description });
            }
            Verdict::Invalid => {
                let counterexample =
                    outcome.counterexample.map(|counterexample| counterexample.to_string()).unwrap_or_default();
                let description = format!("violation with {nodes} and 2 operations:\n{}", counterexample.trim_end());
                return Some(SmallClusterResult { violated: true, description });
            }
            Verdict::Unknown => {}
        }
    }
    None
}
