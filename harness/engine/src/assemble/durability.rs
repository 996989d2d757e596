//! Decides how each workload's acknowledged writes are compared with its final reads.

use std::sync::Arc;
use std::time::Duration;

use duress_catalog::lost_writes::{self, DataType, LostWrites, Tracking, WriteOrder};
use duress_checker_api::isolation::{ISOLATION, Level, Order};
use duress_core::plugin::{Opts, WorkloadScope};
use duress_lifecycle::TrackerFactory;
use duress_scenario::{CheckerConfig, Scenario, Workload};
use duress_standard_workloads::{custom, lease};

use super::tracker::Tracker;

/// How current the final reads must be for a workload's checkers, from weakest to strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Freshness {
    /// Nothing: they can be ordered before the writes.
    None,
    /// The last one must show all acknowledged writes.
    Eventual,
    /// Every read must show the writes that were acknowledged before it, so waiting cannot change the verdict.
    Immediate,
}

/// Whether an entry of `checkers` holds the options of `lost-writes`.
pub(super) fn configures(checker: &CheckerConfig) -> bool {
    checker.plugin.name == lost_writes::NAME
}

/// Refuses options of `lost-writes` that contradict each other.
pub(super) fn check_options(scenario: &Scenario) -> Result<(), String> {
    let is_contradictory = |one: &CheckerConfig| {
        one.options.flag(lost_writes::ALLOW.name) && WriteOrder::from_options(&one.options) != WriteOrder::Unknown
    };
    match scenario.checkers.iter().flatten().position(|one| configures(one) && is_contradictory(one)) {
        Some(index) => {
            Err(format!("checkers.{index}: `allow: true` turns lost-writes off; remove it or `write_order`"))
        }
        None => Ok(()),
    }
}

fn freshness_of_level(options: &Opts) -> Freshness {
    match Level::named(options.choice(ISOLATION.name)).map(Level::order) {
        Some(Order::RealTime) => Freshness::Immediate,
        _ => Freshness::None,
    }
}

fn freshness_of_checker(checker: &CheckerConfig) -> Freshness {
    match checker.name() {
        "list-append" | "rw-register" | "set-add" => freshness_of_level(&checker.options),
        "set-replicas" | "set-final" | "set-full" | "pn-counter" | "total-queue" | "exactly-once-queue" => {
            Freshness::Eventual
        }
        "linearizable" | "counter-bounds" | "bank-bounds" => Freshness::Immediate,
        name if duress_linearizability::named(name).is_some() => Freshness::Immediate,
        _ => Freshness::None,
    }
}

/// The objects of a standard workload, and the requirement of its default checkers. The other workloads store nothing,
/// or have their own check of their final operations.
fn standard(part: &Workload) -> Option<(DataType, Freshness)> {
    Some(match part.kind() {
        "register" | "multi-register" => (DataType::Registers, Freshness::Immediate),
        "rw-register" | "write-skew" => (DataType::Registers, freshness_of_level(&part.options)),
        "list-append" => (DataType::Collections, freshness_of_level(&part.options)),
        "append-log" => (DataType::Collections, Freshness::Immediate),
        "set" | "broadcast" | "job-queue" | "idempotency" => (DataType::Collections, Freshness::Eventual),
        "set-removes" => (DataType::Memberships, Freshness::Immediate),
        "counter" => (DataType::Counters, Freshness::Immediate),
        "pn-counter" => (DataType::Counters, Freshness::Eventual),
        "bank" => (DataType::Accounts, Freshness::Immediate),
        "queue" => (DataType::Queues, Freshness::Immediate),
        _ => return None,
    })
}

/// The objects of any other workload. Its operations have their standard meaning only if a built-in checker is chosen.
fn inferred(part: &Workload, chosen: &[&CheckerConfig]) -> Option<DataType> {
    let is_chosen = |name: &str| chosen.iter().any(|checker| checker.name() == name);
    let functions = part.plugin.functions(&part.options);
    let has_only = |names: &[&str]| functions.iter().all(|function| names.contains(function));
    let has_model = chosen.iter().any(|checker| duress_catalog::named(checker.name()).is_some());
    match () {
        () if !has_model || (part.kind() != custom::NAME && !is_chosen(lost_writes::NAME)) => None,
        () if has_only(&["read", "get", "write", "put", "cas", "txn"]) => Some(DataType::Registers),
        () if !has_only(&["read", "get", "add"]) => None,
        () if is_chosen("pn-counter") => Some(DataType::Counters),
        () => ["set-replicas", "set-final", "set-full"].into_iter().any(is_chosen).then_some(DataType::Collections),
    }
}

/// Whether the scenario allows a workload's reads to miss acknowledged writes for good.
pub(super) fn may_lose_writes(scenario: &Scenario, part: &Workload) -> bool {
    let applies = |one: &&CheckerConfig| configures(one) && one.workload.is_none_or(|name| name == part.kind());
    match scenario.checkers.iter().flatten().find(applies) {
        Some(checker) => checker.options.flag(lost_writes::ALLOW.name),
        // Maelstrom defines the verdicts of its workloads, and its totally available transactions may lose writes.
        None => scenario.target.kind() == "maelstrom",
    }
}

/// How a workload's writes are followed, and whether `lost-writes` reports on them. Otherwise its own checkers do.
fn tracking(scenario: &Scenario, part: &Workload) -> Option<(Tracking, bool)> {
    let applies = |one: &&CheckerConfig| !one.is_program() && one.workload.is_none_or(|name| name == part.kind());
    let chosen: Vec<&CheckerConfig> = scenario.checkers.iter().flatten().filter(applies).collect();
    let options = chosen.iter().find(|one| configures(one)).map(|one| &one.options);
    if may_lose_writes(scenario, part) {
        return None;
    }
    let (data, default) = standard(part).or_else(|| Some((inferred(part, &chosen)?, Freshness::None)))?;
    let models = chosen.iter().filter(|one| !configures(one));
    let freshness = models.map(|one| freshness_of_checker(one)).max().unwrap_or(default);
    let is_reported = options.is_some() || freshness == Freshness::None;
    let tracking = Tracking::new(data, options.map(WriteOrder::from_options).unwrap_or_default());
    (is_reported || freshness == Freshness::Eventual).then_some((tracking, is_reported))
}

/// All workloads, with the tracking of those that `select` accepts. `None` if it accepts none.
fn tracked(scenario: &Scenario, select: fn(bool) -> bool) -> Option<Vec<(WorkloadScope, Option<Tracking>)>> {
    let selected = |part| tracking(scenario, part).filter(|(_, is_reported)| select(*is_reported)).map(|one| one.0);
    let parts = scenario.workload.parts();
    let all: Vec<Option<Tracking>> = parts.iter().map(selected).collect();
    all.iter().any(Option::is_some).then(|| scenario.workload.scopes().into_iter().zip(all).collect())
}

/// Whether the final reads are repeated. A target with a log has had `limits.recovery` for its logs to agree instead.
fn repeats_reads(scenario: &Scenario) -> bool {
    !scenario.target.facts().has_log
}

/// The `lost-writes` checker, if the scenario's other checkers would accept the loss of a write. If an entry of
/// `checkers` applies to no tracked workload, there is also an instance without workloads, which reports UNKNOWN.
pub(super) fn checkers(scenario: &Scenario) -> Vec<LostWrites> {
    let parts = scenario.workload.parts();
    let is_required = |one: &&CheckerConfig| configures(one) && !one.options.flag(lost_writes::ALLOW.name);
    let has_no_workload = |one: &CheckerConfig| {
        let mut applicable = parts.iter().filter(|part| one.workload.is_none_or(|name| name == part.kind()));
        applicable.all(|part| tracking(scenario, part).is_none())
    };
    let unchecked = scenario.checkers.iter().flatten().filter(is_required).any(has_no_workload).then(Vec::new);
    let max_lag = if repeats_reads(scenario) { scenario.limits.recovery } else { Duration::ZERO };
    let instances = tracked(scenario, |is_reported| is_reported).into_iter().chain(unchecked);
    instances.map(|workloads| LostWrites::new(workloads, max_lag)).collect()
}

/// The time after which the final reads must no longer find the key of a lease, if the scenario has leases.
pub(crate) fn time_to_expiry(scenario: &Scenario) -> Option<Duration> {
    let is_standard = |part: &Workload| part.kind() == lease::NAME && part.options.has("attach");
    let part = scenario.workload.parts().into_iter().find(is_standard)?;
    Some(part.options.duration("lease") + lease::MAX_LATENESS)
}

/// The tracker with which an executor chooses the final reads to repeat. `None` if none is ever repeated.
pub(crate) fn write_tracker(scenario: &Scenario) -> Option<TrackerFactory> {
    let untracked = || scenario.workload.scopes().into_iter().map(|scope| (scope, None)).collect();
    let workloads = repeats_reads(scenario).then(|| tracked(scenario, |_| true)).flatten();
    let workloads: Vec<_> = workloads.or_else(|| time_to_expiry(scenario).map(|_| untracked()))?;
    Some(TrackerFactory(Arc::new(move || Box::new(Tracker::new(&workloads)))))
}
