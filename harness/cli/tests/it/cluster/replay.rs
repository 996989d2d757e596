//! Findings of the simulator, played on a real cluster.

use duress_testkit::requires;

use crate::support::{Workspace, share_machine};

/// A partition of several seconds almost always reproduces the split brain on real processes.
#[requires("userns")]
#[test]
fn a_split_brain_found_by_a_hunt_shows_in_reality() {
    let workspace = Workspace::with_examples();
    let hunt = workspace.json("hunt examples/atc-split-brain.yaml --seed 1 --runs 50 --no-report", 1);
    let mut findings = hunt["findings"].as_array().unwrap().iter();
    let repro = findings.find(|finding| finding["property"] == "split-brain").unwrap()["repro"].as_str().unwrap();
    let _machine = share_machine();
    let text = workspace.text(&format!("replay {repro} --backend local --runs 3"), 1);
    let shows = |count| text.contains(&format!("split-brain violation reproduced in {count} of 3 real runs"));
    assert!((1..=3).any(shows) && text.contains("3 of 3: "), "{text}");
}
