//! Measures how soon each bug is found and how many runs are clean without it, and stores the data.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::cases::{ROWS, Row, scenarios};
use super::hunt::hunt;
use crate::support::root;

/// The number of starting seeds per bug.
const STARTS: u64 = 10;
/// The distance between starting seeds.
pub(crate) const APART: u64 = 10_000_000;
/// The run limit of a hunt.
const MAX_RUNS: u64 = 200_000;
/// The time limit of a hunt.
const LONGEST: &str = "60s";
/// The number of bug-free runs that each measurement adds.
const TWIN: u64 = 10_000;

const FILE: &str = "docs/bugs-detected.json";

/// The name of a row in the data.
pub(crate) fn name(row: &Row) -> String {
    format!("{} in {}", row.bug, row.mode)
}

/// The stored measurements.
pub(crate) fn stored() -> Value {
    let text = std::fs::read_to_string(root().join(FILE)).unwrap_or_else(|e| panic!("{FILE}: {e}"));
    serde_json::from_str(&text).unwrap_or_else(|e| panic!("{FILE}: {e}"))
}

fn store(section: &str, name: &str, value: Value) {
    let path = root().join(FILE);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|_| "{}".into());
    let mut data: BTreeMap<String, BTreeMap<String, Value>> = serde_json::from_str(&text).unwrap_or_default();
    data.entry(section.into()).or_default().insert(name.into(), value);
    let text = serde_json::to_string_pretty(&data).expect("plain data");
    std::fs::write(&path, text + "\n").unwrap_or_else(|e| panic!("{FILE}: {e}"));
}

/// Applies the name filter in `MEASURE`, if it is set.
fn asked(name: &str) -> bool {
    std::env::var("MEASURE").map_or(true, |wanted| name.contains(&wanted))
}

/// The finding of the first seed.
fn first(results: &Value) -> Option<&Value> {
    results["findings"].as_array()?.iter().min_by_key(|finding| finding["seed"].as_u64())
}

#[test]
#[ignore = "takes most of an hour"]
fn measure_how_soon_bugs_are_found() {
    for row in ROWS.iter().filter(|row| asked(&name(row))) {
        let (mut seeds, mut seconds) = (Vec::new(), Vec::new());
        for base in (1..=STARTS).map(|start| start * APART) {
            let results =
                hunt(row.scenario, Some(row.bug), base, MAX_RUNS, &["--time-limit", LONGEST, "--shrink", "0s"]);
            let finding = first(&results);
            seeds.push(finding.and_then(|finding| finding["seed"].as_u64()).map(|seed| seed - base + 1));
            seconds.push(finding.and_then(|_| results["elapsed_s"].as_f64()));
        }
        // Null stands for a hunt without a finding.
        let entry = json!({ "seeds": seeds, "seconds": seconds });
        println!("{}: {entry}", name(row));
        store("found", &name(row), entry);
    }
}

#[test]
#[ignore = "takes some minutes"]
fn measure_how_small_findings_become() {
    for row in ROWS.iter().filter(|row| asked(&name(row))) {
        let results = hunt(row.scenario, Some(row.bug), APART, MAX_RUNS, &["--time-limit", LONGEST, "--shrink", "30s"]);
        let finding = first(&results).unwrap_or_else(|| panic!("{} is not found", name(row)));
        let entry = json!({
            "faults": finding["faults"],
            "nodes": finding["nodes"],
            "operations": finding["operations"],
            "seconds": finding["shrunk_in_s"],
        });
        println!("{}: {entry}", name(row));
        store("shrunk", &name(row), entry);
    }
}

/// Continues from the seed after the last measured one.
#[test]
#[ignore = "takes some minutes"]
fn measure_that_twins_are_clean() {
    for scenario in scenarios().into_iter().filter(|scenario| asked(scenario)) {
        let before = stored()["twins"][scenario].clone();
        let so_far = |what: &str| before[what].as_u64().unwrap_or(0);
        let results = hunt(scenario, None, so_far("runs") + 1, TWIN, &["--keep-going", "--shrink", "0s"]);
        let sum = |what: &str| so_far(what) + results[what].as_u64().unwrap_or(0);
        let entry = json!({ "runs": sum("runs"), "failed": sum("failed"), "unknown": sum("unknown") });
        println!("{scenario}: {entry}");
        store("twins", scenario, entry);
        assert_eq!(results["failed"], 0, "{scenario}: {}", results["findings"]);
    }
}
