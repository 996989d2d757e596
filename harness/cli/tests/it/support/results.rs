//! Reads the structured results of a run.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::Value;

/// The `results.json` of a run directory.
#[track_caller]
pub(crate) fn stored_results(run: &Path) -> Value {
    let text = fs::read(run.join("results.json")).unwrap_or_else(|error| panic!("{}: {error}", run.display()));
    serde_json::from_slice(&text).unwrap()
}

/// The events in the `history.jsonl` of a run directory. A run in progress may have written half of its last line.
pub(crate) fn stored_history(run: &Path) -> Vec<Value> {
    let text = fs::read_to_string(run.join("history.jsonl")).unwrap_or_default();
    text.split_inclusive('\n').filter(|line| line.ends_with('\n')).map(|line| line.parse().unwrap()).collect()
}

/// The properties of a hunt's findings, sorted and separated by spaces.
pub(crate) fn violated_properties(hunt: &Value) -> String {
    let findings = hunt["findings"].as_array().unwrap();
    let properties: BTreeSet<&str> = findings.iter().map(|finding| finding["property"].as_str().unwrap()).collect();
    Vec::from_iter(properties).join(" ")
}

/// The report of one checker in a `results` object.
#[track_caller]
pub(crate) fn report<'a>(results: &'a Value, checker: &str) -> &'a Value {
    let mut reports = results["reports"].as_array().into_iter().flatten();
    reports.find(|report| report["checker"] == checker).unwrap_or_else(|| panic!("no {checker} in {results:#}"))
}

#[track_caller]
pub(crate) fn assert_verdict(results: &Value, checker: &str, verdict: &str) {
    let report = report(results, checker);
    assert_eq!(report["verdict"], verdict, "{report:#}");
}
