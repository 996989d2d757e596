//! Checks a set against its last successful read.
//!
//! Follows Jepsen's `checker/set`, where each element is added once. A missing element is *lost* if its add succeeded
//! before the read was invoked. A present element is *unexpected* if it was never added or its add failed, and
//! *recovered* if its add was indeterminate. Lost and unexpected elements are violations; without a read the verdict is
//! unknown. Expected linear time.
//!
//! Unlike in Jepsen, an element whose add failed is unexpected rather than recovered, and an add concurrent with the
//! read may be missing. Jepsen's metrics are also reported under its names: `attempt-count`, `acknowledged-count`,
//! `ok-count`, `lost-count`, `recovered-count`, `unexpected-count`.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use super::unexpected_reason;
use crate::describe::{describe_op, list_values, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, elements, end, initial_elements, may_be_initial};

pub(crate) const SET_FINAL: InvariantChecker = InvariantChecker {
    name: "set-final",
    description: "Jepsen's set: compares the last read with the adds: add x, read -> all elements",
    check,
};

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut jepsen_counts = [0; 6];
    let [mut confirmed, mut recovered, mut lost_in_all, mut unexpected_in_all] = [0; 4];
    for (key, operations) in by_key(history) {
        // element → its adds
        let mut adds: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
        let mut last = None;
        for at in operations {
            let operation = &history.operations[at];
            match operation.op.f {
                _ if super::adds(operation)? => adds.entry(&operation.op.value).or_default().push(at),
                Function::Read if operation.outcome == Outcome::Ok => last = Some(at),
                Function::Read => {}
                _ => return Err(UnsupportedInput::function(operation, "add and read")),
            }
        }
        let Some(last) = last else {
            findings.unknown_reasons.push(format!("The set{} was never read.", of_key(key)));
            continue;
        };
        let read = &history.operations[last];
        let elements = elements(history, read)?;
        let elements = elements.ok_or_else(|| UnsupportedInput::new(read, "the read did not return a collection"))?;
        let present: BTreeSet<&Value> = elements.iter().collect();
        let has_outcome = |at: &&usize, outcome| history.operations[**at].outcome == outcome;
        let precedes_read =
            |at: &&usize| has_outcome(at, Outcome::Ok) && end(&history.operations[**at]) < read.invoked.index;
        let mut lost: Vec<(usize, &Value)> = adds
            .iter()
            .filter(|(element, _)| !present.contains(*element))
            .filter_map(|(element, adds)| Some((*adds.iter().find(precedes_read)?, *element)))
            .collect();
        lost.sort();
        let possible = |element: &Value| {
            adds.get(element).is_some_and(|adds| {
                adds.iter()
                    .any(|at| !has_outcome(&at, Outcome::Fail) && history.operations[*at].invoked.index < end(read))
            })
        };
        let is_unexpected = |element: &&&Value| !possible(element) && !may_be_initial(&settings.initial, key, element);
        let mut unexpected: Vec<&Value> = present.iter().filter(is_unexpected).copied().collect();
        unexpected.sort();
        confirmed += adds.values().filter(|adds| adds.iter().any(|at| has_outcome(&at, Outcome::Ok))).count();
        recovered += present
            .iter()
            .filter_map(|element| adds.get(*element))
            .filter(|adds| {
                adds.iter().all(|at| !has_outcome(&at, Outcome::Ok))
                    && adds.iter().any(|at| has_outcome(&at, Outcome::Info))
            })
            .count();
        let acknowledged: BTreeSet<&Value> = adds
            .iter()
            .filter(|(_, adds)| adds.iter().any(|at| has_outcome(&at, Outcome::Ok)))
            .map(|(value, _)| *value)
            .collect();
        let found = present.iter().filter(|element| adds.contains_key(*element));
        let counts = [
            adds.len(),
            acknowledged.len(),
            found.clone().count(),
            acknowledged.difference(&present).count(),
            found.filter(|element| !acknowledged.contains(*element)).count(),
            present.iter().filter(|element| !adds.contains_key(*element)).count(),
        ];
        jepsen_counts.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        let initial: BTreeSet<&Value> = initial_elements(&settings.initial, key).iter().collect();
        let gone: Vec<&Value> = initial.difference(&present).copied().collect();
        if !gone.is_empty() {
            let n = text::count(gone.len(), "element");
            let message =
                format!("{n}{} present initially but missing from the last read, {}.", of_key(key), describe_op(read));
            findings.add_explained_violation(
                AnomalyKind::Lost,
                message,
                vec![format!("lost: {}", list_values(&gone))],
                vec![last],
            );
        }
        lost_in_all += lost.len() + gone.len();
        unexpected_in_all += unexpected.len();
        if let Some((first, _)) = lost.first() {
            let values: Vec<&Value> = lost.iter().map(|(_, element)| *element).collect();
            let n = text::count(lost.len(), "acknowledged element");
            let lines = vec![
                format!("lost: {}", list_values(&values)),
                format!("for example {}", describe_op(&history.operations[*first])),
            ];
            let core = lost.iter().map(|(at, _)| *at).take(1).chain([last]).collect();
            findings.add_explained_violation(
                AnomalyKind::Lost,
                format!("{n}{} missing from the last read, {}.", of_key(key), describe_op(read)),
                lines,
                core,
            );
        }
        if !unexpected.is_empty() {
            let n = text::count(unexpected.len(), "element");
            let tried = unexpected.iter().filter(|element| adds.contains_key(*element)).count();
            let reason = unexpected_reason(unexpected.len(), tried);
            let message = format!("The last read{}, {}, returned {n} {reason}.", of_key(key), describe_op(read));
            findings.add_explained_violation(
                AnomalyKind::Unexpected,
                message,
                vec![format!("unexpected: {}", list_values(&unexpected))],
                vec![last],
            );
        }
    }
    if history.operations.is_empty() {
        findings.unknown_reasons.push("The set was never read.".into());
    }
    let names =
        ["attempt-count", "acknowledged-count", "ok-count", "lost-count", "recovered-count", "unexpected-count"];
    names.into_iter().zip(jepsen_counts).for_each(|(name, count)| findings.metric(name, count));
    findings.metric("acknowledged", confirmed);
    findings.metric("recovered", recovered);
    findings.anomalies = vec![(AnomalyKind::Lost, lost_in_all), (AnomalyKind::Unexpected, unexpected_in_all)];
    findings.valid_summary = match confirmed {
        1 => "The one acknowledged element is in the last read.".into(),
        n => format!("All {n} acknowledged elements are in the last read."),
    };
    Ok(findings)
}
