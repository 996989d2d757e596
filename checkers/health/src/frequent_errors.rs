//! Quotes the server's reply for each kind of operation that mostly fails, which is often a mistake in a template.

use std::collections::BTreeMap;

use duress_checker_api::{RunView, Table, text};
use duress_core::history::{Function, OperationRef, Outcome};

use crate::load::is_declined;

/// The title of the table whose rows are an operation, its numbers of errors and invocations, and a reply.
const FREQUENT_ERRORS: &str = "Frequent errors";
/// The fewest errors that are worth quoting, unless no operation of the kind succeeded.
const MIN_ERRORS: usize = 5;
/// The maximum length of a quote, in characters.
const MAX_QUOTE: usize = 300;

pub(crate) fn table(run: &RunView<'_>) -> Option<Table> {
    // For each function: the number of invocations, whether one succeeded, and those that ended in an error.
    let mut kinds: BTreeMap<&Function, (usize, bool, Vec<usize>)> = BTreeMap::new();
    for (at, operation) in run.operations().enumerate().filter(|(_, operation)| !operation.op.is_probe()) {
        let (invoked, some_succeeded, failed) = kinds.entry(operation.op.f).or_default();
        *invoked += 1;
        *some_succeeded |= operation.outcome == Outcome::Ok;
        failed.extend((operation.outcome != Outcome::Ok && !is_declined(operation)).then_some(at));
    }
    let mut rows: Vec<_> = kinds.into_iter().filter_map(|(f, kind)| row(run, f.name(), kind)).collect();
    rows.sort();
    let columns = ["operation", "errors", "invoked", "most frequent reply"].map(Into::into).into();
    (!rows.is_empty()).then(|| Table { title: FREQUENT_ERRORS.into(), columns, rows })
}

fn row(
    run: &RunView<'_>,
    name: &str,
    (invoked, some_succeeded, failed): (usize, bool, Vec<usize>),
) -> Option<Vec<String>> {
    // A working service declines most of these, and a client program may use any label for that.
    let is_contended = some_succeeded && matches!(name, "cas" | "acquire" | "renew" | "release" | "transfer");
    let is_error = |operation: &OperationRef<'_>| !is_contended || operation.outcome == Outcome::Info;
    let errors = || failed.iter().map(|at| run.operation(*at)).filter(is_error).filter_map(|one| one.error_name());
    let count = errors().count();
    if count * 2 <= invoked || count < if some_succeeded { MIN_ERRORS } else { 2 } {
        return None;
    }
    // Replies that differ only in keys, addresses or revisions count as one.
    let mut replies: BTreeMap<String, (usize, &str)> = BTreeMap::new();
    for error in errors() {
        replies.entry(text::without_numbers(error)).or_insert((0, error)).0 += 1;
    }
    let (_, reply) = replies.values().max_by_key(|(count, _)| *count)?;
    Some(vec![name.into(), count.to_string(), invoked.to_string(), quote(reply)])
}

/// One line of bounded length, in which control characters are visible.
pub(crate) fn quote(reply: &str) -> String {
    let visible = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    let mut characters = reply.chars();
    let line: String = characters.by_ref().take(MAX_QUOTE).map(visible).collect();
    if characters.next().is_some() { line + "…" } else { line }
}
