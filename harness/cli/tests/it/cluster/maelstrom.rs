//! `duress maelstrom` gives the results that Maelstrom gives.

use duress_testkit::requires;
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Workspace, duress, finish, real, report, root, share_machine};

/// A finished run.
struct Test {
    out: TempDir,
    results: Value,
    code: Option<i32>,
}

impl Test {
    /// Runs `maelstrom_node.py`, given by a relative path, with these options.
    fn run(behaviour: &str, options: &str) -> Test {
        let _machine = share_machine();
        let out = tempfile::tempdir().unwrap();
        let mut command = duress(&["maelstrom", "test", "--bin", "python3", "--set", "name=test", "--no-report"]);
        command.args(["harness/cli/tests/programs/maelstrom_node.py", behaviour]).arg("--runs-dir").arg(out.path());
        command.args(options.split_whitespace()).env_remove("PYTHONUNBUFFERED");
        let output = finish(command);
        let results = std::fs::read(out.path().join("test/latest/results.json"));
        let results = serde_json::from_slice(&results.unwrap_or_else(|_| panic!("{output:?}"))).unwrap();
        Test { out, results, code: output.status.code() }
    }

    fn report(&self, checker: &str) -> &Value {
        report(&self.results, checker)
    }

    fn expect(&self, verdict: &str, checkers: &[&str]) {
        for checker in checkers {
            assert_eq!(self.report(checker)["verdict"], verdict, "{}", self.report(checker));
        }
    }

    fn metric(&self, checker: &str, name: &str) -> f64 {
        self.report(checker)["metrics"][name].as_f64().unwrap_or_else(|| panic!("{name}: {}", self.report(checker)))
    }

    fn file(&self, path: &str) -> String {
        std::fs::read_to_string(self.out.path().join("test/latest").join(path)).unwrap()
    }
}

/// On a line of 5 nodes, flooding takes 4 messages per broadcast. Maelstrom divides them by all operations.
#[requires("userns", "python3")]
#[test]
fn broadcast_reads_during_the_run_and_counts_messages_per_operation() {
    let options = "-w broadcast --topology line --time-limit 1 --rate 100 --final-wait 2 --availability total";
    let test = Test::run("flood", options);
    test.expect("valid", &["set-full", "set-replicas", "maelstrom-protocol", "availability"]);
    let [adds, reads] = ["add_ok", "read_ok"].map(|name| test.metric("stats", name));
    let invoked = test.report("availability")["coverage"][0]["total"].as_f64().unwrap();
    assert!(reads > adds / 3.0, "{reads} reads, {adds} adds");
    assert_eq!((test.metric("stats", "messages_per_operation") * invoked).round(), 4.0 * adds);
    assert!(test.metric("set-full", "stable_p95_ms") <= test.metric("set-full", "stable_max_ms"));
}

#[requires("userns", "python3")]
#[test]
fn failures_and_malformed_output_are_reported_and_wide_ids_stay_distinct() {
    let options = "-w unique-ids --nodes solo --time-limit 1 --rate 100 --availability 0.6 --log-net-recv";
    let test = Test::run("sloppy", options);
    test.expect("valid", &["unique-ids"]);
    test.expect("invalid", &["maelstrom-protocol", "availability"]);
    assert!(test.metric("unique-ids", "acknowledged") > 1.0);
    assert_eq!(test.metric("maelstrom-protocol", "malformed_messages"), 1.0);
    assert!(test.metric("maelstrom-protocol", "malformed_replies") > 0.0);
    assert!(test.metric("availability", "ok_fraction") <= 0.25);
    // The node got `init`, the workload and its closing self-test, and no probes. One request in four succeeds.
    let received = test.file("nodes/n1/messages.log").lines().count() as f64;
    let closing = received - 1.0 - test.metric("unique-ids", "attempted");
    assert!((1.0..=4.0).contains(&closing), "{closing}");
}

/// A node that prints nothing may only be slow.
#[requires("userns", "python3", "x86_64")]
#[test]
fn a_node_that_never_answers_init_is_blamed() {
    for (behaviour, code, class, cause) in [("joined", 1, "bug", "init_ok"), ("lazy", 2, "unavailable", "flush")] {
        let test = Test::run(behaviour, "-w echo --node-count 1 --time-limit 1 --backend sim");
        let summary = test.report("maelstrom-protocol")["summary"].as_str().unwrap();
        assert!(summary.contains("newline") && summary.contains(cause), "{summary}");
        assert_eq!((test.code, test.results["class"].as_str()), (Some(code), Some(class)));
    }
}

/// With retransmission nothing would be missing, and with a backoff the gap would outlast the partition.
#[requires("userns", "python3")]
#[test]
fn a_short_partition_loses_one_run_of_messages() {
    let options = "-w echo --node-count 2 --time-limit 1.5 --nemesis partition --rate 0 --final-wait 1";
    let test = Test::run("ticks", options);
    test.expect("valid", &["maelstrom-protocol", "node-ends"]);
    let log = test.file("nodes/n2/log");
    let received: Vec<u64> = log.lines().filter_map(|line| line.strip_prefix("received ")?.parse().ok()).collect();
    assert_eq!(received.first(), Some(&0), "a message sent during `init` arrives");
    let gaps: Vec<u64> = received.windows(2).map(|pair| pair[1] - pair[0] - 1).filter(|lost| *lost > 0).collect();
    assert_eq!(gaps.len(), 1, "{gaps:?}");
    // At most one message is sent every 10 ms while the partition is on record. Queued ones add a few.
    let is_fault = |event: &Value| event["type"] == "fault";
    let history = test.file("history.jsonl");
    let faults = history.lines().map(|line| line.parse::<Value>().unwrap()).filter(is_fault);
    let times: Vec<u64> = faults.map(|event| event["time"].as_u64().unwrap()).collect();
    assert!(gaps[0] <= (times[1] - times[0]) / 10_000_000 + 40, "{gaps:?} lost between {times:?}");
}

/// Runs a node of `examples/maelstrom` with these arguments, checks the exit code, and returns the output.
fn run_example(node: &str, workload: &str, nodes: u32, mode: &str, code: i32) -> String {
    let _machine = share_machine();
    // Nodes run in directories of their own.
    let node = root().join("examples/maelstrom").join(node);
    let options = format!("-w {workload} --node-count {nodes} --time-limit 1 --rate 100 --final-wait 1 --verbose");
    let line = format!("maelstrom test {options} --bin python3 -- '{}' {workload} {mode}", node.display());
    Workspace::new().text(&line, code)
}

/// One node program implements each workload, with a correct and a broken mode.
#[requires("userns", "python3")]
#[test]
fn the_command_line_works_for_every_workload() {
    for workload in ["echo", "broadcast", "g-counter", "kafka", "txn-list-append"] {
        run_example("any.py", workload, 2, "", 0);
        run_example("any.py", workload, 2, "alone", 1);
    }
}

#[requires("userns", "python3")]
#[test]
fn the_sequentially_consistent_service_returns_stale_values() {
    assert!(run_example("counter.py", "g-counter", 3, "", 0).contains("messages each"));
    // Each final read may be fresh by chance, but not twelve of them.
    run_example("counter.py", "g-counter", 12, "hasty", 1);
}

#[requires("userns", "python3")]
#[test]
fn a_node_written_for_maelstrom_runs_unchanged() {
    let partition = "faults=[{at: 200ms, duration: 1s, partition: halves}]";
    let example = || real("examples/maelstrom/broadcast.yaml --nodes 3 --duration 1500ms --seed 1").set(partition);
    example().valid("set-replicas");
    example().set("target.environment.GOSSIP=once").invalid("set-replicas");
}
