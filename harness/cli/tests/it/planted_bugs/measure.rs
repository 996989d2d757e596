//! Measures how soon each bug is found and how many runs are clean without it, and stores the data.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::cases::{CONTROLS, ROWS, Row};
use super::hunt::hunt_with;
use crate::support::root;

/// The distance between starting seeds.
pub(crate) const APART: u64 = 10_000_000;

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

/// The stored time limit of a kind of hunt. On an idle machine, one thread gets as much CPU time.
fn time_limit(kind: &str) -> String {
    format!("{}s", stored()["limits"][kind])
}

/// Applies the name filter in `MEASURE`, if it is set.
fn asked(name: &str) -> bool {
    std::env::var("MEASURE").map_or(true, |wanted| name.contains(&wanted))
}

#[test]
#[ignore = "takes about 25 minutes"]
fn measure_how_soon_bugs_are_found() {
    for row in ROWS.iter().filter(|row| asked(&name(row))) {
        let configuration = row.unhinted();
        let limit = time_limit("unhinted");
        let mut arguments = vec!["--target", row.mode.name(), "--time-limit", &limit, "--jobs", "1", "--shrink", "0s"];
        arguments.extend(configuration.iter().map(String::as_str));
        let mut runs = Vec::new();
        let mut seconds = Vec::new();
        for start in 1..=3 {
            let hunt = hunt_with(&arguments, Some(row.bug), start * APART);
            // Null stands for a hunt without a finding, which ends the row.
            let found = Some(&hunt).filter(|hunt| hunt["failed"] != 0);
            runs.push(found.and_then(|hunt| hunt["runs"].as_u64()));
            seconds.push(found.and_then(|hunt| hunt["elapsed_s"].as_f64()).map(|time| (time * 100.0).round() / 100.0));
            if found.is_none() {
                break;
            }
        }
        let entry = json!({ "runs": runs, "seconds": seconds });
        println!("{}: {entry}", name(row));
        store("unhinted", &name(row), entry);
    }
}

#[test]
#[ignore = "takes some minutes"]
fn measure_that_guided_hunts_are_clean() {
    for control in CONTROLS.into_iter().filter(|control| asked(control)) {
        let limit = time_limit("controls");
        let results = hunt_with(
            &Vec::from_iter(control.split(' ').chain(["--time-limit", limit.as_str(), "--jobs", "1"])),
            None,
            1,
        );
        let entry = json!({ "runs": results["runs"], "failed": results["failed"] });
        println!("{control}: {entry}");
        store("controls", control, entry);
        assert_eq!(results["failed"], 0, "{control}: {}", results["findings"]);
    }
}
