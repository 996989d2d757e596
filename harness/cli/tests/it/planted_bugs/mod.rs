//! The tester, tested: `duress hunt` finds every planted bug with the scenario that is named for it,
//! within a stated number of seeds, and finds nothing in the same scenario without the bug.
//!
//! `docs/bugs.md` is written from the catalogue, the table in `cases.rs` and `docs/bugs-detected.json`,
//! by `cargo xtask docs`. The ignored tests regenerate the
//! JSON file, one after the other: `cargo test -p duress-cli planted_bugs::measure -- --ignored --test-threads 1`.
//! `DURESS_TEST_BINARY` names a release build to measure, and `MEASURE=vote` filters by name.

mod cases;
mod document;
mod hunt;
mod measure;

use duress_kv::bugs::{Bug, Mode};

use cases::{ROWS, SAFE, scenarios};
use hunt::hunt;

use crate::support::violated_properties;

#[test]
fn every_bug_of_every_mode_has_a_row() {
    let rows: Vec<(Bug, Mode)> = ROWS.iter().map(|row| (row.bug, row.mode)).collect();
    let bugs: Vec<(Bug, Mode)> =
        Bug::ALL.iter().flat_map(|bug| bug.modes().iter().map(move |mode| (*bug, *mode))).collect();
    assert_eq!(rows, bugs);
    assert!(Bug::ALL.len() >= 24);
}

/// Starts at the first measured seed, so the result is deterministic.
#[test]
fn every_bug_is_found() {
    let mut unexpected = Vec::new();
    for row in ROWS {
        let Some(seeds) = row.seeds else { continue };
        let results = hunt(row.scenario, Some(row.bug), measure::APART, seeds, &["--shrink", "0s"]);
        let found = violated_properties(&results);
        if found != row.findings {
            unexpected.push(format!("{:?} in {}: found `{found}`, not `{}`", row.bug, row.scenario, row.findings));
        }
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
}

#[test]
fn every_twin_is_clean() {
    for scenario in scenarios() {
        let results = hunt(scenario, None, 1, 100, &["--shrink", "0s"]);
        assert_eq!(results["failed"], 0, "{scenario} without a bug: {}", results["findings"]);
        assert!(results["clean"].as_u64() >= Some(90), "{scenario}: {}", results["statistics"]);
    }
}

/// A workload's checker must suit every configuration. For example, an oracle node stores no elements.
#[test]
fn every_safe_configuration_is_clean_with_every_workload() {
    let of_all = "lock set set-removes";
    let of_logs = "counter queue append-log bank unique-ids multi-register list-append rw-register write-skew";
    for scenario in SAFE {
        let more = if ["safe-quorum", "safe-read-one"].contains(&scenario) { "" } else { of_logs };
        for workload in of_all.split_whitespace().chain(more.split_whitespace()) {
            // The run as written has most of the cost, and a busy machine needs more than the default time to check it.
            let options = ["--workload", workload, "--shrink=0s", "--duration=10s", "--set=limits.check_time=10m"];
            let results = hunt(scenario, None, 1, 10, &options);
            assert_eq!(results["failed"], 0, "{scenario}, {workload}: {}", results["findings"]);
            assert!(results["clean"].as_u64() >= Some(9), "{scenario}, {workload}: {}", results["reasons"]);
        }
    }
}

/// The expected content of `docs/bugs.md`.
pub(crate) fn page() -> String {
    document::document(&measure::stored())
}
