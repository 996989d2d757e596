//! Derives diverse cases from a scenario.
//!
//! This is swarm testing (A. Groce et al., ISSTA 2012): each run omits some features and randomizes the intensity of
//! the rest, because runs that enable everything rarely reach corner cases. Most runs have 60 to 300 operations in a
//! few seconds, and some are [long](long_run).
//!
//! The scenario bounds the cases. Target options that are at their defaults may be randomized within the declared range
//! ([`Opt::hunted`](duress_core::plugin::Opt::hunted)), for which the target's guarantees hold. The numbers of clients,
//! keys and client hosts never exceed the scenario's. Only its fault kinds are used, plus the [`implied`] ones.
//! Scripted faults are all kept, but usually compressed in time. A synchronous target's default script is replaced
//! by random [tolerated] faults.

mod long_run;
mod tolerated;

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::plugin::{Opt, Shrink, Value};
use duress_core::seed::{Decision, Seed};
use duress_fault::{
    AdminFault, ClockChange, Clocks, DataFault, DiskFault, Effect, Fault, HostFault, Kind, Leeway, LinkFault, Nanos,
    Plan, Selector, Share, Sides, TimedFault, Trigger,
};
use duress_machine_sim::{Crash, Latency, Transport};
use duress_scenario::{Faults, Heal, Load, Scenario, StepAction, Target};

use crate::Case;
use crate::case::new_duration;
use crate::wall_clocks::{WallClocks, tolerated_offset};

/// Fault kinds that a hunt injects in addition to the scenario's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtraFaults {
    pub kinds: Vec<Kind>,
    /// Whether the user requested them. Otherwise clock faults stay within the target's assumptions.
    pub requested: bool,
}

impl ExtraFaults {
    /// The clock faults that may exceed the target's assumptions.
    pub fn excessive_clock_faults(&self) -> Vec<Kind> {
        self.kinds.iter().copied().filter(|kind| self.requested && is_clock_fault(*kind)).collect()
    }
}

fn is_clock_fault(kind: Kind) -> bool {
    matches!(kind, Kind::ClockJump | Kind::ClockRate | Kind::ClockStrobe | Kind::ClockFreeze | Kind::Suspend)
}

/// The extra fault kinds that the scenario's faults imply, which are the default. Clock faults are excluded, because
/// some configurations guarantee nothing under them. The exception is a target with leases: it gets its declared drift,
/// unless the scenario already has clock faults. The default plan also implies the faults that the target tolerates.
pub fn implied(scenario: &Scenario) -> ExtraFaults {
    let mut kinds = implied_by_faults(&scenario.faults);
    if scenario.faults != Faults::None && lease_drift(&scenario.target).is_some() && !skews_clocks(scenario) {
        kinds.push(Kind::ClockRate);
    }
    if matches!(scenario.faults, Faults::Planned(_)) && scenario.has_default_faults() {
        kinds.extend(scenario.target.tolerated_faults().into_iter().map(|(kind, _)| kind));
    }
    ExtraFaults { kinds, requested: false }
}

/// Whether the scenario has clock faults of its own. A hunt keeps their parameters, whatever the target assumes.
pub fn skews_clocks(scenario: &Scenario) -> bool {
    scenario.fault_kinds().into_iter().any(is_clock_fault)
}

fn implied_by_faults(faults: &Faults) -> Vec<Kind> {
    match faults {
        // Extra faults may overlap planned ones, so they must not take a node down.
        Faults::Planned(plan) if plan.keep_majority => vec![Kind::Slow],
        Faults::Planned(plan) if plan.kinds.contains(&Kind::Kill) => vec![Kind::PowerLoss, Kind::SlowDisk, Kind::Slow],
        Faults::Planned(plan) if !plan.kinds.is_empty() => vec![Kind::Slow],
        _ => Vec::new(),
    }
}

/// The first element of each decision's key.
mod topic {
    pub(super) const SIZE: u64 = 1;
    pub(super) const PACE: u64 = 2;
    pub(super) const KINDS: u64 = 3;
    pub(super) const GRUDGES: u64 = 4;
    pub(super) const CRASHES: u64 = 5;
    pub(super) const PAUSES: u64 = 6;
    pub(super) const FAULTS: u64 = 7;
    pub(super) const EXTRAS: u64 = 8;
    pub(super) const NETWORK: u64 = 9;
    pub(super) const DISK: u64 = 10;
    pub(super) const SCRIPT: u64 = 11;
    pub(super) const HEAL: u64 = 12;
    pub(super) const SELECTORS: u64 = 13;
    pub(super) const TARGET: u64 = 14;
    pub(super) const LEASE_ATTACK: u64 = 15;
    pub(super) const ADMIN_SELECTORS: u64 = 16;
    pub(super) const EXTREMES: u64 = 17;
    pub(super) const WALL_CLOCKS: u64 = 18;
    pub(super) const LONG_RUN: u64 = 19;
    pub(super) const TOLERATED: u64 = 20;
}

/// The event limit of a run, about 50 times the typical number.
const MAX_EVENTS: u64 = 2_000_000;
/// Extra faults are numbered from here, so that they never share decisions with the others.
pub(crate) const EXTRA_NUMBERS: u64 = 1_000;
/// The number of the [`lease_attack`].
const LEASE_ATTACK_NUMBER: u64 = 2_000;

/// The maximum number of client processes, unless there are more client hosts.
pub(crate) const MAX_PROCESSES: u16 = 16;

/// A script up to this length often keeps its timing, because millisecond offsets are probably deliberate.
const SHORT_SCRIPT: Duration = ms(4_000);

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Truncates to microseconds, the resolution of scenario files.
fn round(duration: Duration) -> Duration {
    Duration::from_micros(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

struct Draw {
    seed: Seed,
}

impl Draw {
    fn decide(&self, topic: u64, key: u64) -> Decision {
        self.seed.decide(&[topic, key])
    }

    /// A value in `min..=max`, which is `max` at least half of the time.
    fn biased_to_max(&self, topic: u64, key: u64, min: u64, max: u64) -> u64 {
        if max <= min || self.decide(topic, key).chance(0.5) {
            return max;
        }
        min + self.decide(topic, key + 1_000).below(max - min + 1)
    }

    /// A log-uniform duration.
    fn log_uniform(&self, topic: u64, key: u64, low: Duration, high: Duration) -> Duration {
        let ratio = high.as_secs_f64() / low.as_secs_f64().max(1e-9);
        round(low.mul_f64(self.decide(topic, key).log_uniform(1.0, ratio)))
    }

    /// Keeps each item with probability one half, and at least one item if there is any.
    fn subset<T: Clone>(&self, topic: u64, items: &[T]) -> Vec<T> {
        let kept: Vec<T> = (0u64..)
            .zip(items)
            .filter(|(at, _)| self.decide(topic, *at).chance(0.5))
            .map(|(_, one)| one.clone())
            .collect();
        if !kept.is_empty() {
            return kept;
        }
        self.decide(topic, 1_000).pick(items).cloned().into_iter().collect()
    }
}

/// The target's failure-detection timeout. Much shorter faults go unnoticed.
fn detection_time(target: &Target) -> Duration {
    target.facts().notice
}

/// The clock drift that the target's leases tolerate, in parts per million.
fn lease_drift(target: &Target) -> Option<u32> {
    target.facts().clock_drift_ppm
}

/// The maximum rate error in parts per million: the target's declared drift, or 5 % if it declares none. Requested
/// clock faults raise a declared drift to 50 %.
pub(crate) fn max_rate_error(target: &Target, requested: bool) -> u32 {
    const HALF: u32 = 500_000;
    match lease_drift(target) {
        Some(_) if requested => HALF,
        drift => drift.unwrap_or(50_000).min(HALF),
    }
}

/// The highest baseline latency of a message or sync. Above it, elections or requests could time out forever through no
/// bug of the target.
fn max_latency(target: &Target) -> Duration {
    (detection_time(target) / 4).min(target.attempt_timeout() / 8)
}

/// The time in which a slow workload invokes enough operations that some succeed despite the faults.
pub(crate) fn min_time(scenario: &Scenario) -> Duration {
    const MIN_OPERATIONS: f64 = 10.0;
    let seconds = scenario.workload.rate().map_or(0.0, |rate| MIN_OPERATIONS / rate);
    round(Duration::from_secs_f64(seconds.min(scenario.duration.as_secs_f64())))
}

/// Derives the case for `seed`.
pub fn draw(scenario: &Scenario, extras: &ExtraFaults, seed: Seed) -> Case {
    let draw = Draw { seed: seed.derive("swarm") };
    let mut case = Case::from_scenario(&Scenario { seed: Some(seed.0), ..scenario.clone() });
    case.max_events = MAX_EVENTS;
    case.scenario.target = target(&scenario.target, &draw);
    let self_paced = scenario.workload.has_own_pace();
    case.scenario.clients = draw.biased_to_max(topic::SIZE, 0, 1, u64::from(scenario.clients)) as u16;
    let hosts = if scenario.steps.is_empty() { scripted_clients(&scenario.faults).max(1) } else { scenario.clients };
    case.scenario.clients = case.scenario.clients.max(hosts.min(scenario.clients));
    let is_spaced =
        matches!(&scenario.faults, Faults::Scripted(faults) if !faults.is_empty()) && scenario.has_default_faults();
    let spaced = is_spaced.then(|| tolerated::spaced(&case.scenario, &draw));
    let pace = match (&scenario.faults, &spaced) {
        (_, Some((_, time))) => time.div_duration_f64(scenario.duration),
        (Faults::Scripted(faults), _) if !faults.is_empty() => {
            // Self-paced workloads wait for fixed periods such as leases, so their scripts are not compressed. Neither
            // are those of synchronous protocols, whose faults must not overlap, or those that leave time for repairs.
            let kept = scenario.duration <= SHORT_SCRIPT && draw.decide(topic::PACE, 1).chance(0.5)
                || tolerated::relies_on_spacing(&scenario.target, faults);
            let pace = if self_paced || scenario.target.facts().synchronous || kept {
                1.0
            } else {
                1.0 / (2.0 + 6.0 * draw.decide(topic::PACE, 0).unit())
            };
            pace.max(1.0 / scenario.duration.as_secs_f64()).min(1.0)
        }
        // One to four seconds, within the scenario's duration.
        _ => {
            let seconds = (1.0 + 3.0 * draw.decide(topic::PACE, 0).unit()).max(min_time(scenario).as_secs_f64());
            seconds.min(scenario.duration.as_secs_f64()) / scenario.duration.as_secs_f64()
        }
    };
    let pace = if self_paced && !is_spaced && pace < 1.0 { (4.0 * pace).min(1.0) } else { pace };
    case.scenario.duration = round(scenario.duration.mul_f64(pace)).max(Duration::from_secs(1)).min(scenario.duration);
    for step in &mut case.scenario.steps {
        step.at = Duration::from_millis(step.at.mul_f64(pace).as_millis() as u64).min(case.scenario.duration - ms(1));
        // The case draws its own rate.
        if let StepAction::Load(load @ Load::Rate(_)) = &mut step.action {
            *load = Load::Start;
        }
    }
    let operations = 60 + draw.decide(topic::SIZE, 2).below(241);
    let uncapped = case.scenario.workload.clone();
    size_workload(&mut case.scenario, &draw, operations);
    case.schedule = match (&scenario.faults, spaced) {
        (_, Some((faults, _))) => faults,
        (Faults::None, _) => Vec::new(),
        (Faults::Scripted(faults), _) => script(faults, (pace, operations), &case.scenario, &draw),
        (Faults::Planned(plan), _) => planned(plan, &case.scenario, &draw),
    };
    if case.scenario.limits.heal.is_none() && case.scenario.target.quorum().is_some() {
        let quorum = draw.decide(topic::HEAL, 0).chance(0.5);
        case.scenario.limits.heal = Some(if quorum { Heal::Quorum } else { Heal::All });
    }
    let is_tolerated =
        |kind: &Kind| !extras.requested && scenario.target.tolerated_faults().iter().any(|(one, _)| one == kind);
    let (single, kinds): (Vec<Kind>, Vec<Kind>) = extras.kinds.iter().copied().partition(is_tolerated);
    let mut more = extra(&ExtraFaults { kinds, ..*extras }, &case.scenario, &draw);
    more.extend(tolerated::added(&case.scenario, &single, &draw));
    more.extend(lease_attack(extras, &case, &draw));
    case.schedule.extend(more);
    case.schedule.sort_by_key(|timed| (timed.at, timed.number));
    network(&mut case, &draw);
    if extras.kinds.contains(&Kind::PowerLoss) && draw.decide(topic::DISK, 0).chance(0.5) {
        case.disk.crash =
            draw.decide(topic::DISK, 3).pick(&[Crash::Either, Crash::Power]).copied().unwrap_or(Crash::Either);
    }
    if draw.decide(topic::DISK, 1).chance(0.3) {
        let slowest = draw.log_uniform(topic::DISK, 2, ms(2), ms(40)).min(max_latency(&case.scenario.target));
        case.disk.sync = Latency::between(ms(1).min(slowest), slowest);
    }
    if let Some(gap) = long_run::gap(scenario, extras, &case, &draw) {
        let before = std::mem::replace(&mut case.scenario.workload, uncapped);
        long_run::insert(&mut case, gap, &before, &draw);
    }
    skew_wall_clocks(&mut case, scenario, extras);
    case
}

/// Whether the range that hunts draw for an option excludes its default, as for a size threshold that they shrink. Few
/// cases use such a range, as with FoundationDB's randomized knobs (Zhou et al., SIGMOD 2021, section 4), so that the
/// others still test the usual paths. An interval between events is an exception, because most cases need a short one.
pub(crate) fn is_extreme(target: &Target, name: &str) -> bool {
    let is_extreme = |option: &Opt| {
        let default = match option.fixed_default() {
            Some(Value::Integer(number)) => number,
            Some(Value::Duration(time)) => time.as_millis() as u64,
            _ => return false,
        };
        option.shrink != Shrink::Less && option.hunted.is_some_and(|(from, to)| !(from..=to).contains(&default))
    };
    target.plugin.options().iter().any(|option| option.name == name && is_extreme(option))
}

/// Randomizes some of the target's eligible options: the ordinary ones in half of the cases, and the
/// [extreme](is_extreme) ones in a third.
fn target(target: &Target, draw: &Draw) -> Target {
    let varies_ordinary = !draw.decide(topic::TARGET, 0).chance(0.5);
    let varies_extreme = draw.decide(topic::EXTREMES, 0).chance(0.33);
    let mut number = 0;
    target.draw(|name, (from, to)| {
        number += 1;
        let may_vary = if is_extreme(target, name) { varies_extreme } else { varies_ordinary };
        let value = || draw.decide(topic::TARGET, 1_000 + number).log_uniform(from.max(1) as f64, to as f64);
        (may_vary && draw.decide(topic::TARGET, number).chance(0.5)).then(|| (value().round() as u64).clamp(from, to))
    })
}

/// Lets the wall clocks of a case from `scenario` differ and step as far as the target tolerates. Clock faults that the
/// user has chosen would add to that, so they rule it out.
pub(crate) fn skew_wall_clocks(case: &mut Case, scenario: &Scenario, extras: &ExtraFaults) {
    let Some(tolerated) = tolerated_offset(&case.scenario.target) else { return };
    if scenario.faults == Faults::None || extras.requested || skews_clocks(scenario) {
        return;
    }
    let draw = Draw { seed: case.seed().derive("swarm") };
    // A guided search may extend the case up to the scenario's duration, and operations complete after that.
    let drift = (scenario.duration + Duration::from_secs(5)) * case.clocks.drift_ppm / 1_000_000;
    let offset = round((tolerated / 2).saturating_sub(drift));
    // A bound that was drawn for this case serves no other purpose.
    let is_wanted =
        Some(tolerated) != tolerated_offset(&scenario.target) || draw.decide(topic::WALL_CLOCKS, 0).chance(0.25);
    if is_wanted && offset > case.clocks.offset {
        let timeout = detection_time(&case.scenario.target);
        let every = draw.log_uniform(topic::WALL_CLOCKS, 1, timeout / 4, timeout * 8).max(ms(1));
        let step_every = draw.decide(topic::WALL_CLOCKS, 2).chance(0.7).then_some(every);
        (case.clocks.offset, case.wall_clocks) = (Duration::ZERO, Some(WallClocks { offset, step_every }));
    }
}

/// The highest client host that a script names.
fn scripted_clients(faults: &Faults) -> u16 {
    let Faults::Scripted(faults) = faults else { return 0 };
    let number = |host: &duress_fault::Host| host.strip_prefix('c').and_then(|n| n.parse().ok()).unwrap_or(0);
    let named = |selector: &Selector| match selector {
        Selector::Names(names) => names.iter().map(number).max(),
        _ => None,
    };
    let highest = |timed: &TimedFault| {
        let links = match timed.fault.grudge() {
            Some(duress_fault::Grudge::Links { links, .. }) => {
                links.iter().flat_map(|(from, to)| [number(from), number(to)]).max()
            }
            Some(duress_fault::Grudge::Between { groups, .. }) => {
                groups.iter().flat_map(|(from, to)| [named(from), named(to)]).max().flatten()
            }
            _ => None,
        };
        links.max(timed.fault.selector().and_then(named)).unwrap_or(0)
    };
    faults.iter().map(highest).max().unwrap_or(0)
}

fn size_workload(scenario: &mut Scenario, draw: &Draw, operations: u64) {
    let time = scenario.duration.as_secs_f64();
    let clients = u64::from(scenario.clients);
    let some = |key, max: u64| draw.biased_to_max(topic::SIZE, key, 2.min(max), max);
    // Fewer processes than client hosts would leave hosts without any.
    let processes = |max: u16| (some(10, max.min(MAX_PROCESSES).into()).max(clients).min(u64::from(max))) as u16;
    let rate = (operations as f64 / time).ceil();
    let workload = &mut scenario.workload;
    workload.set_concurrency(processes(workload.concurrency()));
    for (at, (name, count)) in (0u64..).zip(workload.object_counts()) {
        workload.set_clamped(name, draw.biased_to_max(topic::SIZE, 12 + 10_000 * at, 1, count.min(4)));
    }
    if workload.has_own_pace() {
        workload.limit_ops(operations * 2);
    } else {
        workload.set_rate(Some(workload.rate().map_or(rate, |requested| requested.min(rate))));
        workload.limit_ops(operations);
    }
}

/// Compresses scripted faults in time, keeping each long enough to be detected.
fn script(faults: &[TimedFault], (pace, operations): (f64, u64), scenario: &Scenario, draw: &Draw) -> Vec<TimedFault> {
    let noticed = detection_time(&scenario.target).mul_f64(1.0 + 3.0 * draw.decide(topic::SCRIPT, 0).unit());
    let timed = faults.iter().map(|fault| {
        let mut timed = fault.clone();
        match &mut timed.when {
            // The delay after a role change is independent of the run's pace.
            Some(Trigger::Becomes { .. } | Trigger::Logs { .. }) => {}
            // A hunted run is shorter than the scenario's.
            Some(Trigger::Operations(count)) => {
                let share = draw.decide(topic::SCRIPT, fault.number);
                *count = (*count).min(1 + share.below(operations * 3 / 4));
            }
            _ => timed.at = round(fault.at.mul_f64(pace)),
        }
        if let Fault::Admin { effect: AdminFault::Data(DataFault::Restore { age }), .. } = &mut timed.fault {
            *age = round(age.mul_f64(pace)).max(ms(1));
        }
        timed.duration = round(fault.duration.mul_f64(pace).max(noticed.min(fault.duration)));
        timed
    });
    timed.collect()
}

/// About half of the kinds, and at least one.
pub(crate) fn some_kinds(kinds: &[Kind], seed: Seed) -> Vec<Kind> {
    Draw { seed }.subset(topic::KINDS, kinds)
}

/// The plan with some of its kinds, victims and effects.
pub fn subset(plan: &Plan, seed: Seed) -> Plan {
    let draw = Draw { seed };
    let kinds = some_kinds(&plan.kinds, seed);
    let effects = plan.effects.iter().filter(|(kind, _)| kinds.contains(kind));
    let effects = effects.map(|(kind, all)| (*kind, Draw { seed: seed.derive(kind.name()) }.subset(topic::KINDS, all)));
    Plan {
        grudges: draw.subset(topic::GRUDGES, &plan.grudges),
        kill: draw.subset(topic::CRASHES, &plan.kill),
        pause: draw.subset(topic::PAUSES, &plan.pause),
        selectors: draw.subset(topic::SELECTORS, &plan.selectors),
        admin_selectors: draw.subset(topic::ADMIN_SELECTORS, &plan.admin_selectors),
        effects: effects.collect(),
        kinds,
        ..*plan
    }
}

fn planned(plan: &Plan, scenario: &Scenario, draw: &Draw) -> Vec<TimedFault> {
    let detection_time = detection_time(&scenario.target);
    let interval = draw.log_uniform(topic::FAULTS, 0, ms(150), (scenario.duration / 2).max(ms(200)));
    // From too short to be noticed to long enough for a change of leaders and more.
    let duration =
        draw.log_uniform(topic::FAULTS, 1, ms(20), detection_time * 4).min(interval.mul_f64(0.8) * plan.overlap.max(1));
    let split = plan.clients == Sides::Split || draw.decide(topic::FAULTS, 2).chance(0.25);
    let clients = if split { Sides::Split } else { Sides::Stay };
    let drawn = Plan { interval, duration, clients, effects: parameters(plan, draw), ..subset(plan, draw.seed) };
    let schedule = drawn.schedule(draw.seed.derive("schedule"), scenario.duration);
    schedule
        .faults()
        .iter()
        // A hunt has many runs, so a fault that matches no host need not be rescheduled. Administrative faults
        // keep their leeway, with which they wait for each other.
        .map(|timed| TimedFault {
            at: round(timed.at),
            duration: new_duration(timed, round(timed.duration)),
            leeway: if timed.fault.kind().is_admin() { timed.leeway } else { Leeway::None },
            ..timed.clone()
        })
        .collect()
}

/// The plan's fault parameters, with each delay randomized up to its configured value.
fn parameters(plan: &Plan, draw: &Draw) -> BTreeMap<Kind, Vec<Effect>> {
    let mut parameters = plan.effects.clone();
    if plan.kinds.contains(&Kind::Delay) {
        for effect in parameters.entry(Kind::Delay).or_insert_with(|| Kind::Delay.default_effects()) {
            if let Effect::Links(LinkFault::Delay { by, jitter, .. }) = effect {
                *by = draw.log_uniform(topic::FAULTS, 3, ms(5), (*by).max(ms(10)));
                *jitter = (*jitter).min(*by);
            }
        }
    }
    parameters
}

fn extra(extras: &ExtraFaults, scenario: &Scenario, draw: &Draw) -> Vec<TimedFault> {
    if extras.kinds.is_empty() || draw.decide(topic::EXTRAS, 0).chance(0.4) {
        return Vec::new();
    }
    let kinds = draw.subset(topic::EXTRAS, &extras.kinds);
    let count = 1 + draw.decide(topic::EXTRAS, 2_000).below(4);
    let nodes = usize::from(scenario.target.members());
    let faults = (0..count).filter_map(|number| {
        let decide = |key: u64| draw.decide(topic::EXTRAS, 3_000 + number * 10 + key);
        let selector = [Selector::One, Selector::Minority, Selector::Majority, Selector::All];
        // A cluster of fewer than three nodes has no minority, so select one node.
        let selector = decide(0)
            .pick(&selector)
            .map(|selector| if nodes < selector.min_nodes() { Selector::One } else { selector.clone() })?;
        let by = draw.log_uniform(topic::EXTRAS, 3_000 + number * 10 + 1, ms(1), ms(50));
        let kind = *decide(2).pick(&kinds)?;
        let effect = match kind {
            Kind::SlowDisk => {
                // Up to the point where the other nodes suspect the slow one.
                let slowest = detection_time(&scenario.target).max(ms(50));
                let by = draw.log_uniform(topic::EXTRAS, 3_000 + number * 10 + 1, ms(1), slowest);
                Effect::Hosts(HostFault::Disk(DiskFault::Slow(by)))
            }
            Kind::ClockJump => {
                let by = Nanos::try_from((by * 60).as_nanos()).unwrap_or(Nanos::MAX);
                // Monotonic clocks can jump forward after a suspend, but never backward.
                let monotonic = extras.requested && decide(8).chance(0.5);
                let clocks = if monotonic { Clocks::Monotonic } else { Clocks::Wall };
                let by = if !monotonic && decide(3).chance(0.5) { -by } else { by };
                Effect::Hosts(HostFault::Clock { clocks, change: ClockChange::Jump(by) })
            }
            Kind::ClockRate => {
                let ppm = rate(decide(4), max_rate_error(&scenario.target, extras.requested));
                Effect::Hosts(HostFault::Clock { clocks: Clocks::All, change: ClockChange::Rate(ppm) })
            }
            Kind::Slow => Effect::Hosts(HostFault::Slow(Share::percent(2 + decide(4).below(60) as u32))),
            other => decide(4).pick(&scenario.target.effects(other))?.clone(),
        };
        let fault = match effect {
            Effect::Hosts(action) => Fault::Hosts { selector, effect: action },
            // Wiping or removing several nodes at once would defeat any target.
            Effect::Admin(effect) => Fault::Admin { selector: Selector::One, effect },
            Effect::Links(action) => {
                let fit = Plan::default().fit(scenario.target.members().into(), scenario.target.has_leader());
                Fault::links(decide(7).pick(&fit.grudges)?.clone(), action)
            }
        };
        let duration =
            draw.log_uniform(topic::EXTRAS, 3_000 + number * 10 + 5, ms(10), detection_time(&scenario.target) * 3);
        // A rate error lasts for the whole run.
        let duration = if kind == Kind::ClockRate { scenario.duration } else { duration };
        let duration = if kind.is_permanent() { Duration::ZERO } else { duration };
        let latest = scenario.duration.saturating_sub(duration);
        let at = round(decide(6).between(Duration::ZERO, latest));
        Some(TimedFault::new(EXTRA_NUMBERS + number, at, duration, fault))
    });
    let mut faults: Vec<TimedFault> = faults.collect();
    // Keep one rate fault, because two could add up to more than the permitted drift.
    let mut rates = 0;
    faults.retain(|timed| {
        let rate = timed.fault.kind() == Kind::ClockRate;
        rates += u32::from(rate);
        !rate || rates == 1
    });
    faults
}

/// A clock fault that is timed to attack a lease. Leases only matter while the holder is partitioned, which a random
/// clock fault rarely hits. If clock faults were requested, half of the runs get one just after the longest partition
/// starts: the leader's clock falls behind, or the others jump ahead.
fn lease_attack(extras: &ExtraFaults, case: &Case, draw: &Draw) -> Option<TimedFault> {
    let target = &case.scenario.target;
    let decide = |key| draw.decide(topic::LEASE_ATTACK, key);
    if lease_drift(target).is_none() || !target.has_leader() || decide(0).chance(0.5) {
        return None;
    }
    let clock = |clocks, change| HostFault::Clock { clocks, change };
    let (selector, action) = match decide(2).pick(&extras.excessive_clock_faults())? {
        Kind::ClockJump => {
            let by = draw.log_uniform(topic::LEASE_ATTACK, 1, detection_time(target), detection_time(target) * 8);
            (Selector::Followers, clock(Clocks::Monotonic, ClockChange::Jump(Nanos::try_from(by.as_nanos()).ok()?)))
        }
        // At half speed, the lease would still expire before a new leader is elected.
        Kind::ClockRate => (Selector::Leader, clock(Clocks::All, ClockChange::Rate(-900_000))),
        Kind::ClockFreeze => (Selector::Leader, clock(Clocks::All, ClockChange::Freeze)),
        Kind::Suspend => (Selector::Leader, HostFault::Suspend),
        _ => return None,
    };
    let is_cut = |timed: &&TimedFault| timed.when.is_none() && timed.fault.kind() == Kind::Partition;
    let cut = case.schedule.iter().filter(is_cut).max_by_key(|cut| cut.duration)?;
    let at = cut.at + round(decide(3).between(Duration::ZERO, cut.duration.min(detection_time(target)) / 8));
    // The suspended node must resume while it is still partitioned.
    let duration = if action == HostFault::Suspend { round(cut.duration * 3 / 4) } else { cut.duration };
    Some(TimedFault::new(LEASE_ATTACK_NUMBER, at, duration, Fault::Hosts { selector, effect: action }))
}

/// A rate error of up to `max` parts per million, at one of the extremes half of the time.
fn rate(decision: Decision, max: u32) -> i32 {
    let max = i64::from(max);
    let ppm = decision.below(4 * max as u64 + 1) as i64 - 2 * max;
    ppm.clamp(-max, max) as i32
}

fn network(case: &mut Case, draw: &Draw) {
    let decide = |key| draw.decide(topic::NETWORK, key);
    if decide(4).chance(0.3) {
        case.network.spread = 1.0 + (decide(5).unit() * 40.0).floor() / 10.0;
    }
    let slowest = round(max_latency(&case.scenario.target).div_f64(case.network.spread.max(1.0)));
    let fast = draw.log_uniform(topic::NETWORK, 0, Duration::from_micros(100), ms(4)).min(slowest);
    let slow = draw.log_uniform(topic::NETWORK, 1, fast.max(ms(1)), ms(12)).min(slowest);
    case.network.latency = Latency::between(fast, slow.max(fast));
    if case.scenario.target.facts().synchronous {
        // Synchronous protocols assume timely delivery.
        return;
    }
    if decide(2).chance(0.3) {
        case.network.latency.spikes = 0.01;
        case.network.latency.spike = draw.log_uniform(topic::NETWORK, 3, ms(5), ms(60));
    }
    if decide(6).chance(0.3) {
        case.network.loss = 0.001 * (1 + decide(7).below(30)) as f64;
    }
    if decide(8).chance(0.2) {
        case.network.transport = Transport::Datagram;
        case.network.duplicate = decide(9).pick(&[0.0, 0.01, 0.05, 0.3]).copied().unwrap_or_default();
        case.network.reorder = 0.01 * decide(10).below(11) as f64;
    }
}
