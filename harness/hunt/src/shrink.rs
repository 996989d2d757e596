//! Making a case smaller while it violates the same property.
//!
//! Delta debugging over faults, operations and the messages that are left to chance, and simple
//! steps over everything else, again and again until nothing helps any more or the time is over.
//! Decisions are functions of keys, so what is left out leaves the rest as it was, as far as the
//! run still is what it was. Messages keep their numbers by when they are sent ([`Numbering::Kept`]),
//! so that leaving out an early operation doesn't change how long later messages take. Where that
//! isn't enough, because with fewer nodes or without chance another election is won by somebody else, a
//! few other seeds are tried; and what stays long is looked for again in small runs ([`restart`]), and
//! shaken ([`perturb`]).
//!
//! Candidates are tried on several threads, a few at a time, and the first that will do in the
//! order in which they were thought of is taken: given enough time, the result is the same
//! whatever the number of threads.

mod ddmin;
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

use duress_core::history::{EventKind, Phase};
use duress_scenario::{Scenario, Target};
use duress_sim::{Chance, Network, Numbered, SimRun};

use crate::{Case, MakeSimulator, Property, Violation};
use ddmin::minimise;
use workers::Crew;

pub use dimensions::concrete;

/// A case that is as small as the time allowed.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The case.
    pub case: Case,
    /// What is wrong with its run.
    pub violation: Violation,
    /// Its run.
    pub run: SimRun,
    /// How large the case was at first.
    pub before: Size,
    /// How large it is now.
    pub after: Size,
    /// How many candidates were tried.
    pub tried: u64,
    /// Whether it ended because nothing helped any more, and not because time was over.
    pub complete: bool,
    /// How long it took.
    pub took: Duration,
}

/// How large a case is, dimension by dimension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Faults.
    pub faults: usize,
    /// Nodes.
    pub nodes: u16,
    /// Client hosts.
    pub clients: u16,
    /// Registers or locks; one for a set.
    pub keys: u32,
    /// Operations of the main phase.
    pub operations: usize,
    /// Messages whose travel is left to chance.
    pub chance: u64,
}

impl Size {
    /// What reading a finding costs.
    fn weight(&self) -> (bool, u64) {
        let parts = 4 * self.faults + self.operations + usize::from(self.nodes);
        (!self.is_short(), parts as u64 + self.chance.min(100) / 20)
    }

    /// The size of a case, of which this is the run.
    pub fn of(case: &Case, run: &SimRun) -> Size {
        let main = run.events.iter().skip_while(|event| !matches!(event.kind, EventKind::Phase { phase: Phase::Main }));
        let main = main.take_while(|event| !matches!(event.kind, EventKind::Phase { phase: Phase::Final }));
        let operations = main.filter(|event| match &event.kind {
            EventKind::Invoke(invocation) => !invocation.op.is_probe(),
            _ => false,
        });
        let most = run.stats.messages;
        Size {
            faults: case.schedule.len(),
            nodes: case.scenario.target.nodes(),
            clients: case.scenario.clients,
            keys: u32::try_from(case.scenario.workload.keys()).unwrap_or(u32::MAX),
            operations: operations.count(),
            chance: match &case.chance {
                _ if steady(&case.network) => 0,
                Chance::All => most,
                Chance::Only(links) if run.numbers.links().is_empty() => {
                    links.values().flatten().map(|range| (range.end() + 1).saturating_sub(*range.start())).sum()
                }
                only => {
                    let drawn = |(link, sent): &Numbered| {
                        sent.iter().filter(|(_, number)| randomness::is_drawn(only, link, *number)).count() as u64
                    };
                    run.numbers.links().iter().map(drawn).sum()
                }
            },
        }
    }
}

/// Whether a network leaves nothing to chance.
fn steady(network: &Network) -> bool {
    let Network { latency, spread: _, transport: _, loss, duplicate, reorder, reorder_by: _ } = network;
    latency.low == latency.high && [latency.spikes, *loss, *duplicate, *reorder].iter().all(|share| *share <= 0.0)
}

/// How many other seeds are tried for a case that is smaller in a way that changes everything.
const SEEDS: u64 = 60;
/// So often a finding that stays long is shaken and looked for again.
const TURNS: usize = 100;
/// So many candidates at most are tried together.
const BATCH: usize = 64;
/// The number of further simulations in which the shrunk case must violate the property.
const CONFIRMATIONS: usize = 3;

/// Makes a case, which was drawn from the scenario `hunted`, smaller for at most `time`, on so many
/// threads. Returns `None` if the case does not violate the property, or the result does not do so reliably.
pub fn shrink(
    hunted: &Scenario,
    case: &Case,
    property: &Property,
    make: &MakeSimulator<'_>,
    jobs: usize,
    time: Duration,
) -> Option<Shrunk> {
    let began = Instant::now();
    let crew = Crew::new(case, property, make, jobs.max(1));
    let run = crew.simulate(case);
    crew.violation(&run)?;
    let before = Size::of(case, &run);
    let mut shrinker = Shrinker {
        crew,
        deadline: began + time,
        best: case.clone(),
        hunted: hunted.target.clone(),
        failed: BTreeSet::new(),
        possible: (case.bare_scenario(), true),
        rounds: 0,
        steps: 0,
    };
    shrinker.rough_pass();
    shrinker.operations();
    if shrinker.best.schedule.len() > perturb::FAULTS {
        // Where many faults only happen to be needed, a small run is found sooner than this one is made small.
        shrinker.look_again(case, restart::IN_VAIN, began + time / 4);
    }
    // What is long gets all the time there is, by turns.
    for _ in 0..TURNS {
        shrinker.shake(case);
        shrinker.all_passes();
        if shrinker.over() || shrinker.size().is_short() {
            break;
        }
        shrinker.look_again(case, 2, began + time);
    }
    shrinker.look_again(case, restart::IN_VAIN, began + time);
    let complete = !shrinker.over();
    shrinker.forget_hosts();
    let run = shrinker.crew.simulate(&shrinker.best);
    shrinker.forget_numbers(&run);
    let Shrinker { best, crew, .. } = shrinker;
    let violation = crew.violation(&run)?;
    // With a nondeterministic target, the violation above may have been luck.
    let repeats = |_| {
        let rerun = crew.simulate(&best);
        rerun.trace_hash == run.trace_hash || crew.violation(&rerun).is_some()
    };
    if !(0..CONFIRMATIONS).all(repeats) {
        return None;
    }
    let after = Size::of(&best, &run);
    Some(Shrunk { case: best, violation, run, before, after, tried: crew.tried(), complete, took: began.elapsed() })
}

struct Shrinker<'a> {
    crew: Crew<'a>,
    deadline: Instant,
    best: Case,
    /// The target as it was to be hunted.
    hunted: Target,
    /// The fingerprints of candidates that didn't violate the property.
    failed: BTreeSet<u64>,
    /// A scenario, and whether a file can say it. Seeds don't matter for that.
    possible: (Scenario, bool),
    /// How often it has looked again, and how many steps of shaking it has taken: none is like an earlier one.
    rounds: u64,
    steps: u64,
}

fn fingerprint(case: &Case) -> u64 {
    let mut hasher = DefaultHasher::new();
    format!("{case:?}").hash(&mut hasher);
    hasher.finish()
}

impl Shrinker<'_> {
    fn over(&self) -> bool {
        Instant::now() >= self.deadline
    }

    fn size(&self) -> Size {
        let run = self.crew.simulate(&self.best);
        let size = Size::of(&self.best, &run);
        self.crew.recycle(run);
        size
    }

    /// Whether a candidate is worth trying: another case, which can be written down.
    fn worth_trying(&mut self, candidate: &Case) -> bool {
        if *candidate == self.best || self.failed.contains(&fingerprint(candidate)) {
            return false;
        }
        let scenario = Scenario { seed: self.best.scenario.seed, ..candidate.bare_scenario() };
        if scenario != self.possible.0 {
            let possible = scenario.can_be_written();
            self.possible = (scenario, possible);
        }
        self.possible.1
    }

    /// Takes the first of these candidates that violates the property; its place.
    fn take_first(&mut self, candidates: &mut dyn Iterator<Item = Case>) -> Option<usize> {
        let mut candidates = candidates.enumerate();
        // More at a time the longer nothing is found: threads that wait for each other try less.
        let mut size = self.crew.size();
        loop {
            let (mut places, mut batch) = (Vec::new(), Vec::new());
            for (place, candidate) in candidates.by_ref() {
                if self.worth_trying(&candidate) {
                    places.push(place);
                    batch.push(candidate);
                    if batch.len() == size {
                        break;
                    }
                }
            }
            if batch.is_empty() || self.over() {
                return None;
            }
            if let Some(at) = self.crew.first(&batch) {
                self.best = batch.swap_remove(at);
                return Some(places[at]);
            }
            self.failed.extend(batch.iter().map(fingerprint));
            size = (size * 2).min(BATCH.max(self.crew.size()));
        }
    }

    fn try_case(&mut self, candidate: Case) -> bool {
        self.take_first(&mut std::iter::once(candidate)).is_some()
    }

    fn attempt(&mut self, change: impl FnOnce(&mut Case)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        self.try_case(candidate)
    }

    /// The same with this seed, or else with one of a few others. Also true if there is nothing to
    /// change: another seed alone makes nothing smaller.
    fn attempt_with_seeds(&mut self, change: impl Fn(&mut Case)) -> bool {
        let mut candidate = self.best.clone();
        change(&mut candidate);
        if candidate == self.best {
            return true;
        }
        let own = candidate.seed().0;
        let seeds = std::iter::once(own).chain((1..=SEEDS).filter(|seed| *seed != own));
        self.take_first(&mut seeds.map(|seed| {
            let mut candidate = candidate.clone();
            candidate.scenario.seed = Some(seed);
            candidate
        }))
        .is_some()
    }

    /// Leaves out of `all` what it can; `with` is the case that has only some of it.
    fn minimise<T: Clone>(&mut self, all: &[T], with: impl Fn(&[T]) -> Case) -> Vec<T> {
        minimise(all, |parts| self.take_first(&mut parts.map(|part| with(&part))))
    }
}
