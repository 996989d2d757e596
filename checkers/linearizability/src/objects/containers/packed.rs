//! Checks a long history of one container on its packed rows.
//!
//! Only the operations that a report must explain are expanded. The ordinary checker describes those, and the counts of
//! the other rows are added to its report.

use std::collections::BTreeSet;

use duress_checker_api::packed::{self, check_part};
use duress_checker_api::{Report, Settings, Verdict, coverage, text};
use duress_core::history::Outcome;
use duress_core::history::packed::{CompactHistory, Row};
use duress_core::history::transactions::NIL;

use super::Containers;
use crate::checker::Linearizable;
use crate::models::containers::{ContainerOp, ContainerRet, Discipline};
use crate::monitor;
use crate::object::Object;
use crate::search::Entry;
use crate::search::entry::MonitorVerdict;

/// Examines a history against the model `name` without expanding it. `None` if the model, the history or the settings
/// need the ordinary checker.
pub fn examine_packed(name: &str, history: &CompactHistory, settings: &Settings) -> Option<Report> {
    let table = packed::table(history, settings)?;
    let disciplines = [Discipline::Queue, Discipline::Stack, Discipline::Priority, Discipline::Bag];
    let model = disciplines.into_iter().map(Containers).find(|model| model.name() == name)?;
    let examples = &history.sample().operations;
    if !examples.iter().all(|example| model.decode_function(&example.op.f).is_some()) {
        return None;
    }
    linearizable(&model, history, table.rows(), settings)
}

fn linearizable(model: &Containers, history: &CompactHistory, rows: &[Row], settings: &Settings) -> Option<Report> {
    let counts = history.counts();
    // The ordinary checker explains why a history without results proves nothing.
    rows.iter().find(|row| row.outcome == Outcome::Ok && row.verb.returns_value()).filter(|_| counts.ok > 1)?;
    let calls =
        rows.iter().enumerate().filter(|(_, row)| row.outcome != Outcome::Fail).map(|(at, row)| (at, call(row)));
    let name = model.name();
    let mut report = match monitor::check_calls(model.0, rows.len(), calls)? {
        MonitorVerdict::Linearizable => {
            Report::valid(name, format!("{} are linearizable.", text::count(counts.ok, "operation")))
        }
        MonitorVerdict::Contradiction { mut calls, .. } => {
            // The explanation mentions failed insertions of the elements.
            let values: BTreeSet<u32> = calls.iter().map(|at| rows[*at].value).filter(|value| *value != NIL).collect();
            calls.extend(
                (0..rows.len()).filter(|at| rows[*at].outcome == Outcome::Fail && values.contains(&rows[*at].value)),
            );
            calls.sort_unstable();
            Some(check_part(&Linearizable(*model), history, calls, settings))
                .filter(|report| report.verdict == Verdict::Invalid)?
        }
    };
    report.cover(coverage::OPERATIONS, counts.ok, counts.ok);
    report.set_metric("parts", 1.0);
    report.set_metric("parts_monitored", 1.0);
    report.set_metric("operations", counts.ok as f64);
    report.set_metric("indeterminate", (counts.operations - counts.ok - counts.failed) as f64);
    report.set_metric("without_information", counts.failed as f64);
    Some(report)
}

/// The call of a row that did not fail. The encoding of values keeps their order, so it serves as a priority.
#[inline]
fn call(row: &Row) -> Entry<ContainerOp, ContainerRet> {
    let (op, result) = match row.verb.returns_value() {
        true => (ContainerOp::Remove, ContainerRet::Taken((row.value != NIL).then_some(row.value.into()))),
        false => (ContainerOp::Insert(row.value.into()), ContainerRet::Done),
    };
    let returned = (row.outcome == Outcome::Ok).then_some((row.completed.into(), result));
    Entry { op, invoked: row.invoked.into(), returned, passive: false }
}
