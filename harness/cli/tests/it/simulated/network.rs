//! Link faults in the simulator, and the messages that the shared kernel delivers directly.

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, report, transcript};

#[requires("userns", "redis-server")]
#[test]
fn every_link_fault_is_verified() {
    let workspace = Workspace::new();
    workspace.write("s.yaml", include_str!("../../programs/network/links.yaml"));
    let (code, run) = workspace.run("run s.yaml --backend sim --json --seed 1");
    assert_eq!(code, 0, "{run:#}");
    assert_verdict(&run["results"], "set-replicas", "valid");
    assert_verdict(&run["results"], "faults-proven", "valid");
    assert_eq!(report(&run["results"], "faults-proven")["metrics"]["faults"], 13.0);
}

/// Runs `streams.py` on two nodes, and checks that an isolated replay is the same. Returns the supervisor's record.
fn simulate_streams(workspace: &Workspace, mode: &str, seed: u64, rest: &str) -> Value {
    workspace.write("streams.py", include_str!("../../programs/network/streams.py"));
    workspace.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    let scenario = format!(
        "
target:
  kind: exec
  nodes: 2
  command: [/usr/bin/python3, -S, '{{here}}/streams.py', {mode}, '{{name}}', '{{n2}}']
  ready: {{log: listening}}
  client: {{command: [sh, '{{here}}/client.sh']}}
workload: {{kind: register, rate: 2, concurrency: 1, mix: {{read: 1}}}}
{rest}"
    );
    workspace.write("s.yaml", &scenario);
    let (_, run) = workspace.run(&format!("run s.yaml --backend sim --json --no-report --seed {seed}"));
    let record = serde_json::from_str(&workspace.read("duress-runs/s/latest/simulation.json")).unwrap();
    let (_, replay) = workspace.run("replay duress-runs/s/latest --allow-programs --json");
    assert_eq!(replay["trace_hash"], run["simulation"]["trace_hash"], "seed {seed}");
    record
}

/// The faults start and end in the middle of the streams. TCP hides all of them, except for the resets.
#[requires("userns", "/usr/bin/python3")]
#[test]
fn streams_stay_intact_between_direct_delivery_and_faults() {
    let faults = "
duration: 20s
faults:
  - {at: 1s, duration: 300ms, partition: {links: [[n1, n2]]}}
  - {at: 2s, duration: 500ms, delay: {links: [[n1, n2]], by: 20ms, jitter: 10ms}}
  - {at: 3s, duration: 500ms, loss: {links: [[n1, n2]], share: 20%}}
  - {at: 4s, duration: 500ms, reorder: {links: [[n1, n2]], share: 30%, by: 10ms}}
  - {at: 5s, duration: 500ms, duplicate: {links: [[n1, n2]], share: 30%}}
  - {at: 6s, duration: 500ms, delay: {links: [[n1, n2]], port: 7000, by: 20ms}}
  - {at: 7s, duration: 100ms, reset: {links: [[n1, n2]]}}
";
    for seed in 1..=2 {
        let workspace = Workspace::new();
        let record = simulate_streams(&workspace, "streams", seed, faults);
        workspace.assert_verdict("s", "faults-proven", "valid");
        let log = workspace.read("duress-runs/s/latest/nodes/n1/log");
        let count = |line: &str| log.lines().filter(|other| *other == line).count();
        assert!(record["direct_messages"].as_u64().unwrap() > 1_000, "seed {seed}: {record:#}");
        assert!(count("stream intact") > 100 && count("stream reset") > 0, "seed {seed}: {log}");
        assert_eq!(count("finished"), 4, "seed {seed}: {log}");
        assert_eq!(count("stream damaged"), 0, "seed {seed}: {log}");
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn triggers_and_the_recording_see_directly_delivered_messages() {
    let workspace = Workspace::new();
    let fault = "
duration: 4s
faults: [{when: {node: n2, receives: {port: 7000, min_bytes: 77, max_bytes: 77}, nth: 20}, duration: 1s, kill: n2}]
";
    let record = simulate_streams(&workspace, "ticks", 1, fault);
    assert_eq!(record["direct_messages"], 20, "{record:#}");

    // The node is killed before it reads the message.
    let log = workspace.read("duress-runs/s/latest/nodes/n2/log");
    let read: Vec<&str> = log.lines().filter(|line| line.starts_with("tick")).collect();
    assert_eq!(read, (1..20).map(|number| format!("tick {number}")).collect::<Vec<_>>());

    let trace = transcript(workspace.command("replay duress-runs/s/latest --allow-programs --trace")).1;
    for number in 1..=20 {
        let packet = format!("-> n2:7000 tcp tick {number} ");
        assert_eq!(trace.matches(&packet).count(), 1, "{packet}: {trace}");
    }
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn directly_delivered_messages_keep_the_order_of_their_link() {
    let workspace = Workspace::new();
    let record = simulate_streams(&workspace, "pairs", 1, "duration: 2s\nfaults: none");
    assert!(record["direct_messages"].as_u64().unwrap() > 90, "{record:#}");
    let log = workspace.read("duress-runs/s/latest/nodes/n2/log");
    assert_eq!(log.matches("in order").count(), 50, "{log}");
}

/// The supervisor takes a turn after each delivery while a trigger waits for a message, but not for a sync.
#[requires("userns", "/usr/bin/python3")]
#[test]
fn waiting_for_a_message_does_not_change_the_messages() {
    let [inspected, uninspected] = ["receives: {port: 9}", "syncs: nothing"].map(|trigger| {
        let fault = format!("duration: 2s\nfaults: [{{when: {{{trigger}}}, duration: 1s, kill: n2}}]");
        simulate_streams(&Workspace::new(), "streams", 1, &fault)
    });
    assert!(inspected["direct_messages"].as_u64().unwrap() > 1_000, "{inspected:#}");
    assert_eq!(inspected["message_hash"], uninspected["message_hash"]);
}

#[requires("userns", "/usr/bin/python3")]
#[test]
fn a_partition_of_a_port_without_traffic_is_not_verified() {
    for (port, is_verified) in [(7000, true), (7070, false)] {
        let workspace = Workspace::new();
        let fault = format!("{{at: 500ms, duration: 2s, partition: {{links: [[n1, n2]], port: {port}}}}}");
        simulate_streams(&workspace, "streams", 1, &format!("\nduration: 3s\nfaults: [{fault}]\n"));
        let results = workspace.read("duress-runs/s/latest/results.json");
        assert_eq!(results.contains("the target sent nothing through port"), !is_verified, "{results}");
    }
}
