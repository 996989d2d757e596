//! Hunts, replays and bundles of simulated programs, and the runs that cannot be repeated or finished.

use duress_testkit::requires;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::runtimes::tool;
use crate::support::{TIMEOUT, Workspace, assert_verdict, eventually, kill, reap, report, root, start};

const SCENARIO: &str = "\
target:
  kind: maelstrom
  nodes: 2
  command: [python3, -S, '{here}/broadcast.py']
  environment: {GOSSIP: once}
  serves: broadcast
  settle: 500ms
workload: {kind: broadcast, rate: 20}
duration: 1500ms
seed: 1
";
const FAULTS: &str =
    "[{at: 100ms, duration: 100ms, pause: n1}, {at: 300ms, duration: 1s, partition: {links: [[n1, n2]]}}]";

/// A workspace with `lossy.yaml`: two broadcast nodes without retries, which first execute the Python code `prelude`.
fn broadcast(prelude: &str, faults: &str) -> Workspace {
    let workspace = Workspace::new();
    let node = std::fs::read_to_string(root().join("examples/maelstrom/broadcast.py")).unwrap();
    workspace.write("broadcast.py", &format!("{prelude}\n{node}"));
    // A version manager's shim is slow to simulate.
    let python = tool(&workspace, "python3", &["-c", "import sys; print(sys.executable)"]);
    workspace.write("lossy.yaml", &format!("{SCENARIO}faults: {faults}\n").replace("python3", python.trim()));
    workspace
}

#[requires("userns", "python3")]
#[test]
fn a_finding_is_shrunk_and_replays_exactly_until_its_program_changes() {
    let workspace = broadcast("", FAULTS);
    let hunt = workspace.json("hunt lossy.yaml --backend sim --runs 1 --tries 1 --confirm 1 --jobs 1", 1);
    let finding = &hunt["findings"][0];
    assert_eq!((&hunt["nondeterminism"], &finding["after"]["faults"]), (&Value::Null, &json!(1)), "{hunt:#}");
    let operations = ["before", "after"].map(|size| finding[size]["operations"].as_u64().unwrap());
    assert!(operations[1] < operations[0], "{finding:#}");
    let excerpt = finding["excerpt"].to_string();
    assert!(excerpt.contains("FAULT partition") && excerpt.contains(" -> n"), "{excerpt}");
    assert!(workspace.read("duress-runs/lossy-hunt/latest/report.html").contains("FAULT partition"));
    let repro = finding["repro"].as_str().unwrap();
    workspace.json(&format!("diagram {repro} --output lossy.svg"), 0);

    let recipient = Workspace::new();
    workspace.json(&format!("bundle {repro} --output {}", recipient.path("bug.zip").display()), 0);
    for input in ["bug.zip", repro, finding["run"].as_str().unwrap()] {
        recipient.json(&format!("replay {input}"), 255);
    }
    let replay = recipient.json("replay bug.zip --allow-programs --trace", 1);
    assert_eq!((&replay["same_run"], &replay["trace_hash"]), (&json!(true), &finding["trace_hash"]), "{replay:#}");
    assert_eq!((&replay["counts"]["shown"], &replay["simulation"]["differences"]), (&json!(1), &json!([])));
    recipient.json("diagram duress-runs/lossy-replay --from 0s --to 1s --output lossy.svg", 0);
    assert!(recipient.read("lossy.svg").contains("gossip"));

    // With hardly any load the replay misses the bug, and a nearby run finds it.
    let text = std::fs::read_to_string(repro).unwrap();
    let idle = text.lines().map(|line| if line.starts_with("  rate:") { "  rate: 0.01" } else { line });
    workspace.write("idle.repro.yaml", &Vec::from_iter(idle).join("\n"));
    // The search is the default for a repro of another build.
    workspace
        .write("idle.repro.yaml", &workspace.read("idle.repro.yaml").replace(r#"version: ""#, r#"version: "old "#));
    let missed = workspace.json("replay idle.repro.yaml --allow-programs", 1);
    assert_eq!((&missed["counts"]["shown"], &missed["still_occurs"]), (&json!(0), &json!(true)), "{missed:#}");
    assert!(std::path::Path::new(missed["search"]["repro"].as_str().unwrap()).is_file());

    workspace.write(
        "broadcast.py",
        &format!("import os; os.environ['GOSSIP'] = 'repeated'{}", workspace.read("broadcast.py")),
    );
    let fixed = workspace.json(&format!("replay {repro} --allow-programs --search 1ms"), 2);
    assert_eq!((&fixed["search"]["runs"], &fixed["still_occurs"]), (&json!(1), &json!(false)), "{fixed:#}");
    assert_eq!((&fixed["same_run"], &fixed["counts"]["valid"]), (&json!(false), &json!(1)), "{fixed:#}");
    let changed = workspace.path("broadcast.py").canonicalize().unwrap();
    assert_eq!(fixed["simulation"]["differences"], json!([format!("changed files: {}", changed.display())]));
}

#[requires("userns", "python3")]
#[test]
fn a_hunt_shows_where_state_from_outside_makes_two_runs_differ() {
    let outside = Workspace::new();
    let prelude = "import os; at = os.environ['STATE']; os.mkdir(f'{at}/{len(list(os.walk(at)))}')";
    let workspace = broadcast(prelude, "none");
    let state = outside.path("").display().to_string();
    let line =
        format!("hunt lossy.yaml --backend sim --runs 1 --set target.environment.STATE={state} --set keep=[{state}]");
    let divergence = &workspace.json(&format!("{line} --jobs 1 --duration 1s"), 0)["nondeterminism"];
    assert!(divergence["event"].is_u64() && divergence["first"] != divergence["second"], "{divergence:#}");
}

#[requires("userns", "python3")]
#[test]
fn an_unsupported_call_is_unknown_in_every_command() {
    let workspace = broadcast("import ctypes; ctypes.CDLL(None).mq_notify(0, None)", "none");
    for line in ["run lossy.yaml --backend sim", "check duress-runs/lossy/latest"] {
        let results = &workspace.json(line, 2)["results"];
        assert_verdict(results, "simulation", "unknown");
        assert!(report(results, "simulation")["summary"].as_str().unwrap().contains("mq_notify"), "{results:#}");
    }
    let hunt = workspace.json("hunt lossy.yaml --backend sim --runs 1", 2);
    assert!(hunt["real"]["undecided"][0]["reason"].as_str().unwrap().contains("mq_notify"), "{hunt:#}");
    let check = &workspace.json("doctor lossy.yaml --backend sim", 254)["checks"][0];
    assert_eq!((&check["name"], &check["state"]), (&json!("simulation"), &json!("lacking")));
}

#[requires("userns", "python3")]
#[test]
fn a_merged_repro_replays_exactly() {
    let workspace = broadcast("", FAULTS);
    workspace.json("hunt lossy.yaml --backend sim --runs 2 --shard 2/2 --shrink 0s --confirm 0 --no-report", 1);
    let merged = workspace.json("merge duress-runs/lossy-hunt-shards", 1);
    let finding = &merged["hunt"]["findings"][0];
    assert_eq!((&finding["seed"], &merged["missing"]), (&json!(2), &json!([1])));
    let replay = format!("replay {}", finding["repro"].as_str().unwrap());
    assert_eq!(workspace.run(&replay).0, 255);
    assert_eq!(workspace.json(&format!("{replay} --allow-programs"), 1)["same_run"], true);
    workspace.json(&format!("bundle {} -o merged.zip", merged["directory"].as_str().unwrap()), 0);
    let bundled = workspace.json("replay merged.zip --allow-programs", 1);
    assert_eq!((&bundled["same_run"], &bundled["property"]), (&json!(true), &finding["property"]));
}

#[requires("userns", "python3")]
#[test]
fn log_marks_are_counted_and_missed_ones_are_listed() {
    let workspace = broadcast("import sys; print('cache warmed in 3 ms', file=sys.stderr, flush=True)", "none");
    let marks = "log_patterns: {marks: {warm: 'cache warmed', cold: 'cache dropped'}}";
    workspace.write("marked.yaml", &format!("{}{marks}\n", workspace.read("lossy.yaml")));
    let hunt = workspace.json("hunt marked.yaml --backend sim --runs 1 --duration 1s --no-report", 0);
    assert_eq!(hunt["marks"], json!({"cold": 0, "warm": 1}));
}

#[requires("userns", "python3")]
#[test]
fn a_program_that_logs_without_end_stops_the_run() {
    let workspace = broadcast("import os\nwhile True: os.write(2, b'retrying ' * 20_000 + b'\\n')", "none");
    let results = &workspace.json("run lossy.yaml --backend sim --no-report", 2)["results"];
    assert!(report(results, "simulation")["summary"].as_str().unwrap().contains("exceeds 256 MiB"), "{results:#}");
}

/// Python code that keeps a node computing, and passes little virtual time.
const BUSY: &str = "
import threading, time
def compute():
    while True:
        sum(range(WORK))
        time.sleep(0.001)
threading.Thread(target=compute, daemon=True).start()";

#[requires("userns", "python3", "script")]
#[test]
fn a_run_shows_its_progress_on_a_terminal() {
    let workspace = broadcast(&BUSY.replace("WORK", "20_000"), "none");
    let shown = workspace.on_terminal("run lossy.yaml --backend sim", 0);
    assert!(shown.contains(" s simulated, ") && shown.contains("is the busiest host"), "{shown}");
    assert!(!workspace.latest("lossy").join("progress.json").exists());
}

#[requires("userns", "python3")]
#[test]
fn a_hunt_reports_on_a_slow_run() {
    let workspace = broadcast(&BUSY.replace("WORK", "1_000_000"), FAULTS);
    let mut hunt = workspace.command("hunt lossy.yaml --backend sim --duration 60s --runs 1 --jobs 1");
    let mut hunt = start(hunt.stdout(std::fs::File::create(workspace.path("output")).unwrap()));
    eventually(TIMEOUT, || workspace.read("output"), |output| output.contains("still running: "));
    kill(hunt.0.id(), Signal::SIGINT);
    reap(&mut hunt, TIMEOUT);
}
