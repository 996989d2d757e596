//! The comments checker: a read that sees a write must see all writes that precede it in real time.
//!
//! Follows `jepsen.cockroach.comments`: each id is written blindly once, and reads return all ids. Let `w` be the
//! last-invoked write that a read sees. The read must also see every write that succeeded before `w` was invoked.
//! Serializability allows this anomaly; strict serializability does not. Ids that were never written are also
//! violations. O(n log n) in the ids read.

use std::collections::{HashMap, HashSet};

use duress_checker_api::{AnomalyKind, Deadline, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use crate::describe::{describe_op, list_values, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, elements, end};

pub(crate) const COMMENTS: InvariantChecker = InvariantChecker {
    name: "comments",
    description: "a read that sees a write also sees all earlier writes: write id, read -> all ids",
    check,
};

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let deadline = Deadline::after(settings.budget.time);
    let mut findings = Findings::default();
    let mut count = 0;
    for (key, operations) in by_key(history) {
        let mut writes: HashMap<&Value, usize> = HashMap::new();
        let mut reads = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            match (&operation.op.f, operation.outcome) {
                (Function::Write | Function::Add, Outcome::Fail) | (Function::Read, Outcome::Fail | Outcome::Info) => {}
                (Function::Write | Function::Add, _) => {
                    if writes.insert(&operation.op.value, at).is_some() {
                        return Err(UnsupportedInput::new(
                            operation,
                            format!("{} is written a second time", operation.op.value),
                        ));
                    }
                }
                (Function::Read, Outcome::Ok) => {
                    reads.extend(elements(history, operation)?.map(|elements| (at, elements)));
                }
                _ => return Err(UnsupportedInput::function(operation, "write and read")),
            }
        }
        // Successful writes in completion order.
        let mut completed: Vec<(u64, &Value)> = writes
            .iter()
            .filter(|(_, at)| history.operations[**at].outcome == Outcome::Ok)
            .map(|(id, at)| (end(&history.operations[*at]), *id))
            .collect();
        completed.sort_unstable();
        count += reads.len();
        for (at, elements) in reads {
            if findings.out_of_time(deadline) {
                break;
            }
            let operation = &history.operations[at];
            let invoked = |id: &Value| {
                let add = &history.operations[*writes.get(id)?];
                (add.invoked.index < end(operation)).then_some(add.invoked.index)
            };
            let unexpected: Vec<&Value> = elements.iter().filter(|id| invoked(id).is_none()).collect();
            if !unexpected.is_empty() {
                let ids = list_values(&unexpected);
                let description = describe_op(operation);
                findings.add_violation(
                    AnomalyKind::Unexpected,
                    format!("No operation wrote {ids}{}, which {description} returned.", of_key(key)),
                    vec![at],
                );
            }
            let Some((position, last)) = elements.iter().filter_map(|id| Some((invoked(id)?, id))).max() else {
                continue;
            };
            let before = &completed[..completed.partition_point(|(completed, _)| *completed < position)];
            let seen: HashSet<&Value> = elements.iter().collect();
            let missing: Vec<&Value> = before.iter().map(|(_, id)| *id).filter(|id| !seen.contains(id)).collect();
            if let Some(first) = missing.first() {
                let early = writes[*first];
                let late = writes[last];
                let lines = vec![
                    format!("Earlier write: {}", describe_op(&history.operations[early])),
                    format!("Later write: {}", describe_op(&history.operations[late])),
                    format!("{} returned {last} without {}.", describe_op(operation), list_values(&missing)),
                ];
                let message = format!(
                    "A read{} returned {last} but not {}, which was written earlier.",
                    of_key(key),
                    list_values(&missing)
                );
                findings.add_explained_violation(
                    AnomalyKind::named("out_of_order"),
                    message,
                    lines,
                    vec![early, late, at],
                );
            }
        }
    }
    if count == 0 {
        findings.unknown_reasons.push("No read succeeded.".into());
    }
    findings.metric("reads", count);
    findings.valid_summary = format!("{} observed the writes in real-time order.", text::count(count, "read"));
    Ok(findings)
}
