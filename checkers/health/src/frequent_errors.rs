//! Quotes the server's reply for each kind of operation that mostly fails, which is often a mistake in a template.

use std::collections::BTreeMap;

use duress_checker_api::{RunView, Table, text};
use duress_core::history::{Function, OperationRef, Outcome};
use duress_core::text::shorten;

use crate::load::is_declined;

/// The title of the table whose rows are an operation, its numbers of errors and invocations, and a reply.
const FREQUENT_ERRORS: &str = "Frequent errors";
/// The fewest errors that are worth quoting, unless no operation of the kind succeeded.
const MIN_ERRORS: usize = 5;
/// The maximum length of a quote, in characters.
const MAX_QUOTE: usize = 300;

/// The invocations of one function.
#[derive(Default)]
pub(crate) struct Attempts {
    invoked: usize,
    some_succeeded: bool,
    /// The operations that ended in an error.
    failed: Vec<usize>,
}

impl Attempts {
    #[inline(always)]
    pub(crate) fn add(&mut self, at: usize, operation: OperationRef<'_>) {
        self.invoked += 1;
        if operation.outcome == Outcome::Ok {
            self.some_succeeded = true;
        } else if !is_declined(operation) {
            self.failed.push(at);
        }
    }
}

pub(crate) fn table(run: &RunView<'_>, attempts: &[(&Function, Attempts)]) -> Option<Table> {
    let mut rows: Vec<_> = attempts.iter().filter_map(|(f, attempts)| row(run, f.name(), attempts)).collect();
    rows.sort();
    let columns = ["operation", "errors", "invoked", "most frequent reply"].map(Into::into).into();
    (!rows.is_empty()).then(|| Table { title: FREQUENT_ERRORS.into(), columns, rows })
}

fn row(
    run: &RunView<'_>,
    name: &str,
    &Attempts { invoked, some_succeeded, ref failed }: &Attempts,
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
    shorten(reply, MAX_QUOTE).chars().map(visible).collect()
}
