//! Recognizes a final read that may be one page of a longer list, and therefore proves no loss.

use duress_checker_api::Run;
use duress_core::history::{EventKind, Phase, Time, Value, reply_fields};

/// The field with which a client marks a reply that shows a sign of further pages.
const INCOMPLETE: &str = "incomplete";
/// The default limits of common frameworks.
const PAGE_SIZES: &[usize] = &[10, 15, 20, 25, 30, 50, 100, 200, 250, 500, 1000];
/// How far concurrency may move an element from its place in the order of acknowledgements.
const MAX_DISPLACEMENT: usize = 8;

/// Explains why final reads of `size` elements may be one page. `acknowledged` has the time of each element's
/// acknowledgement, and whether the reads show the element.
pub fn doubt(run: &Run<'_>, size: usize, mut acknowledged: Vec<(Time, bool)>) -> Option<String> {
    const REMEDY: &str = "Request the whole list, or describe its `pages`.";
    let final_phase = run.phase_start(Phase::Final)?;
    let sign = run.events.iter().filter(|event| event.time >= final_phase).find_map(|event| match &event.kind {
        EventKind::Fact(fact) if fact.what == reply_fields::FACT => {
            fact.value.get(INCOMPLETE).filter(|sign| !matches!(sign, Value::Nil | Value::Bool(false)))
        }
        _ => None,
    });
    if let Some(sign) = sign {
        return Some(format!("a final read has {sign}, which suggests further pages. {REMEDY}"));
    }
    acknowledged.sort_unstable();
    let first = acknowledged.iter().position(|one| one.1)?;
    let last = acknowledged.iter().rposition(|one| one.1)?;
    let (last_missing, _) = *acknowledged.iter().rfind(|one| !one.1)?;
    let is_one_end = last < size + MAX_DISPLACEMENT || acknowledged.len() - first <= size + MAX_DISPLACEMENT;
    let outlasts_faults = run.faults.iter().all(|fault| fault.end.is_some_and(|end| end < last_missing));
    let is_page = PAGE_SIZES.contains(&size) && is_one_end && outlasts_faults;
    is_page.then(|| format!("the final reads have the {size} oldest or newest elements, as one page would. {REMEDY}"))
}
