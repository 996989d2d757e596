//! The complete input of one simulated run. Hunts draw cases, and the shrinker simplifies them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::{Completion, Function, Host, Op, Outcome, Value};
use duress_core::seed::Seed;
use duress_fault::{ClockChange, Fault, Grudge, HostFault};
use duress_machine_sim::{
    Clocks, Disk, Latency, Network, Numbering, RandomizedMessages, RunConfig, SimPlan, TimedFault,
};
use duress_scenario::{Faults, Scenario};
use duress_workload_api::{FinalOp, Generator, Next, Slot};
use smol_str::SmolStr;

use crate::wall_clocks::{WallClocks, tolerated_offset};

/// The input of a simulated run. Equal cases produce equal runs.
#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    /// The target, workload, client hosts, limits and seed. `schedule` replaces the scenario's faults.
    pub scenario: Scenario,
    /// The faults to inject. A fault's number is the key of its random decisions.
    pub schedule: Vec<TimedFault>,
    /// Which of the workload's operations are carried out.
    pub operations: Selection,
    /// The network model.
    pub network: Network,
    /// The messages whose latency and loss are randomized.
    pub chance: RandomizedMessages,
    /// The numbering of messages. A message's number is the key of its random decisions.
    pub numbering: Numbering,
    /// The disk model.
    pub disk: Disk,
    /// The bounds on clock offset and drift.
    pub clocks: Clocks,
    /// A further error of the nodes' wall clocks.
    pub wall_clocks: Option<WallClocks>,
    /// How long a node's process takes to start.
    pub startup: Latency,
    /// A further delay of each fence request.
    pub fence_delay: Option<Latency>,
    /// The run is cut short after this many events.
    pub max_events: u64,
    /// Whether the bytes that nodes send each other are counted.
    pub counts_bytes: bool,
}

impl Case {
    /// The unmodified scenario, with the default network, disks and clocks.
    pub fn from_scenario(scenario: &Scenario) -> Case {
        let seed = Seed(scenario.seed.unwrap_or_default());
        let defaults = SimPlan::new(1, 1, scenario.duration, seed);
        let schedule = scenario.schedule(seed);
        Case {
            schedule: schedule.faults().to_vec(),
            scenario: Scenario { seed: Some(seed.0), ..scenario.clone() },
            operations: Selection::default(),
            network: defaults.network,
            chance: RandomizedMessages::All,
            numbering: Numbering::Counted,
            disk: defaults.disk,
            clocks: synchronized(defaults.clocks, scenario),
            wall_clocks: None,
            startup: defaults.startup,
            fence_delay: defaults.fence_delay,
            max_events: defaults.max_events,
            counts_bytes: false,
        }
    }

    /// The case of `duress run --backend sim`.
    pub fn as_run(scenario: &Scenario) -> Case {
        Case { counts_bytes: true, ..Case::from_scenario(scenario) }
    }

    /// The run's seed.
    pub fn seed(&self) -> Seed {
        Seed(self.scenario.seed.unwrap_or_default())
    }

    /// The simulator's plan. `call_timeout` is the client's timeout for one operation, including retries.
    pub fn plan(&self, call_timeout: Duration) -> SimPlan {
        let scenario = &self.scenario;
        let longest_fault = self.schedule.iter().map(|timed| timed.duration).max().unwrap_or_default();
        SimPlan {
            config: RunConfig {
                scenario: scenario.name.as_str().into(),
                nodes: scenario.node_names(),
                absent: scenario.target.administration().absent.clone(),
                serving_nodes: scenario.target.facts().serving_nodes().into(),
                clients: scenario.client_names(),
                concurrency: scenario.slots(),
                time: scenario.duration,
                min_time: self.last_fault_start(),
                schedule: self.schedule.clone(),
                has_rollout: scenario.target.administration().has_previous_release,
                seed: self.seed(),
                recovery: scenario.limits.recovery,
                heal_first: scenario.heal_first(),
                operation_timeout: call_timeout + longest_fault + Duration::from_secs(5),
                probe: scenario.target.facts().probe,
                fencing: scenario.workload.fencing(),
                max_operations: scenario.limits.history_events / 2,
            },
            max_events: self.max_events,
            network: self.network,
            randomized: self.chance.clone(),
            numbering: self.numbering.clone(),
            disk: self.disk,
            clocks: self.clocks,
            startup: self.startup,
            fence_delay: self.fence_delay,
            settle: scenario.target.facts().settle,
            count_bytes: self.counts_bytes,
        }
    }

    /// Whether the wall clocks or a rate fault exceed the bounds that the target declares.
    pub(crate) fn exceeds_clock_bounds(&self) -> bool {
        let target = &self.scenario.target;
        let is_too_fast = |timed: &TimedFault| match timed.fault {
            Fault::Hosts { effect: HostFault::Clock { change: ClockChange::Rate(ppm), .. }, .. } => {
                target.facts().clock_drift_ppm.is_some_and(|drift| ppm.unsigned_abs() > drift)
            }
            _ => false,
        };
        let offset = self.wall_clocks.map(|wall| (wall.offset + self.clocks.offset) * 2);
        offset > tolerated_offset(target) || self.schedule.iter().any(is_too_fast)
    }

    /// Whether the main phase waits for faults after the workload has finished. A limit on operations ends it instead.
    pub(crate) fn awaits_faults(&self) -> bool {
        self.scenario.workload.ops().is_none() && self.operations.is_all()
    }

    /// When the last timed fault starts, if the main phase waits for it. Otherwise zero.
    fn last_fault_start(&self) -> Duration {
        if !self.awaits_faults() {
            return Duration::ZERO;
        }
        let starts = self.schedule.iter().filter(|timed| timed.when.is_none()).map(|timed| timed.at);
        starts.filter(|at| *at < self.scenario.duration).max().unwrap_or_default()
    }

    /// The scenario as a repro file stores it. The faults are stored separately, as the schedule.
    pub(crate) fn bare_scenario(&self) -> Scenario {
        Scenario { faults: Faults::None, ..self.scenario.clone() }
    }
}

/// Lowers the natural drift of a long run, for a target that assumes synchronized clocks. They would otherwise drift
/// apart without bound, which is a fault that the scenario has not asked for.
fn synchronized(clocks: Clocks, scenario: &Scenario) -> Clocks {
    /// The default clocks stay within the bundled service's default tolerance for this long.
    const MAX_DRIFT_TIME: Duration = Duration::from_secs(70);
    if scenario.duration <= MAX_DRIFT_TIME || tolerated_offset(&scenario.target).is_none() {
        return clocks;
    }
    let drift_ppm = f64::from(clocks.drift_ppm) * MAX_DRIFT_TIME.div_duration_f64(scenario.duration);
    Clocks { drift_ppm: drift_ppm as u32, ..clocks }
}

/// A new duration for a fault, of at least 1 ms. A fault without a duration keeps none, because a duration would make a
/// permanent removal temporary.
pub(crate) fn new_duration(timed: &TimedFault, duration: Duration) -> Duration {
    if timed.duration.is_zero() && timed.fault.kind().is_admin() {
        Duration::ZERO
    } else {
        duration.max(Duration::from_millis(1))
    }
}

/// A grudge of explicit links, which is bidirectional if every link has its reverse.
pub(crate) fn grudge_of(directed: &[(Host, Host)]) -> Grudge {
    let opposite = |(from, to): &(_, _)| directed.iter().any(|(a, b)| (a, b) == (to, from));
    if !directed.iter().all(opposite) {
        return Grudge::Links { links: directed.to_vec(), one_way: true };
    }
    let pairs = directed.iter().filter(|(from, to)| from < to);
    Grudge::Links { links: pairs.cloned().collect(), one_way: false }
}

/// A subset of a workload's operations, defined by exclusions. The remaining operations keep their keys and values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The maximum number of operations, by slot.
    pub limits: BTreeMap<usize, u64>,
    /// Skipped operations, as (slot, zero-based index within the slot).
    pub skipped: BTreeSet<(usize, u64)>,
    /// Skipped operations that still occupy their slot, so that later operations keep their start times.
    pub gaps: BTreeMap<(usize, u64), Gap>,
    /// Keys whose operations are all skipped.
    pub excluded_keys: BTreeSet<SmolStr>,
}

/// The idle period that replaces a skipped operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The end of the period, measured from the start of the main phase.
    pub until: Duration,
    /// Whether the generator continues as if the operation had succeeded, so that a lock holder keeps its lock.
    pub ok: bool,
}

/// An operation that was carried out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutedOp {
    /// The slot, and the operation's index within it.
    pub id: (usize, u64),
    /// The operation's function.
    pub f: Function,
    /// The gap that would replace the operation if it were skipped.
    pub gap: Gap,
}

impl Selection {
    /// Whether nothing is left out.
    pub fn is_all(&self) -> bool {
        self.limits.is_empty() && self.skipped.is_empty() && self.excluded_keys.is_empty()
    }

    fn limit(&self, slot: usize) -> u64 {
        self.limits.get(&slot).copied().unwrap_or(u64::MAX)
    }
}

/// A generator that is filtered by a [`Selection`].
pub struct FilteredGenerator<'a> {
    inner: Box<dyn Generator>,
    selection: &'a Selection,
    /// For each slot, how many operations the inner generator has given.
    generated: Vec<u64>,
    /// For each slot, the skipped operation whose gap is in progress.
    idle: Vec<Option<(Op, Gap)>>,
    /// An optional log of the executed operations.
    executed: Option<&'a mut Vec<ExecutedOp>>,
}

impl<'a> FilteredGenerator<'a> {
    /// Filters `inner`, which has `slots` slots.
    pub fn new(inner: Box<dyn Generator>, selection: &'a Selection, slots: usize) -> FilteredGenerator<'a> {
        FilteredGenerator { inner, selection, generated: vec![0; slots], idle: vec![None; slots], executed: None }
    }

    /// Logs each executed operation to `executed`.
    pub fn with_log(self, executed: &'a mut Vec<ExecutedOp>) -> FilteredGenerator<'a> {
        FilteredGenerator { executed: Some(executed), ..self }
    }
}

impl Generator for FilteredGenerator<'_> {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let Some(generated) = self.generated.get_mut(slot.index) else { return Next::Done };
        loop {
            if let Some((op, gap)) = self.idle[slot.index].take_if(|(_, gap)| gap.until <= now) {
                let completion = Completion {
                    process: slot.process,
                    outcome: if gap.ok { Outcome::Ok } else { Outcome::Fail },
                    op,
                    result: Value::Nil,
                    error: (!gap.ok).then(|| "skipped".into()),
                    node: None,
                    term: None,
                };
                self.inner.completed(slot, &completion, now);
            }
            if let Some((_, gap)) = &self.idle[slot.index] {
                return Next::Wait(gap.until);
            }
            if *generated >= self.selection.limit(slot.index) {
                return Next::Done;
            }
            let op = match self.inner.next(slot, now) {
                Next::Op(op) => op,
                other => return other,
            };
            let number = *generated;
            *generated += 1;
            let no_gap = Gap { until: now, ok: false };
            let is_excluded = |key| self.selection.excluded_keys.contains(key);
            if !self.selection.skipped.contains(&(slot.index, number)) && !op.key_text().is_some_and(is_excluded) {
                if let Some(executed) = &mut self.executed {
                    // Log at invocation, because the operation never completes if a node panics.
                    executed.push(ExecutedOp { id: (slot.index, number), f: op.f.clone(), gap: no_gap });
                }
                return Next::Op(op);
            }
            // Without a gap, a skipped operation fails immediately.
            let gap = self.selection.gaps.get(&(slot.index, number)).copied();
            self.idle[slot.index] = Some((op, gap.unwrap_or(no_gap)));
        }
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        if let Some(executed) =
            self.executed.as_mut().and_then(|all| all.iter_mut().rfind(|executed| executed.id.0 == slot.index))
        {
            executed.gap = Gap { until: now, ok: completion.outcome == Outcome::Ok };
        }
        self.inner.completed(slot, completion, now);
    }

    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        // The self-test cannot be shrunk, so its operations are not logged.
        self.executed = None;
        self.inner.next_for_self_test(slot, now)
    }

    fn route(&self, slot: Slot) -> Option<(usize, usize)> {
        self.inner.route(slot)
    }

    fn finale(&self) -> Vec<FinalOp> {
        self.inner.finale()
    }
}
