//! Describes each workload to the self-tests, which read an update back before the faults and after them.

use duress_lifecycle::{TestedObject, TestedWorkload};
use duress_scenario::{Scenario, Workload};
use duress_standard_workloads::jobs;

use super::durability;
use crate::Engine;

/// Whether a workload's updates take effect after their acknowledgement.
pub(crate) fn is_deferred(part: &Workload) -> bool {
    jobs::WORKLOADS.iter().any(|workload| workload.name() == part.kind()) && invokes(part, "add")
}

fn invokes(part: &Workload, function: &str) -> bool {
    part.plugin.functions(&part.options).contains(&function)
}

/// The object that the workload changes, if its generator's updates can be read back. `slot` is its first one.
pub(crate) fn tested_object(part: &Workload, slot: usize) -> Option<TestedObject> {
    Some(match part.kind() {
        _ if is_deferred(part) && invokes(part, jobs::PENDING) => TestedObject::ListWithPending,
        _ if is_deferred(part) => TestedObject::List,
        "set" | "broadcast" | "append-log" => TestedObject::List,
        "set-removes" => TestedObject::Members,
        "counter" | "pn-counter" => TestedObject::Counter,
        "bank" => TestedObject::Accounts(part.options.integer("accounts")),
        "queue" => TestedObject::Queue,
        "list-append" | "rw-register" | "write-skew" | "multi-register" => TestedObject::Transactions,
        "unique-ids" => TestedObject::Ids,
        "watch" => TestedObject::Feed(slot + usize::from(part.concurrency()) - 1),
        "echo" => TestedObject::Echo,
        "consensus" => TestedObject::Decision,
        "kafka" => TestedObject::Log,
        _ => return None,
    })
}

/// The workloads as the closing self-test takes them.
pub(crate) fn closing(engine: &Engine, scenario: &Scenario) -> Vec<TestedWorkload> {
    let target = scenario.target.options();
    let client = if target.has("client") { target.group("client") } else { None };
    let reads_back = client.is_none_or(|client| !client.has("self_test") || client.flag("self_test"));
    let mut workloads = Vec::new();
    let mut first_slot = 0;
    for (part, scope) in scenario.workload.parts().iter().zip(scenario.workload.scopes()) {
        let slots = first_slot..first_slot + usize::from(part.concurrency());
        first_slot = slots.end;
        let kind = part.kind();
        let options = &part.options;
        let object = if kind == "register" { Some(TestedObject::Register) } else { tested_object(part, slots.start) };
        let has_locks = kind == "lock" && options.has("renewal");
        let lease = has_locks.then(|| options.duration("lease").max(options.duration("renewal")));
        // The final operations of a feed have read a fresh write, and one poll may return only the start of a log.
        let is_stored =
            |one: &TestedObject| !one.is_immediate() && !matches!(one, TestedObject::Feed(_) | TestedObject::Log);
        let is_standard = object.is_some() || has_locks || (kind == "lease" && options.has("attach"));
        workloads.push(TestedWorkload {
            slots,
            scope,
            is_refusal_an_outage: is_standard || engine.workload(kind).is_some_and(|one| one.is_refusal_an_outage()),
            lease,
            object: object.filter(|one| reads_back && is_stored(one) && !durability::may_lose_writes(scenario, part)),
            tolerates_loss: is_deferred(part)
                && options.has("guarantee")
                && options.choice("guarantee") == "at-most-once",
            settle: scenario.target.facts().settle,
        });
    }
    workloads
}
