//! `total-queue` on packed rows.
//!
//! An element that was enqueued once and then dequeued once cannot take part in a violation. Nearly all elements are
//! like that, so they are only counted, and the ordinary checker gets the rest.

use std::collections::BTreeSet;

use duress_checker_api::values::{ItemIndex, NONE};
use duress_checker_api::{Report, Settings, Verdict, coverage, packed, text};
use duress_core::history::Outcome;
use duress_core::history::packed::{CompactHistory, Row};
use duress_core::history::transactions::NIL;

use super::TOTAL_QUEUE;

/// The functions of a FIFO queue.
const FUNCTIONS: [&str; 9] = ["enqueue", "enq", "offer", "push", "dequeue", "deq", "poll", "pop", "peek"];

/// In place of a row: there are several.
const SEVERAL: u32 = NONE - 1;

/// The rows of one value: each field is a row, [`NONE`] or [`SEVERAL`].
#[derive(Clone, Copy)]
struct Element {
    /// An enqueue that did not fail.
    enqueue: u32,
    failed_enqueue: u32,
    dequeue: u32,
}

impl Element {
    /// The enqueue and the dequeue, if there is exactly one of each.
    fn pair<'r>(&self, rows: &'r [Row]) -> Option<(&'r Row, &'r Row)> {
        Some((rows.get(self.enqueue as usize)?, rows.get(self.dequeue as usize)?))
    }

    fn is_delivered(&self, rows: &[Row]) -> bool {
        let is_in_order =
            |(enqueue, dequeue): (&Row, &Row)| enqueue.outcome == Outcome::Ok && enqueue.invoked < dequeue.completed;
        self.failed_enqueue == NONE && self.pair(rows).is_some_and(is_in_order)
    }
}

/// Examines a history with the checker `name` without expanding it. `None` unless that is `total-queue`, or if
/// the history or the settings need the ordinary checker.
pub fn examine_packed(name: &str, history: &CompactHistory, settings: &Settings) -> Option<Report> {
    let table = packed::table(history, settings).filter(|_| name == TOTAL_QUEUE.name)?;
    if !history.sample().operations.iter().all(|example| FUNCTIONS.contains(&example.op.f.name())) {
        return None;
    }
    let rows = table.rows();
    let mut index = ItemIndex::new(rows.len());
    let mut elements = Vec::<Element>::new();
    for (at, row) in (0..).zip(rows).filter(|(_, row)| row.value != NIL) {
        let slot = index.slot(row.value.into());
        if *slot == NONE {
            *slot = elements.len() as u32;
            elements.push(Element { enqueue: NONE, failed_enqueue: NONE, dequeue: NONE });
        }
        let element = &mut elements[*slot as usize];
        let field = match (row.verb.returns_value(), row.outcome) {
            (true, _) => &mut element.dequeue,
            (false, Outcome::Fail) => &mut element.failed_enqueue,
            (false, _) => &mut element.enqueue,
        };
        *field = if *field == NONE { at } else { SEVERAL };
    }
    let mut is_skipped: Vec<bool> = elements.iter().map(|element| element.is_delivered(rows)).collect();
    // One delivered element stays, so that the ordinary checker sees a queue that was used.
    is_skipped.iter_mut().find(|skipped| **skipped).into_iter().for_each(|skipped| *skipped = false);
    // Among dequeues without a value, only the last with each outcome and error matters.
    let mut seen = BTreeSet::new();
    let is_needed = |at: &usize| match &rows[*at] {
        row if row.value != NIL => !is_skipped[*index.slot(row.value.into()) as usize],
        row => row.outcome == Outcome::Info || seen.insert((row.outcome == Outcome::Ok, table.error(row))),
    };
    let mut needed: Vec<usize> = (0..rows.len()).rev().filter(is_needed).collect();
    needed.reverse();
    let mut report = packed::check_part(&TOTAL_QUEUE, history, needed, settings);
    let skipped = is_skipped.into_iter().filter(|skipped| *skipped).count();
    add_delivered(&mut report, skipped, overtaken(rows, &elements))?;
    let examined = if report.verdict == Verdict::Unknown { 0 } else { rows.len() };
    report.cover(coverage::OPERATIONS, examined, rows.len());
    Some(report)
}

/// Adds elements that the ordinary checker did not see to its report. `overtaken` counts all elements.
fn add_delivered(report: &mut Report, skipped: usize, overtaken: usize) -> Option<()> {
    for name in ["enqueued", "dequeued", "attempt-count", "acknowledged-count", "ok-count"] {
        *report.metrics.get_mut(name)? += skipped as f64;
    }
    if report.verdict == Verdict::Valid {
        let [enqueued, dequeued] = ["enqueued", "dequeued"].map(|name| report.metrics[name] as usize);
        report.summary = format!("None of {} lost, {dequeued} dequeued.", text::count(enqueued, "element"));
    }
    // The remark on overtaken elements is the last line.
    if report.metrics.insert("overtaken".into(), overtaken as f64)? > 0.0 {
        report.explanation.pop();
    }
    if overtaken > 0 {
        report.explanation.push(format!("{} dequeued out of order.", text::count(overtaken, "element")));
    }
    Some(())
}

/// Counts the elements whose dequeue began after an element that was enqueued later had been dequeued.
fn overtaken(rows: &[Row], elements: &[Element]) -> usize {
    let pairs = elements.iter().filter_map(|element| element.pair(rows));
    let mut spans: Vec<[u32; 4]> =
        pairs.map(|(put, take)| [put.invoked, put.completed, take.invoked, take.completed]).collect();
    // Nearly sorted already, which the stable sort exploits.
    spans.sort_by_key(|[enqueue_invoked, ..]| u64::from(*enqueue_invoked));
    // From here on, the last field is the earliest end of a dequeue from this element on.
    for at in (1..spans.len()).rev() {
        spans[at - 1][3] = spans[at - 1][3].min(spans[at][3]);
    }
    let is_overtaken = |(at, [_, enqueued, dequeue_invoked, _]): &(usize, &[u32; 4])| {
        // Each later element takes an entry of its own, so those invoked during this enqueue are near.
        let near = &spans[*at..spans.len().min(at + (enqueued - spans[*at][0]) as usize)];
        let later = at + near.partition_point(|[invoked, ..]| invoked <= enqueued);
        spans.get(later).is_some_and(|[.., earliest]| earliest < dequeue_invoked)
    };
    spans.iter().enumerate().filter(is_overtaken).count()
}
