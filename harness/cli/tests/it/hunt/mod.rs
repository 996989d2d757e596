//! Hunting, shrinking and replaying with the real binary.

mod agreement;
mod as_written;
mod clocks;
mod guided;
mod textbook;

use std::path::{Path, PathBuf};
use std::process::Output;

use crate::support::{Running, TIMEOUT, binary, eventually, printed, root};

pub(crate) fn run_into(args: &[&str], out: &Path) -> Output {
    let mut command = binary();
    command.args(args).arg("--runs-dir").arg(out).current_dir(root());
    command.output().unwrap()
}

/// Hunts with `--json`; the exit code and the results.
fn hunt(args: &[&str], out: &Path) -> (Option<i32>, serde_json::Value) {
    let args: Vec<&str> = ["hunt"].into_iter().chain(args.iter().copied()).chain(["--json"]).collect();
    let output = run_into(&args, out);
    let results = serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", printed(&output)));
    (output.status.code(), results)
}

/// Long enough for shrinking to finish, so that its result does not depend on the load of the machine.
const SHRINK_LIMIT: &str = "15m";

/// Hunts, expects a finding that shrinks well, and replays it.
fn found(args: &[&str]) -> serde_json::Value {
    let out = tempfile::tempdir().unwrap();
    let (code, results) = hunt(&[args, &["--shrink", SHRINK_LIMIT]].concat(), out.path());
    assert_eq!(code, Some(1), "{results:#}");
    check_findings(&results, &out);
    results
}

/// Like [`found`], and expects at most `max_operations` in the first finding.
///
/// A hard case reaches its final size long before the shrinker runs out of candidates. The time limit therefore starts
/// low, and doubles until it suffices on this machine.
fn shrinks_to(args: &[&str], max_operations: u64) {
    let mut last = serde_json::Value::Null;
    for limit in ["8s", "16s", "32s", "1m", "2m", "4m", "8m"] {
        let out = tempfile::tempdir().unwrap();
        let (code, results) = hunt(&[args, &["--shrink", limit]].concat(), out.path());
        assert_eq!(code, Some(1), "{results:#}");
        let findings = results["findings"].as_array().unwrap();
        if findings[0]["operations"].as_u64().unwrap() <= max_operations && findings.iter().all(has_few_faults) {
            return check_findings(&results, &out);
        }
        last = results;
    }
    panic!("the finding is too large: {last:#}");
}

fn has_few_faults(finding: &serde_json::Value) -> bool {
    finding["faults"].as_u64().unwrap() <= 5
}

/// Checks that each finding has few faults and replays exactly.
fn check_findings(results: &serde_json::Value, out: &tempfile::TempDir) {
    for finding in results["findings"].as_array().unwrap() {
        assert!(has_few_faults(finding), "{finding:#}");
        let repro = PathBuf::from(finding["repro"].as_str().unwrap());
        let output = run_into(&["replay", repro.to_str().unwrap(), "--runs", "100"], out.path());
        let text = printed(&output);
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(text.contains("repeated exactly, 100 of 100 times"), "{text}");
        for _ in 0..3 {
            let text = printed(&run_into(&["replay", repro.to_str().unwrap()], out.path()));
            assert!(text.contains(&format!("trace hash {}", finding["trace_hash"].as_str().unwrap())), "{text}");
        }
        let output = run_into(&["replay", repro.to_str().unwrap(), "--trace"], out.path());
        let text = printed(&output);
        assert!(text.contains("repeated exactly") && text.contains("seconds") && text.contains("1. At "), "{text}");
        // A changed trace hash must be reported.
        let changed = std::fs::read_to_string(&repro).unwrap();
        let hash = finding["trace_hash"].as_str().unwrap();
        let other = out.path().join("other.repro.yaml");
        std::fs::write(&other, changed.replace(hash, "0000000000000000")).unwrap();
        let text = printed(&run_into(&["replay", other.to_str().unwrap()], out.path()));
        assert!(text.contains("THE RUN DIFFERS"), "{text}");
    }
}

fn clean(args: &[&str]) {
    let out = tempfile::tempdir().unwrap();
    let (code, results) = hunt(args, out.path());
    assert_eq!(code, Some(0), "{results:#}");
    assert!(results["clean"].as_u64().unwrap() * 10 > results["runs"].as_u64().unwrap() * 9, "{results:#}");
}

#[test]
fn a_split_brain_is_found_shrunk_and_replayed() {
    let results = found(&["examples/atc-split-brain.yaml", "--seed", "1", "--runs", "200"]);
    let properties: Vec<&str> =
        results["findings"].as_array().unwrap().iter().map(|finding| finding["property"].as_str().unwrap()).collect();
    assert!(properties.contains(&"split-brain") || properties.contains(&"linearizable"), "{properties:?}");
}

#[test]
fn a_stale_read_is_found_shrunk_and_replayed() {
    let results = found(&["examples/quorum-r1w1.yaml", "--seed", "1", "--runs", "200"]);
    assert_eq!(results["findings"][0]["property"], "linearizable");
}

/// The bug needs a snapshot, which takes fifty writes by default. Shrinking must lower the snapshot threshold to remove
/// them.
#[test]
fn shrinks_a_bug_that_needs_a_snapshot() {
    let args = ["examples/bugs/paxos-power-cuts.yaml", "--bug", "acceptor-forgets-after-snapshot"];
    let more = ["--seed", "10000000", "--runs", "50"];
    let results = found(&[&args[..], &more].concat());
    let findings = results["findings"].as_array().unwrap();
    assert!(findings.iter().any(|finding| finding["operations"].as_u64().unwrap() <= 15), "{results:#}");
}

#[test]
fn safe_settings_are_clean() {
    for failover in ["target.failover=vote", "target.failover=fenced", "target.failover=oracle"] {
        clean(&["examples/atc-split-brain.yaml", "--set", failover, "--seed", "1", "--runs", "150"]);
    }
    clean(&["examples/quorum-r2w2.yaml", "--seed", "1", "--runs", "150"]);
}

/// A backup must keep the acknowledged entries that follow an installed snapshot. The second seed exercises this, as
/// the planted bug shows. The scripted snapshot tests of duress-kv cover it independently of seeds.
#[test]
fn a_seed_that_lost_a_write_is_clean() {
    clean(&["examples/bugs/vote.yaml", "--seed", "18785", "--runs", "1"]);
    let seed = ["examples/bugs/vote-late-snapshots.yaml", "--seed", "10000051", "--runs", "1"];
    let out = tempfile::tempdir().unwrap();
    // As written, this seed misses one of the script's triggers, so only its varied run has a verdict.
    let (_, results) = hunt(&seed, out.path());
    assert_eq!((&results["clean"], &results["failed"]), (&1.into(), &0.into()), "{results:#}");
    let planted = [&seed[..], &["--bug", "snapshot-replaces-whole-log", "--shrink", "0s"]].concat();
    let (code, results) = hunt(&planted, out.path());
    assert_eq!((code, &results["findings"][0]["property"]), (Some(1), &"linearizable".into()), "{results:#}");
}

/// A lease renewed by a leader with a slow clock must not expire early under the next leader.
#[test]
fn a_seed_that_granted_a_lock_twice_is_clean() {
    clean(&["examples/bugs/paxos-locks.yaml", "--seed", "183485", "--runs", "1"]);
}

/// The oracle holds no copy of the set, so no final read is expected from it.
#[test]
fn an_oracle_is_no_replica() {
    clean(&["examples/bugs/safe-oracle.yaml", "--workload", "set", "--seed", "1", "--runs", "200"]);
}

/// Lock histories have hundreds of accesses and failed acquisitions before shrinking.
#[test]
fn findings_of_locks_are_short() {
    for bug in ["fencing-token-reused", "lock-released-by-stale-holder", "lease-renewed-after-expiry"] {
        let more = ["--seed", "10000000", "--runs", "50"];
        shrinks_to(&[&["examples/bugs/vote-locks.yaml", "--bug", bug][..], &more].concat(), 8);
    }
}

/// Packet loss stalls connections, which makes the nodes fence each other repeatedly.
#[test]
fn repeated_fencing_is_not_a_violation() {
    for seed in ["53342", "77626"] {
        clean(&["examples/bugs/fenced-restarts.yaml", "--seed", seed, "--runs", "1"]);
    }
}

#[test]
fn threads_do_not_change_what_is_found() {
    let first = |jobs: &str| {
        let out = tempfile::tempdir().unwrap();
        let args = ["examples/quorum-r1w1.yaml", "--seed", "5", "--runs", "100", "--shrink", "0s", "--jobs", jobs];
        let (_, results) = hunt(&args, out.path());
        (results["findings"][0]["seed"].clone(), results["findings"][0]["property"].clone())
    };
    assert_eq!(first("1"), first("4"));
}

#[test]
fn a_simulated_run_is_stored_and_checked() {
    let out = tempfile::tempdir().unwrap();
    let args = ["run", "--backend", "sim", "--duration", "2s", "--rate", "100", "--seed", "3"];
    let output = run_into(&args, out.path());
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    let kept = out.path().join("paxos-register/latest");
    for file in ["scenario.yaml", "history.jsonl", "results.json"] {
        assert!(kept.join(file).exists(), "{file}");
    }
    let check = binary().arg("check").arg(&kept).output().unwrap();
    assert_eq!(check.status.code(), Some(0), "{}", printed(&check));
}

#[test]
fn lock_and_set_findings_are_kept_and_replayed() {
    let results = found(&["examples/lock-pause.yaml", "--seed", "1", "--runs", "400"]);
    assert_eq!(results["findings"][0]["property"], "mutual-exclusion");
    let set = ["--target", "primary-backup", "--set", "target.replication=async", "--set", "target.failover=timeout"];
    let more = ["--workload", "set", "--faults", "crash,partition", "--seed", "1", "--runs", "400"];
    let results = found(&[&set[..], &more].concat());
    assert_eq!(results["findings"][0]["class"], "bug");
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
        let out = tempfile::tempdir().unwrap();
        let requested = ["--workload", workload, "--target", "primary-backup", "--faults", "partition", "--seed", "1"];
        let timeout = ["--set", "target.failover=timeout", "--runs", "60", "--shrink", "0s", "--keep-going"];
        let (code, results) = hunt(&[&requested[..], &timeout].concat(), out.path());
        let found = results["findings"].as_array().unwrap().iter().any(|finding| finding["property"] == property);
        assert!(code == Some(1) && found, "{workload}: {results:#}");
        clean(&[&requested[..], &["--runs", "60"]].concat());
    }
}

#[test]
fn a_job_that_is_done_twice_is_found_shrunk_and_replayed() {
    let results = found(&["examples/jobs-twice.yaml", "--seed", "1", "--runs", "200"]);
    assert_eq!(results["findings"][0]["property"], "queue");
    clean(&["examples/jobs-twice.yaml", "--bug", "none", "--seed", "1", "--runs", "60"]);
}

/// `--checkers` applies to the hunt and to its repro.
#[test]
fn a_hunt_uses_the_named_checkers() {
    let requested = ["examples/atc-split-brain.yaml", "--checkers", "session", "--keep-going"];
    let results = found(&[&requested[..], &["--seed", "1", "--runs", "100"]].concat());
    let findings = results["findings"].as_array().unwrap().iter();
    let found: Vec<&str> = findings.map(|finding| finding["property"].as_str().unwrap()).collect();
    assert!(found.contains(&"session") && !found.contains(&"linearizable"), "{found:?}");
}

#[test]
fn a_cluster_that_stays_unavailable_is_a_finding() {
    let out = tempfile::tempdir().unwrap();
    let (code, results) =
        hunt(&["--bug", "duelling-proposers", "--seed", "1", "--runs", "200", "--shrink", "0s"], out.path());
    assert_eq!(code, Some(1), "{results:#}");
    let finding = &results["findings"][0];
    assert_eq!((&finding["property"], &finding["class"]), (&"unavailable".into(), &"unavailable".into()));
    assert_eq!(results["class"], "unavailable");
}

#[test]
fn findings_are_grouped_and_coverage_is_kept() {
    let out = tempfile::tempdir().unwrap();
    let args = ["examples/quorum-r1w1.yaml", "--keep-going", "--seed", "1", "--runs", "60", "--shrink", "0s"];
    let (_, results) = hunt(&args, out.path());
    let few = ["hunt", "examples/atc-split-brain.yaml", "--seed", "5", "--runs", "2", "-v"];
    let plain = run_into(&few, out.path());
    assert!(plain.stderr.is_empty(), "no progress without a terminal: {}", printed(&plain));
    assert!(printed(&plain).contains("were never tested: "), "{}", printed(&plain));
    let findings = results["findings"].as_array().unwrap();
    let names: std::collections::BTreeSet<&str> = findings.iter().map(|f| f["property"].as_str().unwrap()).collect();
    assert_eq!(names.len(), findings.len(), "one group for each property");
    assert!(findings.iter().any(|finding| finding["runs"].as_u64().unwrap() > 1), "{results:#}");
    let kept = out.path().join("quorum-r1w1-hunt/latest");
    let coverage = std::fs::read_to_string(kept.join("coverage.json")).unwrap();
    let coverage: Vec<serde_json::Value> = serde_json::from_str(&coverage).unwrap();
    assert!(coverage.iter().any(|row| row["count"].as_u64().unwrap() > 0));
    assert_eq!(serde_json::Value::from(coverage), results["coverage"]);
}

#[test]
fn every_extra_fault_can_be_asked_for_and_shows_in_the_coverage() {
    let kinds = ["power-loss", "slow-disk", "full-disk", "clock-jump", "clock-rate", "slow"];
    let listed = binary().args(["list", "faults"]).output().unwrap();
    for kind in kinds {
        assert!(printed(&listed).contains(kind), "{}", printed(&listed));
        let out = tempfile::tempdir().unwrap();
        let args = ["--faults", "none", "--also", kind, "--seed", "1", "--runs", "40"];
        let (code, results) = hunt(&args, out.path());
        assert_eq!(code, Some(0), "{kind}: {results:#}");
        let rows = results["coverage"].as_array().unwrap();
        let met = rows.iter().filter(|row| row["what"] == kind).map(|row| row["count"].as_u64().unwrap());
        assert!(met.sum::<u64>() > 0, "{kind}: {rows:#?}");
        let known = ["leader", "follower", "candidate", "recovering", "dead node", "nobody", "client"];
        for row in rows.iter().filter(|row| row["what"] == kind) {
            assert!(known.contains(&row["whom"].as_str().unwrap()), "{row}");
        }
    }
}

#[test]
fn an_interrupt_ends_a_hunt_with_what_it_found() {
    for (scenario, code, verdict) in [("quorum-r2w2", 2, "unknown"), ("quorum-r1w1", 1, "invalid")] {
        let out = tempfile::tempdir().unwrap();
        let mut command = binary();
        command.args([
            "hunt",
            &format!("examples/{scenario}.yaml"),
            "--keep-going",
            "--time-limit",
            "5m",
            "--seed",
            "1",
        ]);
        command.args(["--shrink", "0s", "--json", "--runs-dir"]).arg(out.path()).current_dir(root());
        let command = command.stdout(std::process::Stdio::piped()).stderr(std::process::Stdio::piped());
        let mut child = Running(command.spawn().unwrap());
        let scenario = out.path().join(format!("{scenario}-hunt/latest/scenario.yaml"));
        eventually(TIMEOUT, || scenario.exists(), |exists| *exists);
        // The signal handler is installed before the directory is created.
        let pid = nix::unistd::Pid::from_raw(child.0.id().try_into().unwrap());
        nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT).unwrap();
        let mut json = String::new();
        std::io::Read::read_to_string(child.0.stdout.as_mut().unwrap(), &mut json).unwrap();
        let status = child.0.wait().unwrap();
        let results: serde_json::Value = serde_json::from_str(&json).unwrap();
        assert_eq!(status.code(), Some(code), "{results:#}");
        assert_eq!((&results["verdict"], &results["interrupted"]), (&verdict.into(), &true.into()));
    }
}

#[test]
fn rejects_invalid_arguments() {
    let out = tempfile::tempdir().unwrap();
    let rubbish = out.path().join("rubbish.repro.yaml");
    std::fs::write(&rubbish, "format: 1\nnothing: else\n").unwrap();
    for args in [
        &["hunt", "--runs", "0"][..],
        &["hunt", "--time-limit", "soon"],
        &["hunt", "--also", "meteorite"],
        &["hunt", "examples/no-such-file.yaml"],
        &["replay", rubbish.to_str().unwrap()],
        &["replay", "no-such.repro.yaml"],
        &["run", "--backend", "moon"],
    ] {
        let output = run_into(args, out.path());
        assert_eq!(output.status.code(), Some(255), "{args:?}: {}", printed(&output));
    }
}

/// A seed that is known to fail is a finding however the rest of the hunt goes.
#[test]
fn seeds_that_are_kept_are_tried_first() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("duress-seeds")).unwrap();
    let scenario = root().join("examples/bugs/paxos-late-answers.yaml");
    let hunt = |known: &str, more: &[&str]| {
        std::fs::write(folder.path().join("duress-seeds/paxos-late-answers.txt"), known).unwrap();
        let mut command = binary();
        command.arg("hunt").arg(&scenario).args(["--bug", "read-joins-round-under-way", "--shrink", "0s", "--json"]);
        // The hunt itself finds nothing.
        let output =
            command.args(["--seed", "1", "--runs", "1"]).args(more).current_dir(folder.path()).output().unwrap();
        let results: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        (output.status.code(), results["findings"][0]["seed"].as_u64())
    };
    assert_eq!(hunt("2\n", &[]), (Some(0), None));
    assert_eq!(hunt("2\n442\n", &[]), (Some(1), Some(442)));
    assert_eq!(hunt("2\n442\n", &["--keep-going"]), (Some(1), Some(442)));
}

#[test]
fn an_inconclusive_run_can_be_replayed() {
    let out = tempfile::tempdir().unwrap();
    let (_, results) = hunt(&["examples/bugs/quorum-locks-restarts.yaml", "--seed", "1", "--runs", "400"], out.path());
    let file = results["first_unknown_repro"].as_str().unwrap_or_else(|| panic!("{results:#}"));
    let output = run_into(&["replay", file], out.path());
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(
        text.contains("UNKNOWN: Nothing to check: no lock was ever granted") && text.contains("repeated exactly"),
        "{text}"
    );
}
