//! Counts unhandled client errors.
//!
//! Follows Jepsen's `checker/unhandled-exceptions`: indeterminate operations are grouped by error, most frequent first.
//! Such errors reflect the test client rather than the target, so the verdict is always valid. Digits are ignored when
//! grouping, and exceptions are grouped by class, as in Jepsen. Expected linear time.

use std::collections::BTreeMap;

use duress_checker_api::{Run, Settings, Table, text};
use duress_core::history::{Outcome, Value};
use duress_core::text::shorten;

use crate::describe::describe_op;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const EXCEPTIONS: InvariantChecker = InvariantChecker {
    name: "exceptions",
    description: "errors of indeterminate operations, grouped and counted: any operations",
    check,
};

/// Maximum number of error kinds listed.
const MAX_LISTED: usize = 50;

/// Maximum length of an error kind, in characters.
const MAX_KIND_CHARS: usize = 120;

/// The errors that differ only in their numbers.
struct ErrorKind {
    /// The first error. Its digits are kept, because the mask would not recognize a secret without them.
    example: String,
    count: usize,
    /// The index of the first operation.
    first: usize,
}

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut kinds: BTreeMap<String, ErrorKind> = BTreeMap::new();
    let mut incomplete = 0;
    for (at, operation) in history.operations.iter().enumerate().filter(|(_, o)| o.outcome == Outcome::Info) {
        let Some(error) = &operation.error else {
            incomplete += usize::from(operation.completed.is_none());
            continue;
        };
        let example = describe_error(error);
        kinds.entry(without_digits(&example)).or_insert(ErrorKind { example, count: 0, first: at }).count += 1;
    }
    let mut kinds: Vec<ErrorKind> = kinds.into_values().collect();
    kinds.sort_by_key(|kind| std::cmp::Reverse(kind.count));
    let total = kinds.iter().map(|kind| kind.count).sum();
    findings.metric("errors", total);
    findings.metric("kinds", kinds.len());
    findings.metric("never_completed", incomplete);
    findings.valid_summary = match kinds.first() {
        None => "No indeterminate operation has an error.".into(),
        Some(ErrorKind { example, count, .. }) => {
            let all = text::count(total, "indeterminate operation");
            format!(
                "{all} with an error, of {}; most common ({}): {example}.",
                text::count(kinds.len(), "kind"),
                text::count(*count, "time")
            )
        }
    };
    let row = |kind: &ErrorKind| {
        vec![kind.count.to_string(), kind.example.clone(), describe_op(&history.operations[kind.first])]
    };
    if !kinds.is_empty() {
        findings.tables.push(Table {
            title: "Errors".into(),
            columns: ["times", "error", "first"].map(Into::into).into(),
            rows: kinds.iter().take(MAX_LISTED).map(row).collect(),
        });
    }
    Ok(findings)
}

fn describe_error(error: &Value) -> String {
    // An exception as Clojure prints it: a map with its class, or its class and a message.
    let class = ["type", "class"].into_iter().find_map(|field| error.get(field));
    shorten(&class.unwrap_or(error).to_string(), MAX_KIND_CHARS).into_owned()
}

/// The text with `#` for each number.
fn without_digits(text: &str) -> String {
    let mut name = String::new();
    for c in text.chars() {
        match c {
            '0'..='9' if name.ends_with('#') => {}
            '0'..='9' => name.push('#'),
            c => name.push(c),
        }
    }
    name
}
