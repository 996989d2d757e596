//! The runs of a hunt that look for races between threads.
//!
//! Such a run has no other faults. Its clients use one key at the scenario's full rate, and a few [instructions](Candidates)
//! at a time preempt the threads that reach them. A single test has the same few for all of its time.

use std::time::Duration;

use duress_core::plugin::Value;
use duress_core::seed::Seed;
use duress_fault::{Fault, HostFault, Kind, Preemption, Selector, Share, TimedFault};
use duress_hunt::Purpose;
use duress_hunt::guided::Recipe;
use duress_program_sim_api::{SharedInstruction, SimulationRecord};
use duress_scenario::{Faults, Scenario, Target};

use super::candidates::Candidates;
use super::economy;
use super::pin::whole_millis;

/// The highest number of operations per second. Holds of a few milliseconds then overlap other requests anyway.
const MAX_RATE: f64 = 500.0;
/// The operations of a run, which then cost several times as much as the start of a small server.
const OPERATIONS: f64 = 1_000.0;
/// The operations during one fault. A wide race needs a few, and a narrow one gets further faults.
const OPERATIONS_PER_FAULT: f64 = 25.0;
/// The faults that are active at once. With more than there are clients, the other requests hardly advance during a hold.
const FAULTS_AT_ONCE: usize = 4;
/// The limit on the faults of a run that its steps make long.
const MAX_FAULTS: usize = 400;
/// The range of a fault's longest hold, in mean intervals between operations.
const HOLD_INTERVALS: (f64, f64) = (1.5, 8.0);
/// The bounds of that hold. CPython hands over its lock only after 5 ms, and usual heartbeats are 50 ms apart or more.
const MIN_HOLD: Duration = Duration::from_millis(8);
const MAX_HOLD: Duration = Duration::from_millis(20);
/// The limit on the faults of a single test, and the range of their longest holds. A hold must outlast Go's shortest sleep
/// to let another goroutine run. The longest are those of a busy CI runner.
const MAX_TEST_FAULTS: usize = 16;
const TEST_HOLDS: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(50));
/// Every so many runs of a single test get a profile, which adds between a third and all of a run's cost. One execution
/// takes only one side of each branch, unlike the many requests to a server.
const TEST_PROFILE_INTERVAL: u32 = 4;
/// The share of the runs of a single test that keep the faults with which their first instruction was reached.
const KEPT_FAULTS_SHARE: f64 = 0.5;
/// The share of the faults that leave out some executions. The others hold all threads that run the same code alike.
const PARTIAL_SHARE: f64 = 0.4;
/// The CPUs of each host, unless the scenario sets them. Go and thread pools need a spare one for each held thread.
const CPUS: u64 = 4;
/// The time for races after which a hunt in a cluster lowers their share. The races in small servers show within it.
const EARLY_TIME: Duration = Duration::from_secs(10);

/// Whether a hunt has such runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Races {
    Never,
    /// It has them beside its random faults, once a run has shown threads.
    IfThreaded,
    /// They are a purpose of the hunt, which therefore is guided.
    Requested,
}

impl Races {
    /// The choice for a simulated hunt without `--also`. The tests of a Compose project send one request at a time.
    pub(super) fn default_for(scenario: &Scenario, is_guided: bool) -> Races {
        match scenario.faults {
            Faults::None if scenario.workload.runs_single_test() => Races::Requested,
            Faults::Planned(_) if is_guided && !scenario.workload.runs_project_tests() => Races::IfThreaded,
            _ => Races::Never,
        }
    }
}

/// Whether these are the faults of such a run.
pub(super) fn only_preempts(faults: &[TimedFault]) -> bool {
    !faults.is_empty() && faults.iter().all(|timed| timed.fault.kind() == Kind::Preempt)
}

/// Whether a scenario is that of such a run.
pub(super) fn is_race_run(scenario: &Scenario) -> bool {
    matches!(&scenario.faults, Faults::Scripted(faults) if only_preempts(faults))
}

/// The scenario with simultaneous requests on one key, and with several CPUs.
pub(super) fn contended(scenario: &Scenario, seed: Seed) -> Scenario {
    let mut scenario = economy::without_service_limits(scenario);
    if economy::is_separable(&scenario) {
        let parts = scenario.workload.parts();
        scenario.workload = seed.derive("workload").decide(&[0]).pick(&parts).cloned().unwrap_or(scenario.workload);
    }
    let rate = rate(&scenario);
    let workload = &mut scenario.workload;
    if !workload.has_own_pace() && scenario.steps.is_empty() {
        for (name, _) in workload.object_counts() {
            workload.set_clamped(name, 1);
        }
        workload.set_rate(Some(rate));
    }
    if let Some(target) = with_cpus(&scenario.target) {
        scenario.target = target;
    }
    scenario
}

fn with_cpus(target: &Target) -> Option<Target> {
    let mut options = target.options().clone();
    if !options.has("cpus") || options.maybe_integer("cpus").is_some() {
        return None;
    }
    options.set("cpus", Value::Integer(CPUS)).ok()?;
    Target::new(target.plugin, options).ok()
}

fn rate(scenario: &Scenario) -> f64 {
    scenario.workload.rate().map_or(MAX_RATE, |rate| rate.min(MAX_RATE))
}

/// The cost of the runs of a search.
#[derive(Clone, Copy, Default)]
struct Cost {
    runs: u32,
    time: Duration,
}

/// The state of a hunt's search for races.
#[derive(Default)]
pub(super) struct RaceSearch {
    candidates: Candidates,
    /// Whether a run has had threads.
    has_threads: bool,
    /// The number of runs for races that have started, and of the profiles that have been added.
    started: u32,
    profiles: u32,
    own: Cost,
    others: Cost,
}

impl RaceSearch {
    pub(super) fn has_started(&self) -> bool {
        self.started > 0
    }

    /// Whether the runs for races have had enough time for the races that are easy to find.
    pub(super) fn is_late(&self) -> bool {
        self.own.time > EARLY_TIME
    }

    /// Notes the start of a run for races, and returns whether it gets a profile. Later profiles see the code that only a
    /// preemption leads to, and other samples of a large program.
    pub(super) fn start_run(&mut self, scenario: &Scenario, purpose: Purpose) -> bool {
        if purpose != Purpose::Search {
            return self.profiles == 0;
        }
        self.started += 1;
        self.started.is_power_of_two()
            || (scenario.workload.runs_single_test() && self.started.is_multiple_of(TEST_PROFILE_INTERVAL))
    }

    /// Takes the threads and the profile from the record of any run.
    pub(super) fn add_record(&mut self, scenario: &Scenario, record: &mut SimulationRecord) {
        self.has_threads |= record.has_threads;
        if let Some(instructions) = record.shared_instructions.take() {
            self.profiles += 1;
            let faults = match &scenario.faults {
                Faults::Scripted(faults) if scenario.workload.runs_single_test() => faults.as_slice(),
                _ => &[],
            };
            self.candidates.add(instructions, faults);
        }
    }

    pub(super) fn add_time(&mut self, seeks_races: bool, time: Duration) {
        let cost = if seeks_races { &mut self.own } else { &mut self.others };
        cost.time += time;
    }

    /// Whether the program may have races: it has threads, and no profile has shown that only one of them works.
    pub(super) fn is_promising(&self) -> bool {
        self.has_threads && (self.profiles == 0 || !self.candidates.is_empty())
    }

    /// Decides whether the next new run looks for races. Those get at most every other run, and `share` of the time. A
    /// search that is not `timed` must not depend on the machine's speed, so it has that share of the runs.
    pub(super) fn takes_turn(&mut self, share: f64, is_timed: bool) -> bool {
        let own = self.own;
        let others = self.others;
        let is_due = if is_timed {
            own.runs <= others.runs && own.time <= (own.time + others.time).mul_f64(share)
        } else {
            f64::from(own.runs) <= share * f64::from(own.runs + others.runs)
        };
        let is_taken = is_due && share > 0.0 && self.is_promising();
        let cost = if is_taken { &mut self.own } else { &mut self.others };
        cost.runs += 1;
        is_taken
    }

    /// The case of a seed.
    pub(super) fn draw(&mut self, scenario: &Scenario, seed: u64) -> Recipe {
        let choices = Seed(seed).derive("races");
        let (time, mut faults) = if scenario.workload.runs_single_test() {
            (scenario.duration, self.faults_of_test(scenario.duration, choices))
        } else {
            self.faults_under_load(scenario, choices)
        };
        // Until the first profile, only the lock function is known.
        if faults.is_empty() {
            faults.push(TimedFault::new(1, Duration::ZERO, time, on_all_nodes(Preemption::default())));
        }
        Recipe::new(seed, time, faults)
    }

    fn faults_of_test(&mut self, time: Duration, choices: Seed) -> Vec<TimedFault> {
        // A hold at another instruction may undo the order that a race needs, so most stay without one.
        let max_count = (self.candidates.own_count() / 4).clamp(2, MAX_TEST_FAULTS);
        let count = choices.derive("count").decide(&[0]).log_uniform(1.0, max_count as f64 + 1.0) as u64;
        let mut faults = Vec::new();
        for number in 1..=count {
            let hold = choices.decide(&[number]).log_uniform(TEST_HOLDS.0.as_secs_f64(), TEST_HOLDS.1.as_secs_f64());
            let hold = whole_millis(Duration::from_secs_f64(hold));
            let choices = choices_of_fault(choices, number);
            let Some(candidate) = self.candidates.choose(choices) else { break };
            faults.push(TimedFault::new(number, Duration::ZERO, time, fault_at(&candidate.instruction, choices, hold)));
            let keeps_faults = number == 1 && choices.derive("kept").decide(&[0]).chance(KEPT_FAULTS_SHARE);
            if keeps_faults && !candidate.reached_with.is_empty() {
                for (kept, number) in candidate.reached_with.iter().take(MAX_TEST_FAULTS).zip(2..) {
                    faults.push(TimedFault::new(number, Duration::ZERO, time, kept.fault.clone()));
                }
                break;
            }
        }
        faults
    }

    /// The length of a run, and its faults.
    fn faults_under_load(&mut self, scenario: &Scenario, choices: Seed) -> (Duration, Vec<TimedFault>) {
        let interval = Duration::from_secs_f64(1.0 / rate(scenario));
        let time = whole_millis(interval.mul_f64(OPERATIONS)).max(economy::min_length(scenario)).min(scenario.duration);
        let shortest = time / (MAX_FAULTS / FAULTS_AT_ONCE) as u32;
        let duration = whole_millis(interval.mul_f64(OPERATIONS_PER_FAULT).max(shortest)).min(time);
        let slots = time.div_duration_f64(duration) as usize;
        let mut faults = Vec::new();
        for (index, number) in (0..slots * FAULTS_AT_ONCE).zip(1..) {
            let intervals = choices.decide(&[number]).log_uniform(HOLD_INTERVALS.0, HOLD_INTERVALS.1);
            let hold = whole_millis(interval.mul_f64(intervals)).clamp(MIN_HOLD, MAX_HOLD);
            let choices = choices_of_fault(choices, number);
            let Some(candidate) = self.candidates.choose(choices) else { break };
            let fault = fault_at(&candidate.instruction, choices, hold);
            faults.push(TimedFault::new(number, duration * (index / FAULTS_AT_ONCE) as u32, duration, fault));
        }
        (time, faults)
    }
}

fn choices_of_fault(choices: Seed, number: u64) -> Seed {
    Seed(choices.derive("fault").decide(&[number]).bits())
}

/// Preempts at most about once between two system calls.
fn fault_at(instruction: &SharedInstruction, choices: Seed, hold: Duration) -> Fault {
    let rarity = if choices.derive("partial").decide(&[0]).chance(PARTIAL_SHARE) { 3 } else { 1 };
    let share = Share::ppm(Share::ALL.parts() / (rarity * instruction.repetitions.max(1)));
    let preemption = Preemption::at(&instruction.code, hold).or_within(instruction.function.as_deref());
    on_all_nodes(preemption.with_share(share))
}

fn on_all_nodes(preemption: Preemption) -> Fault {
    Fault::Hosts { selector: Selector::All, effect: HostFault::Preempt(preemption) }
}

/// The preemption of a fault, if it has one.
pub(super) fn preemption_mut(timed: &mut TimedFault) -> Option<&mut Preemption> {
    match &mut timed.fault {
        Fault::Hosts { effect: HostFault::Preempt(preemption), .. } => Some(preemption),
        _ => None,
    }
}
