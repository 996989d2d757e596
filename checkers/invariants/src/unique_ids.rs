//! Checks that generated ids are unique.
//!
//! Follows Jepsen's `checker/unique-ids`: no two successful `generate` operations return the same id. Indeterminate
//! operations are ignored. Jepsen's metric `duplicated-count` counts distinct ids, while `duplicates` counts
//! repetitions. Expected linear time.

use std::collections::HashMap;

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use crate::describe::describe_op;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const UNIQUE_IDS: InvariantChecker =
    InvariantChecker { name: "unique-ids", description: "every generated ID is unique: generate -> id", check };

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut issued: HashMap<(Option<&Value>, &Value), usize> = HashMap::new();
    let mut acknowledged = 0;
    let mut duplicates = 0;
    let mut missing_id = 0;
    let mut twice = std::collections::HashSet::new();
    for (at, operation) in history.operations.iter().enumerate() {
        if operation.op.f != Function::Generate {
            return Err(UnsupportedInput::function(operation, "generate"));
        }
        let (Outcome::Ok, Some(id)) = (operation.outcome, &operation.result) else { continue };
        if id.is_nil() {
            missing_id += 1;
            continue;
        }
        acknowledged += 1;
        if let Some(first) = issued.get(&(operation.op.key.as_ref(), id)) {
            duplicates += 1;
            twice.insert((operation.op.key.as_ref(), id));
            let first = *first;
            let again = describe_op(operation);
            let message =
                format!("ID {id} was generated twice: {} and {again}.", describe_op(&history.operations[first]));
            findings.add_violation(AnomalyKind::Duplicated, message, vec![first, at]);
        } else {
            issued.insert((operation.op.key.as_ref(), id), at);
        }
    }
    if acknowledged == 0 {
        findings.unknown_reasons.push("No ID was generated.".into());
    }
    if missing_id > 0 {
        let n = text::count(missing_id, "request");
        findings
            .unknown_reasons
            .push(format!("{n} succeeded without returning an ID, so uniqueness cannot be checked."));
    }
    findings.metric("attempted-count", history.operations.len());
    findings.metric("acknowledged-count", acknowledged);
    findings.metric("duplicated-count", twice.len());
    findings.metric("attempted", history.operations.len());
    findings.metric("acknowledged", acknowledged);
    findings.metric("duplicates", duplicates);
    findings.coverage.push(("ids compared", acknowledged, acknowledged + missing_id));
    findings.valid_summary = format!("{}, all unique.", text::count(acknowledged, "ID"));
    Ok(findings)
}
