//! Hunting with the real binary.

use std::process::Command;

use duress_kv::bugs::Bug;
use serde_json::Value;

use crate::support;

/// Hunts a scenario of `examples/bugs/`, with or without a bug, starting at `seed`.
pub(crate) fn hunt(scenario: &str, bug: Option<Bug>, seed: u64, seeds: u64, options: &[&str]) -> Value {
    hunt_with(
        &[&[&format!("examples/bugs/{scenario}.yaml"), "--runs", &seeds.to_string()], options].concat(),
        bug,
        seed,
    )
}

fn binary() -> Command {
    let mut command = support::binary();
    command.current_dir(support::root());
    command
}

/// Hunts with any arguments.
pub(crate) fn hunt_with(arguments: &[&str], bug: Option<Bug>, seed: u64) -> Value {
    let out = tempfile::tempdir().expect("a temporary folder can be made");
    let scenario = arguments.join(" ");
    let mut command = binary();
    command.args(["hunt", "--json", "--no-report", "--bug", bug.map_or("none", Bug::name)]).args(arguments);
    command.args(["--seed", &seed.to_string()]).arg("--runs-dir").arg(out.path());
    let output = command.output().expect("duress can be started");
    let stderr = || String::from_utf8_lossy(&output.stderr).into_owned();
    let results: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{scenario}: {e}: {}", stderr()));
    let is_rarely_triggered = || {
        let header = std::fs::read_to_string(support::root().join(arguments[0])).unwrap_or_default();
        let reasons = results["as_written"]["reasons"].to_string();
        header.contains("so a hunt is unknown") && reasons.contains("the trigger never fired")
    };
    let wanted = match results["verdict"].as_str() {
        _ if results["failed"] != 0 => 1,
        Some("unknown") if is_rarely_triggered() => 2,
        _ => 0,
    };
    assert_eq!(output.status.code(), Some(wanted), "{scenario}: {}", stderr());
    if let Some(bug) = bug {
        results["findings"].as_array().into_iter().flatten().for_each(|finding| needs(bug, finding));
    }
    results
}

/// The shrunk case must pass without the bug. Otherwise the violation is an artifact.
fn needs(bug: Bug, finding: &Value) {
    let file = finding["repro"].as_str().expect("every finding has a file");
    let with = std::fs::read_to_string(file).expect("the repro is readable");
    let planted = format!("bug: {}", bug.name());
    assert!(with.contains(&planted), "{with}");
    std::fs::write(file, with.replace(&planted, "bug: none")).expect("the repro is writable");
    let output = binary().args(["replay", file, "--search", "0s"]).output().expect("duress starts");
    // Exit code 2: the trace differs, and there is no violation.
    assert_eq!(output.status.code(), Some(2), "{}\n{with}", String::from_utf8_lossy(&output.stdout));
}
