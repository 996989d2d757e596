//! The files of hunts, suites and validations in format 1: checkpoints, journals, results and shards.

use serde_json::{Value, json};

use super::{history, items, names, rename, take};

/// The first format with the current names.
const FORMAT: u64 = 2;

fn is_old(document: &Value) -> bool {
    document.is_object() && document["format"].as_u64().is_none_or(|format| format < FORMAT)
}

/// Upgrades a `checkpoint.json`.
pub fn upgrade_checkpoint(checkpoint: &mut Value) {
    if is_old(checkpoint) {
        upgrade_totals(checkpoint);
    }
}

/// Upgrades the result file of a shard.
pub fn upgrade_shard(shard: &mut Value) {
    if shard["duress_shard"] != 1 {
        return;
    }
    shard["duress_shard"] = FORMAT.into();
    if let Some(totals) = shard.pointer_mut("/result/hunt") {
        upgrade_totals(totals);
    }
    for entry in values(shard, "/result/suite/entries") {
        entry.get_mut("result").into_iter().for_each(upgrade_suite_entry);
    }
    for cell in values(shard, "/result/matrix/cells") {
        items(cell, "findings").iter_mut().for_each(upgrade_stored_finding);
    }
}

/// Upgrades the result of a suite's entry, such as a line of `suite.jsonl`.
pub fn upgrade_suite_entry(entry: &mut Value) {
    rename(entry, &[("summary", "words"), ("violated", "broken"), ("counterexample", "story"), ("rerun", "again")]);
}

/// Upgrades a line of `runs.jsonl`, wherever it has the event of a fault.
pub fn upgrade_journal_line(line: &mut Value) {
    if let (Some(kind), Some(what), true) = (line["kind"].as_str(), line["what"].as_str(), line["stage"].is_string()) {
        let current = [names::current(kind).to_owned(), history::description(what)];
        [line["kind"], line["what"]] = current.map(Value::from);
        return;
    }
    match line {
        Value::Array(items) => items.iter_mut().for_each(upgrade_journal_line),
        Value::Object(fields) => fields.values_mut().for_each(upgrade_journal_line),
        _ => {}
    }
}

/// Upgrades the findings and the entries in a `hunt.json`, a `validate.json` or a `summary.json`. Nothing reads their
/// other fields that have changed.
pub fn upgrade_results(results: &mut Value) {
    if !is_old(results) {
        return;
    }
    if let Some(hunt) = results.get_mut("hunt") {
        upgrade_results(hunt);
    }
    items(results, "entries").iter_mut().for_each(upgrade_suite_entry);
    for finding in items(results, "findings") {
        rename(finding, &[("counterexample", "story")]);
        for size in ["before", "after"] {
            finding
                .get_mut(size)
                .into_iter()
                .for_each(|size| rename(size, &[("random_messages", "messages_left_to_chance")]));
        }
        // Only a merge had this field, and called the lowest seed `seed`.
        if finding.get("repro_seed").is_some() {
            rename(finding, &[("first_seed", "seed"), ("seed", "repro_seed")]);
        }
    }
}

/// Whether a summary is that of a boundary search with a valid verdict. Up to version 0.2, nothing else says so.
pub fn is_boundary_search(summary: &str) -> bool {
    ["SAFE from ", "The largest safe ", "The smallest safe "].iter().any(|start| summary.starts_with(start))
}

fn values<'a>(document: &'a mut Value, pointer: &str) -> impl Iterator<Item = &'a mut Value> {
    document.pointer_mut(pointer).and_then(Value::as_object_mut).into_iter().flat_map(|map| map.values_mut())
}

fn upgrade_totals(totals: &mut Value) {
    items(totals, "findings").iter_mut().for_each(upgrade_stored_finding);
    rename_keys(totals, "/coverage", situation);
    rename_keys(totals, "/processes/faults", |kind| names::current(kind).into());
}

fn rename_keys(document: &mut Value, pointer: &str, current: fn(&str) -> String) {
    if let Some(Value::Object(counts)) = document.pointer_mut(pointer) {
        *counts = std::mem::take(counts).into_iter().map(|(key, count)| (current(&key), count)).collect();
    }
}

/// The current key of a situation: its event, its role and its state. A role is in the target's own words.
fn situation(key: &str) -> String {
    let Some((event, rest)) = key.split_once('/') else { return key.into() };
    let event = match event {
        "died of want of memory" => "out-of-memory kill",
        "in flight lost" => "messages lost",
        kind => names::current(kind),
    };
    match rest.strip_prefix("nobody/") {
        Some(state) => format!("{event}/no match/{state}"),
        None => format!("{event}/{rest}"),
    }
}

fn upgrade_stored_finding(finding: &mut Value) {
    if !finding.is_object() {
        return;
    }
    let renamed =
        [("first_seed", "seed"), ("seed", "repro_seed"), ("repro_text", "repro"), ("history_text", "history")];
    rename(finding, &renamed);
    finding["seed_repeats"] = (take(finding, "needs_repro") != Some(true.into())).into();
    let [faults, nodes, operations] = ["faults", "nodes", "operations"].map(|size| take(finding, size));
    finding["after"] = json!({"faults": faults, "nodes": nodes, "operations": operations});
}
