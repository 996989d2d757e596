//! Counts unhandled client errors.
//!
//! Follows Jepsen's `checker/unhandled-exceptions`: indeterminate operations are grouped by error, most frequent first.
//! Such errors reflect the test client rather than the target, so the verdict is always valid. Digits are ignored when
//! grouping, and exceptions are grouped by class, as in Jepsen. Expected linear time.

use std::collections::BTreeMap;

use duress_checker_api::{Run, Settings, Table, text};
use duress_core::history::{Outcome, Value};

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

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    // kind → (count, first operation)
    let mut kinds: BTreeMap<String, (usize, usize)> = BTreeMap::new();
    let mut incomplete = 0;
    for (at, operation) in history.operations.iter().enumerate().filter(|(_, o)| o.outcome == Outcome::Info) {
        match &operation.error {
            Some(error) => kinds.entry(kind(error)).or_insert((0, at)).0 += 1,
            None => incomplete += usize::from(operation.completed.is_none()),
        }
    }
    let mut kinds: Vec<(String, (usize, usize))> = kinds.into_iter().collect();
    kinds.sort_by_key(|(_, (count, _))| std::cmp::Reverse(*count));
    let total = kinds.iter().map(|(_, (n, _))| n).sum();
    findings.metric("errors", total);
    findings.metric("kinds", kinds.len());
    findings.metric("never_completed", incomplete);
    findings.valid_summary = match kinds.first() {
        None => "No indeterminate operation has an error.".into(),
        Some((kind, (n, _))) => {
            let all = text::count(total, "indeterminate operation");
            format!(
                "{all} with an error, of {}; most common ({}): {kind}.",
                text::count(kinds.len(), "kind"),
                text::count(*n, "time")
            )
        }
    };
    let row = |(kind, (n, first)): &(String, (usize, usize))| {
        vec![n.to_string(), kind.clone(), describe_op(&history.operations[*first])]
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

/// The grouping key of an error: its truncated text with digits masked.
fn kind(error: &Value) -> String {
    // An exception as Clojure prints it: a map with its class, or its class and a message.
    let class = ["type", "class"].into_iter().find_map(|field| error.get(field));
    let text = class.unwrap_or(error).to_string();
    let mut name = String::new();
    for c in text.chars().take(MAX_KIND_CHARS) {
        match c {
            '0'..='9' if name.ends_with('#') => {}
            '0'..='9' => name.push('#'),
            c => name.push(c),
        }
    }
    name
}
