//! Hunting, shrinking and replaying with the real binary.

mod agreement;
mod as_written;
mod clocks;
mod guided;
mod known;
mod regressions;
mod steering;
mod textbook;

use std::collections::BTreeSet;
use std::io::read_to_string;
use std::process::Stdio;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::{TIMEOUT, Workspace, eventually, finish, kill, printed, reap, start};

/// Keeps the runs as written cheap, for a hunt without a scenario file. Varied runs are lighter still.
const SHORT: &str = "--duration 6s --rate 300";

/// Runs a hunt that must exit with `code`, and returns its results.
#[track_caller]
fn hunt(arguments: &str, code: i32) -> Value {
    Workspace::with_examples().json(&format!("hunt {arguments} --no-report"), code)
}

/// Runs a hunt whose findings must shrink to a few faults and replay exactly.
#[track_caller]
fn found(arguments: &str) -> Value {
    let workspace = Workspace::with_examples();
    // The limit is never reached, so the result does not depend on the load of the machine.
    let results = workspace.json(&format!("hunt {arguments} --shrink 15m --no-report"), 1);
    for finding in results["findings"].as_array().unwrap() {
        assert!(finding["after"]["faults"].as_u64().unwrap() <= 5, "{finding:#}");
        let replay = workspace.json(&format!("replay {}", finding["repro"].as_str().unwrap()), 1);
        assert_eq!((&replay["same_run"], &replay["trace_hash"]), (&json!(true), &finding["trace_hash"]));
    }
    results
}

#[track_caller]
fn clean(arguments: &str) -> Value {
    let results = hunt(arguments, 0);
    assert!(results["clean"].as_u64().unwrap() * 10 > results["runs"].as_u64().unwrap() * 9, "{results:#}");
    results
}

fn properties(results: &Value) -> Vec<&str> {
    results["findings"].as_array().unwrap().iter().map(|finding| finding["property"].as_str().unwrap()).collect()
}

#[test]
fn a_fix_of_state_machines_is_checked_against_the_recorded_rate() {
    let workspace = Workspace::with_examples();
    let results = workspace.json("hunt examples/quorum-r1w1.yaml --seed 1 --shrink 15m --no-report", 1);
    let broken = workspace.read(results["findings"][0]["repro"].as_str().unwrap());
    let fixed = broken.replace("read_quorum: 1", "read_quorum: 2").replace("write_quorum: 1", "write_quorum: 2");
    let unmeasured: String = fixed.split_inclusive('\n').filter(|line| !line.starts_with("    shown: ")).collect();
    let unmeasured = unmeasured.replace("  rate:\n", "  rate:\n    shown: 0\n");
    for (text, code, answer) in [(&broken, 1, "broken"), (&fixed, 0, "fixed"), (&unmeasured, 2, "unmeasured")] {
        workspace.write("bug.repro.yaml", text);
        let check = workspace.json("replay bug.repro.yaml --check-fix", code);
        assert_eq!(check["fix"]["answer"], answer, "{check:#}\n{text}");
    }
}

#[test]
fn examples_are_found_shrunk_and_replayed() {
    for (example, property) in [
        ("atc-split-brain", "split-brain"),
        ("quorum-r1w1", "linearizable"),
        ("lock-pause", "mutual-exclusion"),
        ("jobs-twice", "queue"),
        ("sync-lies", "linearizable"),
    ] {
        let results = found(&format!("examples/{example}.yaml --seed 1 --runs 400"));
        assert!(properties(&results).contains(&property), "{results:#}");
    }
    let lossy = "--target primary-backup --set target.replication=async --set target.failover=timeout";
    let results = found(&format!("{lossy} --workload set --faults kill,partition --seed 1 --runs 400 {SHORT}"));
    assert_eq!(results["findings"][0]["class"], "bug");
}

#[test]
fn a_replay_repeats_traces_and_reports_a_changed_hash() {
    let workspace = Workspace::with_examples();
    let finding = &workspace.json("hunt examples/atc-split-brain.yaml --seed 1 --runs 200", 1)["findings"][0];
    let [repro, hash] = ["repro", "trace_hash"].map(|field| finding[field].as_str().unwrap());
    workspace.write("changed.yaml", &workspace.read(repro).replace(hash, "0000000000000000"));
    for (arguments, parts) in [
        (format!("{repro} --runs 100"), &["repeated exactly, 100 of 100 times"][..]),
        (repro.to_owned(), &[&*format!("trace hash {hash}")]),
        (format!("{repro} --trace"), &["repeated exactly", "seconds", "1. At "]),
        ("changed.yaml".to_owned(), &["THE RUN DIFFERS"]),
    ] {
        let text = workspace.text(&format!("replay {arguments}"), 1);
        assert!(parts.iter().all(|part| text.contains(part)), "{parts:?}: {text}");
    }
}

/// The bug needs a snapshot, which takes fifty writes by default. Shrinking must lower the snapshot threshold to remove
/// them.
#[test]
fn shrinks_a_bug_that_needs_a_snapshot() {
    let results =
        found("examples/bugs/paxos-power-cuts.yaml --bug acceptor-forgets-after-snapshot --seed 10000000 --runs 50");
    assert_eq!(properties(&results), ["split-brain"]);
    let findings = results["findings"].as_array().unwrap();
    assert!(findings.iter().any(|finding| finding["after"]["operations"].as_u64().unwrap() <= 15), "{results:#}");
}

/// Lock histories have hundreds of accesses and failed acquisitions before shrinking.
#[test]
fn findings_of_locks_are_short() {
    for (bug, seed) in [
        ("fencing-token-reused", 1),
        ("lock-released-by-stale-holder", 10_000_000),
        ("lease-renewed-after-expiry", 10_000_000),
    ] {
        let results = found(&format!("examples/bugs/vote-locks.yaml --bug {bug} --seed {seed} --runs 50"));
        assert_eq!(properties(&results), ["mutual-exclusion"], "{bug}");
        assert!(results["findings"][0]["after"]["operations"].as_u64().unwrap() <= 8, "{results:#}");
    }
}

#[test]
fn safe_settings_are_clean() {
    for failover in ["vote", "fenced", "oracle"] {
        clean(&format!("examples/atc-split-brain.yaml --rate 100 --set target.failover={failover} --seed 1 --runs 60"));
    }
    clean("examples/quorum-r2w2.yaml --rate 300 --seed 1 --runs 60");
    clean("examples/power-loss.yaml --rate 300 --seed 1 --runs 40");
    clean("examples/jobs-twice.yaml --bug none --rate 100 --seed 1 --runs 60");
}

/// The oracle holds no copy of the set, so no final read is expected from it.
#[test]
fn an_oracle_is_no_replica() {
    clean("examples/bugs/safe-oracle.yaml --workload set --rate 300 --seed 1 --runs 200");
}

#[test]
fn threads_do_not_change_what_is_found() {
    let [one, four] = [1, 4].map(|jobs| {
        let results =
            hunt(&format!("examples/quorum-r1w1.yaml --rate 300 --seed 5 --runs 100 --shrink 0s --jobs {jobs}"), 1);
        json!([results["findings"][0]["seed"], results["findings"][0]["property"]])
    });
    assert_eq!(one, four);
}

/// Every workload detects two primaries, and passes with a majority vote.
#[test]
fn every_workload_finds_a_split_brain() {
    for (workload, property) in [
        ("counter", "counter"),
        ("queue", "queue"),
        ("append-log", "append-log"),
        ("set-removes", "set"),
        ("bank", "bank-bounds"),
        ("unique-ids", "unique-ids"),
        ("multi-register", "multi-register"),
    ] {
        let scenario = format!(
            "--target primary-backup --workload {workload} --faults partition --duration 6s --rate 100 --seed 1 --runs 30"
        );
        let results = hunt(&format!("{scenario} --set target.failover=timeout --shrink 0s --keep-going"), 1);
        assert!(properties(&results).contains(&property), "{workload}: {results:#}");
        clean(&scenario);
    }
}

/// `--checkers` applies to the hunt and to its repro.
#[test]
fn a_hunt_uses_the_named_checkers() {
    let results = found("examples/atc-split-brain.yaml --checkers session --keep-going --rate 100 --seed 1 --runs 30");
    let found = properties(&results);
    assert!(found.contains(&"session") && !found.contains(&"linearizable"), "{found:?}");
}

#[test]
fn a_cluster_that_stays_unavailable_is_a_finding() {
    let duel = "--bug duelling-proposers --set limits.recovery=3s";
    let results = hunt(&format!("{duel} --seed 1 --runs 200 --shrink 0s --jobs 1 {SHORT}"), 1);
    let finding = &results["findings"][0];
    assert_eq!([&finding["property"], &finding["class"], &results["class"]], ["unavailable"; 3]);
}

#[test]
fn findings_are_grouped_and_coverage_is_kept() {
    let workspace = Workspace::with_examples();
    let results =
        workspace.json("hunt examples/quorum-r1w1.yaml --keep-going --rate 100 --seed 1 --runs 30 --shrink 0s", 1);
    let findings = results["findings"].as_array().unwrap();
    assert_eq!(BTreeSet::from_iter(properties(&results)).len(), findings.len(), "one group for each property");
    assert!(findings.iter().any(|finding| finding["runs"].as_u64().unwrap() > 1), "{results:#}");
    let coverage: Value = workspace.read("duress-runs/quorum-r1w1-hunt/latest/coverage.json").parse().unwrap();
    assert!(coverage.as_array().unwrap().iter().any(|row| row["count"].as_u64().unwrap() > 0));
    assert_eq!(coverage, results["coverage"]);

    let plain = finish(workspace.command("hunt examples/atc-split-brain.yaml --seed 5 --runs 2 -v"));
    assert!(plain.stderr.is_empty(), "no progress without a terminal: {}", printed(&plain));
    assert!(printed(&plain).contains("were never tested: "), "{}", printed(&plain));
}

#[test]
fn every_extra_fault_can_be_asked_for_and_shows_in_the_coverage() {
    let listed = Workspace::new().text("list faults", 0);
    let known = ["leader", "follower", "candidate", "recovering", "dead node", "no match", "client"];
    for kind in ["power-loss", "slow-disk", "full-disk", "clock-jump", "clock-rate", "slow"] {
        assert!(listed.contains(kind), "{listed}");
        let results =
            hunt(&format!("--target paxos --faults none --also {kind} --duration 2s --rate 50 --seed 1 --runs 20"), 0);
        let rows: Vec<_> = results["coverage"].as_array().unwrap().iter().filter(|row| row["event"] == kind).collect();
        assert!(rows.iter().any(|row| row["count"].as_u64() > Some(0)), "{kind}: {rows:#?}");
        assert!(rows.iter().all(|row| known.contains(&row["role"].as_str().unwrap())), "{kind}: {rows:#?}");
    }
}

#[test]
fn an_interrupt_ends_a_hunt_with_what_it_found() {
    let workspace = Workspace::with_examples();
    for (example, code, verdict) in [("quorum-r2w2", 2, "unknown"), ("quorum-r1w1", 1, "invalid")] {
        let line = format!("hunt examples/{example}.yaml --keep-going --time-limit 5m --seed 1 --shrink 0s --json");
        let mut child = start(workspace.command(&line).stdout(Stdio::piped()).stderr(Stdio::null()));
        // The signal handler is installed before the directory is created.
        let scenario = workspace.latest(&format!("{example}-hunt")).join("scenario.yaml");
        eventually(TIMEOUT, || scenario.exists(), |exists| *exists);
        kill(child.0.id(), Signal::SIGINT);
        let results: Value = read_to_string(child.0.stdout.take().unwrap()).unwrap().parse().unwrap();
        assert_eq!(reap(&mut child, TIMEOUT).code(), Some(code), "{results:#}");
        assert_eq!((&results["verdict"], &results["interrupted"]), (&verdict.into(), &true.into()));
    }
}

#[test]
fn rejects_invalid_arguments() {
    let workspace = Workspace::new();
    workspace.write("rubbish.repro.yaml", "format: 1\nnothing: else\n");
    for line in [
        "hunt --runs 0",
        "hunt s.yaml --time-limit soon",
        "hunt s.yaml --also meteorite",
        "hunt no-such-file.yaml",
        "replay rubbish.repro.yaml",
        "replay no-such.repro.yaml",
        "run --backend moon",
    ] {
        workspace.text(line, 255);
    }
}

/// A seed that is known to fail is a finding however the rest of the hunt goes.
#[test]
fn seeds_that_are_kept_are_tried_first() {
    let workspace = Workspace::with_examples();
    std::fs::create_dir(workspace.path("duress-seeds")).unwrap();
    // The hunt itself finds nothing.
    let hunt =
        "hunt examples/bugs/paxos-late-answers.yaml --bug read-joins-round-under-way --shrink 0s --seed 1 --runs 1";
    workspace.write("duress-seeds/paxos-late-answers.txt", "2\n");
    workspace.json(hunt, 0);
    for options in ["", "--keep-going"] {
        workspace.write("duress-seeds/paxos-late-answers.txt", "2\n442\n");
        assert_eq!(workspace.json(&format!("{hunt} {options}"), 1)["findings"][0]["seed"], 442);
    }
    let whole = hunt.replace("--runs 1", "--runs 2 --search random");
    workspace.json(&format!("{whole} --shard 1/2"), 1);
    workspace.json(&format!("{whole} --shard 2/2"), 0);
}

#[test]
fn too_many_regressions_are_refused_instead_of_dropped() {
    let workspace = Workspace::new();
    std::fs::create_dir(workspace.path("duress-seeds")).unwrap();
    let seeds: String = (0..=10_000).map(|seed| format!("{seed}\n")).collect();
    workspace.write("duress-seeds/paxos-register.txt", &seeds);
    let message = workspace.text("hunt --target paxos --seed 1 --runs 1", 255);
    assert!(message.contains("more than 10000 regressions"), "{message}");
}

#[test]
fn an_inconclusive_run_can_be_replayed() {
    let workspace = Workspace::with_examples();
    let results = workspace.json("hunt examples/bugs/quorum-locks-restarts.yaml --seed 100 --runs 60", 0);
    let repro = results["first_unknown_repro"].as_str().unwrap_or_else(|| panic!("{results:#}"));
    let text = workspace.text(&format!("replay {repro}"), 2);
    assert!(text.contains("UNKNOWN: Nothing to check: no lock was ever granted"), "{text}");
    assert!(text.contains("repeated exactly"), "{text}");
}
