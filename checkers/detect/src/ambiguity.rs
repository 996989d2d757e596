//! Answers that can be understood in two ways. Models have one of them, as their pages say; a model that was only guessed
//! gives no verdict that depends on it.

use std::collections::BTreeMap;

use duress_checker_api::{Class, Report, Verdict};
use duress_core::history::{Function, Imported, Moment, Operation, Outcome, Value};

/// The history, if an element was not added where an add answered `false`; else it was there already. `None` where none did.
pub fn refused_adds(history: &Imported) -> Option<Imported> {
    let refused = |o: &Operation| o.op.f == Function::Add && o.result == Some(Value::Bool(false));
    history.operations.iter().any(refused).then(|| {
        let mut history = history.clone();
        for operation in history.operations.iter_mut().filter(|operation| refused(operation)) {
            (operation.outcome, operation.result) = (Outcome::Fail, None);
        }
        history
    })
}

/// Whether some drain gives elements in another order than that in which they were enqueued.
pub fn drains_out_of_order(history: &Imported) -> bool {
    let mut drains = history.operations.iter().filter(|operation| operation.op.f == Function::Drain).peekable();
    if drains.peek().is_none() {
        return false;
    }
    let enqueues = history.operations.iter().filter(|operation| operation.op.f == Function::Enqueue);
    let mut known: BTreeMap<(Option<&Value>, &Value), Option<&Operation>> = BTreeMap::new();
    for enqueue in enqueues {
        // Of one that went in twice nobody knows which came out.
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

/// The report, unless the verdict is another one if something is so.
pub fn unless(report: Report, what: &str, verdict: Verdict) -> Report {
    if !matches!((report.verdict, verdict), (Verdict::Valid, Verdict::Invalid) | (Verdict::Invalid, Verdict::Valid)) {
        return report;
    }
    let (model, otherwise) = (&report.checker, report.verdict);
    let summary = format!("It depends on whether {what}: {verdict} if so, else {otherwise}, as --model {model} says.");
    let unknown = Report::unknown("history", Class::Inconclusive, summary);
    Report { explanation: vec![format!("{model} says {otherwise}: {}", report.summary)], ..unknown }
}
