//! Connections in every state meet every fault, and both ends see the same as on plain namespaces with nftables.

use std::collections::BTreeSet;
use std::process::Command;

use duress_testkit::requires;

use crate::support::{Workspace, finish, printed, root, share_machine, transcript};

/// Longer than the timeouts of `states.py`.
const FAULT_SECONDS: u32 = 6;
/// Leaves time for a retransmission after the heal.
const RUN_SECONDS: u32 = 20;

/// Gives each fault, with its parameters, a node of its own. Returns the endings that all three networks agree on.
fn compare(faults: &[(&str, &str)]) -> BTreeSet<String> {
    let _machine = share_machine();
    let here = Workspace::new();
    let programs = root().join("harness/cli/tests/programs/network");
    let mut peers = String::new();
    let mut schedule = String::new();
    let nodes = faults.len() + 1;
    for ((kind, parameters), node) in faults.iter().zip(2..) {
        let is_host = ["power-loss", "suspend"].contains(kind);
        let subject = if is_host { format!("hosts: n{node}") } else { format!("links: [[n1, n{node}]]") };
        peers += &format!(", 'n{node}={{n{node}}}'");
        schedule += &format!("  - {{at: 1s, duration: {FAULT_SECONDS}s, {kind}: {{{subject}, {parameters}}}}}\n");
    }
    here.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    let scenario = format!(
        "
target:
  kind: exec
  nodes: {nodes}
  command: [/usr/bin/python3, -S, {}/states.py, '{{name}}'{peers}]
  ready: {{log: connected, within: 1m}}
  client: {{command: [sh, '{{here}}/client.sh']}}
workload: {{kind: register, rate: 2, concurrency: 1, mix: {{read: 1}}}}
duration: {RUN_SECONDS}s
faults:
{schedule}",
        programs.display()
    );
    let endings = |log: String| -> BTreeSet<String> {
        let lines = log.lines().filter_map(|line| line.strip_prefix("saw n")?.split_once(' '));
        lines.map(|(node, rest)| format!("{} {rest}", faults[node.parse::<usize>().unwrap() - 2].0)).collect()
    };
    let on_backend = |backend: &str| {
        here.write(&format!("{backend}.yaml"), &scenario);
        eprintln!(
            "{}",
            transcript(here.command(&format!("run {backend}.yaml --backend {backend} --seed 1 --no-report"))).1
        );
        endings((1..=nodes).map(|node| here.read(&format!("duress-runs/{backend}/latest/nodes/n{node}/log"))).collect())
    };
    let on_nftables = || {
        let mut command = Command::new("unshare");
        command.args([
            "--map-root-user",
            "--net",
            "--pid",
            "--fork",
            "--mount-proc",
            "/usr/bin/python3",
            "nftables.py",
        ]);
        command.args([FAULT_SECONDS, RUN_SECONDS].map(|seconds| seconds.to_string()));
        command.args(faults.iter().map(|(kind, _)| kind)).current_dir(&programs);
        let output = finish(command);
        assert!(output.status.success(), "{}", printed(&output));
        endings(printed(&output))
    };
    let (local, expected) = std::thread::scope(|scope| {
        let plain = scope.spawn(on_nftables);
        (on_backend("local"), plain.join().unwrap())
    });
    for (backend, found) in [("local", local), ("sim", on_backend("sim"))] {
        assert!(found == expected, "{backend} has {:#?} and lacks {:#?}", &found - &expected, &expected - &found);
    }
    expected
}

#[requires("userns", "fuse", "/usr/bin/python3", "nft", "ip")]
#[test]
fn faults_that_end_connections() {
    let seen = compare(&[
        ("power-loss", ""),
        ("suspend", ""),
        ("reset", ""),
        ("partition", ""),
        ("black-hole", "above: 576"),
        ("flap", "every: 10s"),
    ]);
    for ending in ["reset idle server reset", "power-loss sending client reset", "partition multicast client gap"] {
        assert!(seen.contains(ending), "{seen:#?}");
    }
}

/// nftables cannot delay, reorder or duplicate frames on a bridge, so those links are compared with healthy ones.
#[requires("userns", "/usr/bin/python3", "nft", "ip")]
#[test]
fn faults_that_tcp_hides() {
    let seen = compare(&[
        ("loss", "share: 2%"),
        ("corrupt", "share: 2%"),
        ("delay", "by: 50ms"),
        ("reorder", "share: 20%, by: 10ms"),
        ("duplicate", "share: 20%"),
        ("bandwidth", "rate: 1mbit"),
        // Shows that the programs report endings.
        ("partition", ""),
    ]);
    assert!(!seen.is_empty() && seen.iter().all(|ending| ending.starts_with("partition")), "{seen:#?}");
}
