//! Results with two possible interpretations. Each model documents the one it uses. An inferred model gives no verdict
//! that depends on that choice.

use std::collections::BTreeMap;

use duress_checker_api::{Class, Report, Verdict};
use duress_core::history::{Function, Imported, Moment, Operation, Outcome, Value};

fn is_refused_add(operation: &Operation) -> bool {
    operation.op.f == Function::Add && operation.result == Some(Value::Bool(false))
}

/// Whether an add returned `false`.
pub fn has_refused_adds(history: &Imported) -> bool {
    history.operations.iter().any(is_refused_add)
}

/// Reinterprets adds that returned `false` as failures instead of duplicates. `None` if there are no such adds.
pub fn refused_adds(history: &Imported) -> Option<Imported> {
    has_refused_adds(history).then(|| {
        let mut history = history.clone();
        for operation in history.operations.iter_mut().filter(|operation| is_refused_add(operation)) {
            (operation.outcome, operation.result) = (Outcome::Fail, None);
        }
        history
    })
}

/// Whether any drain returns elements out of enqueue order.
pub fn drains_out_of_order(history: &Imported) -> bool {
    let mut drains = history.operations.iter().filter(|operation| operation.op.f == Function::Drain).peekable();
    if drains.peek().is_none() {
        return false;
    }
    let enqueues = history.operations.iter().filter(|operation| operation.op.f == Function::Enqueue);
    let mut known: BTreeMap<(Option<&Value>, &Value), Option<&Operation>> = BTreeMap::new();
    for enqueue in enqueues {
        // An element that was enqueued twice cannot be matched to one enqueue.
        let first = known.entry((enqueue.op.key.as_ref(), &enqueue.op.value));
        first.and_modify(|known| *known = None).or_insert(Some(enqueue));
    }
    let index = |moment: Moment| moment.index;
    drains.any(|drain| {
        let elements = drain.result.as_ref().and_then(Value::as_sequence).unwrap_or_default();
        let enqueued = elements.iter().filter_map(|element| *known.get(&(drain.op.key.as_ref(), element))?);
        let mut latest = 0;
        enqueued.into_iter().any(|enqueue| {
            let overtaken = enqueue.completed.map(index).is_some_and(|end| end < latest);
            latest = latest.max(index(enqueue.invoked));
            overtaken
        })
    })
}

/// Makes the report unknown if `assumption` would lead to the opposite `verdict`.
pub fn unknown_if_ambiguous(report: Report, assumption: &str, verdict: Verdict) -> Report {
    if !matches!((report.verdict, verdict), (Verdict::Valid, Verdict::Invalid) | (Verdict::Invalid, Verdict::Valid)) {
        return report;
    }
    let model = &report.checker;
    let otherwise = report.verdict;
    let summary = format!(
        "The verdict depends on whether {assumption}: {verdict} if so, otherwise {otherwise} (--model {model})."
    );
    let explanation = vec![format!("{model} reports {otherwise}: {}", report.summary)];
    Report::unknown("history", Class::Inconclusive, summary).with_explanation(explanation)
}
