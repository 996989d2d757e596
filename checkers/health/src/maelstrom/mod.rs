//! The checks that Maelstrom applies to every workload, for runs of the `maelstrom` target.
//!
//! The nodes' relays supply the input as facts in the history: `maelstrom-init` when a node is initialized,
//! `protocol-violation` with a description, and `messages-dropped` with a count. If a node does not answer `init` or
//! `topology` in time, `setup-violation` describes its faulty reply, and `setup-overdue` the lack of one.

mod availability;
mod protocol;

use std::collections::BTreeMap;

use duress_checker_api::{Checker, Run, RunView};
use duress_core::history::{Event, EventKind, Fact, Host, Operation};
use duress_core::plugin::Opts;

pub use self::availability::Availability;
pub use self::protocol::{Protocol, has_uninitialized_node};

/// Whether Maelstrom waits for recovery and then reads the final state in this workload.
pub fn has_final_reads(workload: &str) -> bool {
    matches!(workload, "broadcast" | "g-set" | "g-counter" | "pn-counter" | "kafka")
}

/// The checkers that a run gets in addition to its workload's, given the options of its `maelstrom` target.
pub fn checkers(target: &Opts) -> Vec<Box<dyn Checker>> {
    let availability = Availability {
        min_ok_fraction: target.maybe_number("availability"),
        every_function: target.flag("strict"),
        final_reads: has_final_reads(target.choice("serves")),
    };
    let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(Protocol)];
    if availability.min_ok_fraction.is_some() || availability.every_function {
        checkers.push(Box::new(availability));
    }
    checkers
}

fn facts<'r>(events: &'r [Event], what: &'r str) -> impl Iterator<Item = &'r Fact> {
    events.iter().filter_map(move |event| match &event.kind {
        EventKind::Fact(fact) if fact.what == what => Some(fact),
        _ => None,
    })
}

/// Whether the run's nodes were written for Maelstrom.
pub(crate) fn is_maelstrom(run: &RunView<'_>) -> bool {
    facts(run.events, "maelstrom-init").next().is_some()
}

/// The operations that were sent to nodes. Readiness probes stop at the relay.
fn requests<'r>(run: &'r Run<'_>) -> impl Iterator<Item = &'r Operation> {
    run.operations.iter().filter(|operation| !operation.op.is_probe())
}

/// Maelstrom's `msgs-per-op` for servers: all messages between nodes and services during the whole run, divided by
/// the operations invoked. `None` if nothing was invoked.
pub fn messages_per_operation(run: &RunView<'_>) -> Option<f64> {
    // Each incarnation of a node counts from zero.
    let mut total = 0.0;
    let mut counted = BTreeMap::<&Host, f64>::new();
    for event in run.events {
        match &event.kind {
            EventKind::Fact(fact) if fact.what == "maelstrom-init" => drop(counted.remove(&fact.node)),
            EventKind::Sample(sample) if sample.what == "messages" => {
                total += sample.value - counted.insert(&sample.host, sample.value).unwrap_or(0.0);
            }
            _ => {}
        }
    }
    let invoked = run.operations().filter(|one| !one.op.is_probe()).count();
    (invoked > 0).then(|| total / invoked as f64)
}
