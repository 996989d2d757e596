//! Hunts count the basic blocks of native programs, and the breakpoints change no run.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use super::runtimes::{test_node, tokio_node, tool};
use crate::support::{Workspace, finish, printed};

const TRAPS: &str = "\
target: {kind: maelstrom, nodes: 2, command: ['{here}/traps', '{here}/libtraps.so'], serves: echo}
workload: {kind: echo, rate: 20}
faults: none
";

fn traps() -> Workspace {
    let workspace = test_node(&["traps.c"]);
    tool(&workspace, "cc", &["-s", "-pthread", "-o", "traps", "traps.c", "-ldl"]);
    tool(&workspace, "cc", &["-s", "-pthread", "-o", "libtraps.so", "-shared", "-fPIC", "traps.c"]);
    workspace.write("traps.yaml", TRAPS);
    workspace
}

/// Returns the hunt's details, and whether it has given up its coverage. A hunt does so if its first seed has different
/// traces with and without breakpoints.
fn hunt(workspace: &Workspace, name: &str, options: &str) -> (Value, bool) {
    let line = format!("hunt {name}.yaml --backend sim --json --duration 1s --seed 1 --faults none --jobs 1 {options}");
    let output = finish(workspace.command(&line));
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    let hunt: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(hunt["nondeterminism"], Value::Null);
    let directory = workspace.path(hunt["directory"].as_str().unwrap());
    let files = fs::read_dir(directory.join("blocks")).unwrap().map(|entry| entry.unwrap().path());
    assert_eq!(files.filter(|file| file.extension().is_some_and(|extension| extension == "text")).count(), 0);
    (hunt, directory.join("blocks/disabled").exists())
}

fn assert_covered(workspace: &Workspace, name: &str, options: &str, at_least: u64) -> Value {
    let (hunt, gave_up) = hunt(workspace, name, options);
    let [reached, known] = ["blocks_reached", "blocks_known"].map(|field| hunt["real"][field].as_u64().unwrap_or(0));
    assert!(!gave_up && (at_least..known).contains(&reached), "{hunt:#}");
    hunt
}

#[requires("userns")]
#[test]
fn a_c_program_notices_no_breakpoint_and_a_resumed_hunt_keeps_its_blocks() {
    let workspace = traps();
    // A curve needs three points.
    let first = assert_covered(&workspace, "traps", "--runs 3", 30);
    assert!(workspace.read(first["report"].as_str().unwrap()).contains("basic blocks reached"));
    let resumed = assert_covered(&workspace, "traps", "--runs 4 --resume --no-report", 30);

    let new_blocks = |line: &str| {
        let run: Value = serde_json::from_str(line).unwrap();
        let bursts = run["outcome"]["simulation"]["blocks"]["bursts"].as_array().unwrap();
        bursts.iter().map(|burst| burst["blocks"].as_u64().unwrap()).sum()
    };
    let journal = workspace.read(&format!("{}/runs.jsonl", resumed["directory"].as_str().unwrap()));
    let counts: Vec<u64> = journal.lines().map(new_blocks).collect();
    assert!(counts[0] >= 30 && counts[3] < 10, "{counts:?}");
    assert_eq!(resumed["real"]["blocks_reached"], counts.iter().sum::<u64>(), "{counts:?}");
}

#[requires("userns")]
#[test]
fn a_program_that_verifies_its_code_is_hunted_without_coverage() {
    let (hunt, gave_up) = hunt(&traps(), "traps", "--runs 1 --no-report --set target.environment.CHECKSUM=yes");
    assert!(gave_up && hunt["real"]["blocks_reached"].is_null(), "{hunt:#}");
}

#[requires("userns")]
#[test]
fn only_a_long_hunt_covers_a_large_program() {
    let workspace = traps();
    let program = fs::File::options().write(true).open(workspace.path("traps")).unwrap();
    program.set_len(70_000_000).unwrap();
    let (short, gave_up) = hunt(&workspace, "traps", "--runs 1 --no-report --time-limit 45s");
    let long = assert_covered(&workspace, "traps", "--runs 1 --no-report --time-limit 10m", 30);
    let [short, long] = [short, long].map(|hunt| hunt["real"]["blocks_known"].as_u64().unwrap_or(0));
    assert!(!gave_up && short < long, "{short} and {long} blocks");
}

#[requires("userns", "go")]
#[test]
fn go() {
    let workspace = test_node(&["go.yaml", "node.go"]);
    tool(&workspace, "go", &["build", "-ldflags=-s", "-o", "go-node", "node.go"]);
    assert_covered(&workspace, "go", "--runs 1 --no-report", 2_000);
}

#[requires("userns")]
#[test]
fn tokio() {
    assert_covered(&tokio_node(), "tokio", "--runs 1 --no-report", 2_000);
}
