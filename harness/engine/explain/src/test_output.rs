//! Finds the failed assertion in the output of a test.

use duress_checker_api::Report;
use duress_core::history::Time;
use duress_stream::Detail;

use crate::selection::Selection;

/// The checker of test commands.
pub(crate) const CHECKER: &str = "commands";
const MAX_LINES: usize = 4;
/// The number of last lines that stand for an output without a known kind of assertion.
const LAST_LINES: usize = 2;

/// The starts of the lines with which pytest, unittest, `go test`, `cargo test` and Jest report a failure.
#[rustfmt::skip]
const STARTS: [&str; 12] = [
    "E  ", "FAIL: ", "ERROR: ", "--- FAIL", "panic: ", "fatal error: ", "assertion ", "left:", "right:", 
    "Expected:", "Received:", "● ",
];
/// The same for parts of lines.
const PARTS: [&str; 6] = ["Error: ", "Exception: ", "AssertionError", ": Assertion `", "_test.go:", "panicked at"];

/// Adds the assertion of the last test that failed before the violation.
pub(crate) fn add(selection: &mut Selection<'_>, report: &Report) {
    if report.checker != CHECKER {
        return;
    }
    let is_output = |detail: &Detail| matches!(detail, Detail::TestOutput { .. });
    let Some((_, last)) = selection.between(Time(0), selection.end).rfind(|(_, event)| is_output(&event.detail)) else {
        return;
    };
    let Some(ended) = last.time else { return };
    let mut all = Vec::new();
    let mut assertions = Vec::new();
    let mut is_in_traceback = false;
    for (position, event) in selection.between(ended, ended) {
        let Detail::TestOutput { text, .. } = &event.detail else { continue };
        all.push(position);
        // The frames of a Python traceback are indented, and its exception is not.
        let is_exception = is_in_traceback && !text.starts_with(' ');
        is_in_traceback = text.starts_with("Traceback ") || (is_in_traceback && !is_exception);
        if is_exception || is_assertion(text) {
            assertions.push(position);
        }
    }
    if assertions.is_empty() {
        assertions = all.split_off(all.len().saturating_sub(LAST_LINES));
    }
    for position in assertions.into_iter().take(MAX_LINES) {
        selection.add(position);
    }
}

fn is_assertion(line: &str) -> bool {
    let line = line.trim_start();
    // A frame of a goroutine's stack has no message after its file and line.
    if line.starts_with("\\t") && line.contains(".go:") && !line.contains(": ") {
        return false;
    }
    STARTS.iter().any(|start| line.starts_with(start)) || PARTS.iter().any(|part| line.contains(part))
}
