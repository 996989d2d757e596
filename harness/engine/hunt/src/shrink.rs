//! Minimizes a case while it still shows the same anomaly.
//!
//! Delta debugging removes faults, operations and message randomness, and simple passes reduce everything else. The
//! passes repeat until a fixed point or the deadline. Random decisions are keyed, so removing one input does not
//! reshuffle the others. Messages are numbered by send time ([`Numbering::Replayed`]), so removing an early operation does
//! not change the latency of later messages.
//!
//! Some simplifications, such as removing a node, change the winner of an election. They are tried with several seeds.
//! If the case stays large, the shrinker searches fresh small runs ([`restart`]) and perturbs the case ([`perturb`]).
//!
//! Candidates run in parallel batches, and the first failing one in generation order wins. Given enough time, the
//! result does not depend on the number of threads.

mod dimensions;
mod operations;
mod passes;
mod perturb;
mod randomness;
mod restart;
mod workers;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use duress_core::ddmin;
use duress_core::history::Event;
use duress_core::history::{EventKind, Phase};
use duress_machine_sim::{Network, Numbered, RandomizedMessages, SimRun, TimedFault};
use duress_scenario::Scenario;

use crate::Finding;
use crate::reduce::{Input, Reducer};
use crate::{Anomaly, Case, CaseSize, RunnerFactory, Violation};
use workers::WorkerPool;

pub use dimensions::resolve_selectors;

/// The result of shrinking.
#[derive(Clone, Debug)]
pub struct Shrunk {
    pub case: Case,
    /// The violation in the shrunk run.
    pub violation: Violation,
    pub run: SimRun,
    /// The size before shrinking.
    pub before: CaseSize,
    /// The size after shrinking.
    pub after: CaseSize,
    /// How many candidates were tried.
    pub tried: u64,
    /// Whether shrinking finished before its deadline.
    pub complete: bool,
    /// The wall-clock time spent.
    pub elapsed: Duration,
}

impl Finding {
    /// The case and the run of the repro, if this process has simulated it with state machines.
    pub fn shrunk(&self) -> Option<&Shrunk> {
        self.kept.get()
    }

    /// The history of that run. Empty for processes, whose history is a file.
    pub fn history(&self) -> &[Event] {
        self.shrunk().map_or(&[], |shrunk| &shrunk.run.events)
    }
}

impl CaseSize {
    /// An estimate of the effort to read the finding. Lower is better.
    fn weight(&self) -> (bool, u64) {
        let parts = 4 * self.faults + self.operations + usize::from(self.nodes);
        (!self.is_short(), parts as u64 + self.random_messages.min(100) / 20)
    }

    /// Measures a case, given its run.
    pub fn measure(case: &Case, run: &SimRun) -> CaseSize {
        let main = run.events.iter().skip_while(|event| !matches!(event.kind, EventKind::Phase { phase: Phase::Main }));
        let main = main.take_while(|event| !matches!(event.kind, EventKind::Phase { phase: Phase::Final }));
        let operations = main.filter(|event| match &event.kind {
            EventKind::Invoke(invocation) => !invocation.op.is_probe(),
            _ => false,
        });
        let messages = run.stats.messages;
        CaseSize {
            faults: case.schedule.len(),
            nodes: case.scenario.target.nodes(),
            clients: case.scenario.clients,
            keys: u32::try_from(case.scenario.workload.keys()).unwrap_or(u32::MAX),
            operations: operations.count(),
            random_messages: match &case.chance {
                _ if is_constant(&case.network) => 0,
                RandomizedMessages::All => messages,
                RandomizedMessages::Only(links) if run.numbers.links().is_empty() => {
                    links.values().flatten().map(|range| (range.end() + 1).saturating_sub(*range.start())).sum()
                }
                only => {
                    let drawn = |(link, sent): &Numbered| {
                        sent.iter().filter(|(_, number)| randomness::is_randomized(only, link, *number)).count() as u64
                    };
                    run.numbers.links().iter().map(drawn).sum()
                }
            },
        }
    }
}

/// Whether the network has constant latency and no random loss, duplication or reordering.
fn is_constant(network: &Network) -> bool {
    let Network { latency, spread: _, transport: _, loss, duplicate, reorder, reorder_by: _, silent_hosts: _ } =
        network;
    latency.low == latency.high && [latency.spikes, *loss, *duplicate, *reorder].iter().all(|share| *share <= 0.0)
}

/// The number of other seeds to try for a simplification that changes the whole run.
const SEEDS: u64 = 60;
/// The maximum number of perturb-and-restart rounds.
const MAX_ROUNDS: usize = 100;
/// The maximum number of candidates in a batch.
const MAX_BATCH: usize = 64;
/// The number of further simulations in which the shrunk case must violate the property.
const CONFIRMATIONS: usize = 3;

/// Shrinks `case`, which was drawn from the scenario `source`, for at most `time` on `jobs` threads. Returns `None` if
/// the case does not show the anomaly, or the result does not do so reliably.
pub fn shrink(
    source: &Scenario,
    case: &Case,
    anomaly: &Anomaly,
    make: &RunnerFactory<'_>,
    jobs: usize,
    time: Duration,
) -> Option<Shrunk> {
    let started = Instant::now();
    let workers = WorkerPool::new(case, anomaly, make, jobs.max(1));
    let run = workers.simulate(case);
    workers.violation(&run)?;
    let before = CaseSize::measure(case, &run);
    let mut shrinker = Shrinker {
        workers,
        deadline: started + time,
        best: case.clone(),
        source,
        failed: BTreeSet::new(),
        serializable: (case.bare_scenario(), true),
        rounds: 0,
        steps: 0,
    };
    // Some passes simulate the case before they look at the clock, and a run as written can take many seconds.
    if !shrinker.is_past_deadline() {
        shrinker.alternate(case, started, time);
    }
    let complete = !shrinker.is_past_deadline();
    shrinker.forget_hosts();
    let run = shrinker.workers.simulate(&shrinker.best);
    shrinker.forget_numbers(&run);
    let Shrinker { best, workers, .. } = shrinker;
    let violation = workers.violation(&run)?;
    // With a nondeterministic target, the violation above may have been luck.
    let repeats = |_| {
        let rerun = workers.simulate(&best);
        rerun.trace_hash == run.trace_hash || workers.violation(&rerun).is_some()
    };
    if !(0..CONFIRMATIONS).all(repeats) {
        return None;
    }
    let after = CaseSize::measure(&best, &run);
    Some(Shrunk {
        case: best,
        violation,
        run,
        before,
        after,
        tried: workers.tried(),
        complete,
        elapsed: started.elapsed(),
    })
}

struct Shrinker<'a> {
    workers: WorkerPool<'a>,
    deadline: Instant,
    best: Case,
    /// The scenario, before the hunt randomized its options.
    source: &'a Scenario,
    /// The fingerprints of candidates that didn't violate the property.
    failed: BTreeSet<u64>,
    /// Caches whether the last scenario, ignoring its seed, can be serialized.
    serializable: (Scenario, bool),
    /// Counters of restart rounds and perturbation steps. They seed the candidates, so that none repeats.
    rounds: u64,
    steps: u64,
}

fn fingerprint(case: &Case) -> u64 {
    let mut hasher = DefaultHasher::new();
    format!("{case:?}").hash(&mut hasher);
    hasher.finish()
}

impl Input for Case {
    fn scenario_mut(&mut self) -> &mut Scenario {
        &mut self.scenario
    }

    fn faults_mut(&mut self) -> &mut Vec<TimedFault> {
        &mut self.schedule
    }
}

impl Reducer for Shrinker<'_> {
    type Input = Case;

    const HAS_CHEAP_RUNS: bool = true;

    fn smallest(&self) -> Case {
        self.best.clone()
    }

    fn adopt(&mut self, candidates: &mut dyn Iterator<Item = Case>) -> Option<usize> {
        let mut candidates = candidates.enumerate();
        // Batches grow while nothing is found, which reduces the time that threads wait for each other.
        let mut size = self.workers.size();
        loop {
            let mut indexes = Vec::new();
            let mut batch = Vec::new();
            for (index, candidate) in candidates.by_ref() {
                if self.worth_trying(&candidate) {
                    indexes.push(index);
                    batch.push(candidate);
                    if batch.len() == size {
                        break;
                    }
                }
            }
            if batch.is_empty() || self.is_past_deadline() {
                return None;
            }
            if let Some(at) = self.workers.first(&batch) {
                self.best = batch.swap_remove(at);
                return Some(indexes[at]);
            }
            self.failed.extend(batch.iter().map(fingerprint));
            size = (size * 2).min(MAX_BATCH.max(self.workers.size()));
        }
    }
}

impl Shrinker<'_> {
    fn is_past_deadline(&self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Applies all strategies to `case`, for `time` since `started`.
    fn alternate(&mut self, case: &Case, started: Instant, time: Duration) {
        self.coarse_pass();
        self.remove_operations();
        if self.best.schedule.len() > perturb::SHORT_FAULTS {
            // With many incidental faults, finding a new small run is faster than shrinking this one.
            self.restart_search(case, restart::MAX_STALLED_ROUNDS, started + time / 4);
        }
        // Alternate the strategies until the case is short or the time is up.
        for _ in 0..MAX_ROUNDS {
            self.perturb(case);
            self.all_passes();
            if self.is_past_deadline() || self.size().is_short() {
                break;
            }
            self.restart_search(case, 2, started + time);
        }
        self.restart_search(case, restart::MAX_STALLED_ROUNDS, started + time);
    }

    fn size(&self) -> CaseSize {
        let run = self.workers.simulate(&self.best);
        let size = CaseSize::measure(&self.best, &run);
        self.workers.recycle(run);
        size
    }

    /// Whether the candidate is new, and can be written to a repro file.
    fn worth_trying(&mut self, candidate: &Case) -> bool {
        // Resetting an option may tighten an assumption, beyond which a correct target fails too.
        if candidate.exceeds_clock_bounds() && !self.best.exceeds_clock_bounds() {
            return false;
        }
        if *candidate == self.best || self.failed.contains(&fingerprint(candidate)) {
            return false;
        }
        let scenario = Scenario { seed: self.best.scenario.seed, ..candidate.bare_scenario() };
        if scenario != self.serializable.0 {
            let serializable = scenario.can_be_written();
            self.serializable = (scenario, serializable);
        }
        self.serializable.1
    }

    fn try_case(&mut self, candidate: Case) -> bool {
        self.adopt(&mut std::iter::once(candidate)).is_some()
    }

    fn attempt(&mut self, change: impl FnOnce(&mut Case)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.try_case(candidate)
    }

    /// Like `attempt`, but also tries other seeds. Returns true if `change` has no effect, because a new seed alone is
    /// no simplification.
    fn attempt_with_seeds(&mut self, change: impl Fn(&mut Case)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        if candidate == self.best {
            return true;
        }
        let own = candidate.seed().0;
        let seeds = std::iter::once(own).chain((1..=SEEDS).filter(|seed| *seed != own));
        self.adopt(&mut seeds.map(|seed| {
            let mut candidate = candidate.clone();
            candidate.scenario.seed = Some(seed);
            candidate
        }))
        .is_some()
    }

    /// Minimizes `all` by delta debugging. `with` builds the case for a subset.
    fn minimize<T: Clone>(&mut self, all: &[T], with: impl Fn(&[T]) -> Case) -> Vec<T> {
        ddmin::minimize(all.to_vec(), |cuts| self.adopt(&mut cuts.map(|cut| with(&cut.rest()))))
    }
}
