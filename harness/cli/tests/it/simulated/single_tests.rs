//! A hunt of a command without a project.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use super::races::shows_line;
use super::runtimes::tool;
use crate::support::{Workspace, root};

const HUNT: &str = "hunt --seed 1 --jobs 1 --no-report --json";

pub(super) fn flaky() -> Workspace {
    let workspace = Workspace::new();
    fs::copy(root().join("harness/cli/tests/programs/races/flaky.c"), workspace.path("flaky.c")).unwrap();
    tool(&workspace, "cc", &["-g", "-pthread", "-o", "flaky", "flaky.c"]);
    workspace
}

/// Hunts in one case of the program, and checks the exit code.
#[track_caller]
pub(super) fn hunt(workspace: &Workspace, options: &str, case: &str, code: i32) -> Value {
    let (actual, results) = workspace.run(&format!("{HUNT} {options} -- ./flaky {case}"));
    assert_eq!(actual, code, "{results:#}");
    results
}

#[requires("userns", "cc")]
#[test]
fn a_race_behind_another_preemption_is_found_and_replays_from_a_bundle() {
    let workspace = flaky();
    let results = hunt(&workspace, "--runs 600 --confirm 0", "late-put", 1);
    let finding = &results["findings"][0];
    assert_eq!((&finding["signature"], &finding["after"]["faults"]), (&"failure".into(), &2.into()), "{finding:#}");
    assert!(shows_line(&workspace, "flaky.c", finding, "the late use"), "{finding:#}");
    assert_eq!(finding["flaky"], true, "{finding:#}");

    workspace.json(&format!("bundle {} -o bug.zip", finding["repro"].as_str().unwrap()), 0);
    let recipient = Workspace::new();
    fs::rename(workspace.path("bug.zip"), recipient.path("bug.zip")).unwrap();
    drop(workspace);
    assert_eq!(recipient.json("replay bug.zip --allow-programs", 1)["same_run"], true);
}

#[requires("userns", "cc")]
#[test]
fn the_repro_of_a_deadlock_checks_the_program_of_another_checkout() {
    let workspace = flaky();
    let checkout = flaky();
    for project in [&workspace, &checkout] {
        project.write("Makefile", "");
    }
    let results = hunt(&workspace, "--runs 200 --confirm 1", "lock-order", 1);
    let finding = &results["findings"][0];
    assert_eq!(finding["signature"], "deadlock", "{finding:#}");
    assert!(shows_line(&workspace, "flaky.c", finding, "the inner lock"), "{finding:#}");

    checkout.write("deadlock.repro.yaml", &workspace.read(finding["repro"].as_str().unwrap()));
    let check = "replay deadlock.repro.yaml --allow-programs --check-fix";
    tool(&checkout, "cc", &["-g", "-O2", "-fno-inline", "-pthread", "-o", "flaky", "flaky.c"]);
    checkout.json(check, 1);
    checkout.write("flaky.c", &checkout.read("flaky.c").replace("(&second, &first)", "(&first, &second)"));
    tool(&checkout, "cc", &["-g", "-pthread", "-o", "flaky", "flaky.c"]);
    checkout.json(check, 0);
}

#[requires("userns", "cc")]
#[test]
fn only_a_program_with_threads_is_preempted() {
    let workspace = flaky();
    for (case, is_preempted) in [("correct", true), ("one-thread", false)] {
        let results = hunt(&workspace, "--runs 6", case, 0);
        assert_eq!(results["real"]["faults"]["preempt"].as_u64() > Some(0), is_preempted, "{results:#}");
    }
}

#[requires("userns", "cc")]
#[test]
fn a_test_that_never_passes_is_not_called_flaky() {
    let workspace = flaky();
    for (case, signature) in [("fails", "failure"), ("sleeps", "timeout")] {
        let results = hunt(&workspace, "--shrink 0s --confirm 0 --set workload.within=2s", case, 1);
        let finding = &results["findings"][0];
        assert_eq!(finding["signature"], signature, "{finding:#}");
        assert_eq!(finding["flaky"], false, "{finding:#}");
    }
    let output = workspace.text("hunt --jobs 1 --no-report --shrink 0s --confirm 0 -- ./flaky fails", 1);
    assert!(output.contains("This is an ordinary failing test"), "{output}");
}

/// A simulated run begins on the first second of 2030.
#[requires("userns")]
#[test]
fn a_test_that_passes_only_without_the_simulator_is_no_finding() {
    let workspace = Workspace::new();
    workspace.write("test.sh", "[ $(date -u +%Y%m%d%H%M) != 203001010000 ]");
    let results = workspace.json(&format!("{HUNT} --shrink 0s --confirm 0 -- sh test.sh"), 2);
    assert!(results.to_string().contains("The test passes without the simulator"), "{results:#}");
}

#[requires("userns")]
#[test]
fn a_missing_program_is_a_usage_error() {
    let text = Workspace::new().text("hunt --no-report -- ./missing argument", 255);
    assert!(text.contains(r#"program "./missing" did not run"#), "{text}");
}
