//! Findings of the simulator, played on a real cluster.

use duress_testkit::requires;

use crate::support::{duress, finish, printed, share_machine};

/// A partition of several seconds almost always reproduces the split brain on real processes.
#[requires("userns")]
#[test]
fn a_split_brain_found_by_a_hunt_shows_in_reality() {
    let out = tempfile::tempdir().unwrap();
    let kept = out.path().to_str().unwrap();
    let hunt = ["hunt", "examples/atc-split-brain.yaml", "--seed", "1", "--runs", "50", "--shrink", "2s", "--json"];
    let output = finish(duress(&[&hunt[..], &["--runs-dir", kept]].concat()));
    let hunted: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let findings = hunted["findings"].as_array().unwrap();
    let split = findings.iter().find(|finding| finding["property"] == "split-brain").unwrap();
    let repro = split["repro"].as_str().unwrap();
    let _machine = share_machine();
    let args = ["replay", repro, "--backend", "local", "--runs", "3", "--runs-dir", kept];
    let output = finish(duress(&args));
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(1), "{text}");
    let shows =
        (1..=3).any(|count| text.contains(&format!("split-brain violation reproduced in {count} of 3 real runs")));
    assert!(shows && text.contains("3 of 3: "), "{text}");
}
