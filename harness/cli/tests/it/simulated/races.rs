//! Preemptions at instructions show races between threads, and replay exactly.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::tool;
use crate::support::{Workspace, root, violated_properties};

const HUNT: &str = "hunt tickets.yaml --backend sim --jobs 1 --also preempt --search guided --no-report";

fn tickets() -> Workspace {
    let workspace = Workspace::new();
    for file in ["tickets.c", "tickets.yaml"] {
        fs::copy(root().join("harness/cli/tests/programs/races").join(file), workspace.path(file)).unwrap();
    }
    tool(&workspace, "cc", &["-g", "-O1", "-pthread", "-o", "tickets", "tickets.c"]);
    workspace
}

/// Whether a line of a finding's explanation names the line of the source that has this comment.
pub(super) fn shows_line(workspace: &Workspace, source: &str, finding: &Value, comment: &str) -> bool {
    let number = workspace.read(source).lines().position(|line| line.contains(comment)).unwrap() + 1;
    finding["excerpt"].to_string().contains(&format!("{source}:{number}"))
}

#[requires("userns", "cc")]
#[test]
fn an_unlocked_increment_shrinks_to_one_preemption_that_replays() {
    let workspace = tickets();
    let hunt = workspace.json(&format!("{HUNT} --runs 4 --confirm 1 --set target.environment.BUG=increment"), 1);
    let finding = &hunt["findings"][0];
    assert_eq!(violated_properties(&hunt), "unique-ids");
    assert_eq!(finding["excerpt"].to_string().matches("is preempted").count(), 1, "{finding:#}");
    assert!(shows_line(&workspace, "tickets.c", finding, "the racy store"), "{finding:#}");

    let replay = format!("replay {} --allow-programs", finding["repro"].as_str().unwrap());
    assert_eq!(workspace.json(&replay, 1)["same_run"], true);

    // Other builds lack the repro's instruction, so the check preempts anywhere in its function.
    let check = format!("{replay} --check-fix");
    tool(&workspace, "cc", &["-g", "-O0", "-pthread", "-o", "tickets", "tickets.c"]);
    workspace.json(&check, 1);
    workspace.write("tickets.c", &workspace.read("tickets.c").replace("? issue_unlocked()", "? issue_locked(false)"));
    tool(&workspace, "cc", &["-g", "-O1", "-pthread", "-o", "tickets", "tickets.c"]);
    workspace.json(&check, 0);
}

#[requires("userns", "cc")]
#[test]
fn a_deadlock_shows_the_lock_for_which_its_threads_wait() {
    let workspace = tickets();
    let options = "--runs 4 --shrink 0s --confirm 1 --set target.environment.BUG=lock-order";
    let hunt = workspace.json(&format!("{HUNT} {options}"), 1);
    assert_eq!(violated_properties(&hunt), "unavailable");
    assert!(shows_line(&workspace, "tickets.c", &hunt["findings"][0], "the second lock"), "{hunt:#}");
}

#[requires("userns", "cc")]
#[test]
fn a_default_hunt_preempts_threads_unless_it_may_add_no_faults() {
    let workspace = tickets();
    for (options, is_preempted) in [("", true), ("--also none", false)] {
        let line =
            format!("hunt tickets.yaml --backend sim --jobs 1 --search guided --faults pause --runs 4 {options}");
        let hunt = workspace.json(&format!("{line} --no-report"), 0);
        assert_eq!(hunt["real"]["faults"]["preempt"].as_u64() > Some(0), is_preempted, "{hunt:#}");
    }
}

#[requires("userns", "cc")]
#[test]
fn a_server_without_a_race_is_valid() {
    let hunt = tickets().json(&format!("{HUNT} --runs 4"), 0);
    assert!(hunt["real"]["faults"]["preempt"].as_u64() > Some(20), "{hunt:#}");
}

#[requires("userns", "cc")]
#[test]
fn a_scripted_preemption_counts_only_if_it_holds_a_thread() {
    let workspace = tickets();
    let scenario = workspace.read("tickets.yaml");
    for (keys, code) in [
        ("code: pthread_mutex_lock, nth: 3", 0),
        ("code: pthread_mutex_lock, nth: 4000", 2),
        ("code: missing_function", 2),
        ("code: pthread_mutex_lock, nth: 3, share: 5%", 255),
    ] {
        let faults = format!("faults: [{{at: 100ms, duration: 500ms, preempt: {{hosts: n1, by: 5ms, {keys}}}}}]");
        workspace.write("s.yaml", &scenario.replace("faults: none", &faults));
        assert_eq!(workspace.run("run s.yaml --backend sim --no-report --json").0, code, "{keys}");
    }
}
