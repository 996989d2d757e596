//! Other people's systems, as the distribution has them: each safe where it promises to be, and caught where it
//! doesn't.

use std::process::{Command, Stdio};
use std::time::Duration;

use super::stories::story;
use super::support::{beside_others, can_run, duress, finish, root};

/// Whether a program is there. Where CI is set it must be.
fn has(program: &str, package: &str) -> bool {
    let there = Command::new(program).arg("--version").stdout(Stdio::null()).status().is_ok_and(|s| s.success());
    assert!(there || std::env::var_os("CI").is_none(), "CI must have {program}: apt-get install {package}");
    if !there {
        eprintln!("SKIPPED: there is no {program}: apt-get install {package}");
    }
    there
}

#[test]
fn etcd_is_linearizable() {
    if has("etcd", "etcd-server") {
        story(&["examples/systems/etcd.yaml", "--time", "12s", "--seed", "1"], 0, &["VALID"]);
    }
}

#[test]
fn serializable_reads_of_etcd_are_stale() {
    if has("etcd", "etcd-server") {
        let args = ["examples/systems/etcd-serializable.yaml", "--time", "12s", "--seed", "1"];
        story(&args, 1, &["not linearizable"]);
    }
}

#[test]
fn a_fail_over_of_redis_loses_acknowledged_writes() {
    let _others = beside_others();
    if !has("redis-server", "redis-server") || !can_run() {
        return;
    }
    // A run nearly always loses some; sentinels that vote for themselves may take too long.
    let out = tempfile::tempdir().unwrap();
    let lost = (1..=4).any(|seed: u32| {
        let (out, seed) = (out.path().to_str().unwrap(), seed.to_string());
        let run = duress(&["run", "examples/systems/redis.yaml", "--seed", &seed, "--out", out]);
        let code = finish(run, Duration::from_secs(180)).status.code();
        assert!(matches!(code, Some(0..=2)), "{code:?}");
        code == Some(1)
    });
    assert!(lost, "no acknowledged write was lost in four runs");
}

#[test]
fn zookeeper_s_reads_are_fresh_only_after_a_sync() {
    let there = std::path::Path::new("/usr/share/java/zookeeper.jar").exists();
    assert!(there || std::env::var_os("CI").is_none(), "CI must have ZooKeeper: apt-get install zookeeper");
    if !there {
        return eprintln!("SKIPPED: there is no ZooKeeper: apt-get install zookeeper");
    }
    let slow = [
        "--time",
        "9s",
        "--seed",
        "1",
        "--set",
        "faults=[{at: 1s, lasts: 5s, delay: {links: [[n1, n2], [n1, n3]], by: 200ms}}]",
    ];
    let zookeeper = [&["examples/systems/zookeeper.yaml"], &slow[..]].concat();
    story(&zookeeper, 0, &["VALID"]);
    let never = ["--set", "target.client.zookeeper.read=get /{key}"];
    story(&[&zookeeper[..], &never].concat(), 1, &["not linearizable"]);
}

#[test]
fn postgres_keeps_what_it_has_committed_unless_it_may_not_wait_for_the_disk() {
    if has("psql", "postgresql") {
        let args = ["examples/systems/postgres.yaml", "--time", "12s", "--seed", "1", "--faults", "power-loss"];
        story(&args, 0, &["VALID"]);
        let lies = ["--set", "target.environment.WAIT=off"];
        story(&[&args[..], &lies].concat(), 1, &["transactions are not strict-serializable"]);
    }
}

/// The same node serves each of that tool's workloads as it should, and as it shouldn't.
#[test]
fn maelstrom_s_command_line_works_for_all_its_workloads() {
    let _others = beside_others();
    if !can_run() {
        return;
    }
    let out = tempfile::tempdir().unwrap();
    let test = |workload: &str, node: &str, alone: &[&str]| {
        let out = out.path().to_str().unwrap();
        // Each final read of seq-kv may be fresh by chance, but not twelve of them.
        let nodes = if alone == ["hasty"] { "12" } else { "3" };
        let args = ["maelstrom", "test", "-w", workload, "--bin", "python3", "--node-count", nodes, "--out", out];
        let mut command = duress(&args);
        command.args(["--time-limit", "2", "--rate", "60", "--final-wait", "1"]);
        // Nodes run in directories of their own.
        command.arg("--").arg(root().join("examples/maelstrom").join(node)).arg(workload).args(alone);
        finish(command, Duration::from_secs(60))
    };
    for workload in ["echo", "broadcast", "g-counter", "kafka", "txn-list-append"] {
        for (alone, code) in [(&[][..], 0), (&["alone"][..], 1)] {
            let output = test(workload, "any.py", alone);
            let said = String::from_utf8_lossy(&output.stdout);
            assert_eq!(output.status.code(), Some(code), "{workload} {alone:?}: {said}");
        }
    }
    // A service that promises little is taken at its word.
    for (hasty, code) in [(&[][..], 0), (&["hasty"][..], 1)] {
        let output = test("g-counter", "counter.py", hasty);
        let said = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{hasty:?}: {said}");
        assert!(said.contains("messages each"), "{said}");
    }
}

#[test]
fn a_node_written_for_maelstrom_runs_unchanged() {
    let broadcast = "examples/maelstrom/broadcast.yaml";
    story(&[broadcast, "--time", "9s", "--seed", "1"], 0, &["VALID"]);
    let once = ["--set", "target.environment.GOSSIP=once"];
    story(&[&[broadcast, "--time", "9s", "--seed", "1"], &once[..]].concat(), 1, &["INVALID"]);
}
