//! `replay --trace` and `replay --until`.

use std::fs;

use duress_testkit::requires;

use super::runtimes::{simulate, tokio_node, tool};

const REPLAY: &str = "replay duress-runs/tokio/latest --allow-programs --runs-dir replays --json";

#[requires("userns")]
#[test]
fn a_trace_is_in_causal_order_masks_credentials_and_does_not_change_the_run() {
    let workspace = tokio_node();
    workspace.write("start.sh", r#"printf 'clear\033[2J\377\342\200\256\n' >&2; echo "$TOKEN" >&2; exec "$1""#);
    let scenario = workspace
        .read("tokio.yaml")
        .replace("command: [", r#"command: [env, TOKEN=made-up-1, sh, "{here}/start.sh", "#);
    workspace.write("tokio.yaml", &scenario);
    let run = simulate(&workspace, "tokio", 1);
    let (_, replay) = workspace.run(&format!("{REPLAY} --trace"));
    assert_eq!(replay["trace_hash"], run["simulation"]["trace_hash"], "{replay:#}");

    let trace = workspace.read(replay["simulation"]["trace"].as_str().unwrap());
    let times = trace.lines().map(|line| line.split_once('s').unwrap().0.trim().parse::<f64>().unwrap());
    assert!(times.is_sorted(), "{trace}");
    assert!(trace.contains("n1 | __MASKED_") && !trace.contains("made-up-1"), "{trace}");
    let first = |text: &str| trace.find(text).unwrap_or_else(|| panic!("no {text} in:\n{trace}"));
    for chain in [
        [r"n3 | clear\x1b[2J\xff\u{202e}", "n3 | started at", "phase main", "FAULT partition"],
        ["invokes add", r#""type":"broadcast""#, r#""type":"broadcast_ok""#, "ok add"],
        ["FAULT partition", "udp dropped", "healed partition", "phase end"],
    ] {
        assert!(chain.map(first).is_sorted(), "{chain:?} are out of order:\n{trace}");
    }
}

#[requires("userns", "gdb")]
#[test]
fn gdb_shows_the_backtrace_of_every_thread_in_a_core_dump() {
    let workspace = tokio_node();
    simulate(&workspace, "tokio", 1);
    let (_, replay) = workspace.run(&format!("{REPLAY} --until 1s --core n1"));
    // The stopped controller could not write its last batch of events.
    let history = workspace.read("duress-runs/tokio/latest/history.jsonl");
    let is_early =
        |line: &&str| serde_json::from_str::<serde_json::Value>(line).unwrap()["time"].as_u64() < Some(1_000_000_000);
    let stopped = workspace.read("replays/tokio-replay/latest/history.jsonl");
    assert_eq!(Vec::from_iter(stopped.lines()), Vec::from_iter(history.lines().take_while(is_early)));
    let [core] = replay["simulation"]["cores"].as_array().unwrap().as_slice() else { panic!("{replay:#}") };
    let [executable, file] = ["executable", "file"].map(|key| core[key].as_str().unwrap());
    assert!(fs::metadata(workspace.path(file)).unwrap().len() < 8 << 20, "unused stack pages were dumped");

    let args = ["-batch", "-nx", "-iex", "set debuginfod enabled off", "-ex", "thread apply all bt", executable, file];
    let backtraces = tool(&workspace, "gdb", &args);
    let threads_in = |frame| backtraces.split("\nThread ").filter(|thread| thread.contains(frame)).count();
    assert_eq!((threads_in(" in main "), threads_in("multi_thread::worker::run")), (1, 4), "{backtraces}");
}

#[requires("userns")]
#[test]
fn every_future_fails_once_the_store_is_killed() {
    let workspace = super::failures::store();
    workspace.json("run store.yaml --backend sim --no-report --duration 1s --set target.environment.DEFECT=panics", 1);
    let branches = &workspace.json("replay duress-runs/store/latest --allow-programs --branch=2", 1)["branches"];
    assert!(branches["moments"][0]["failed"].as_u64().unwrap() < 2, "{branches:#}");
    let step = branches["certain_after"]["step"].as_str().unwrap();
    assert!(step.contains("FAULT") && step.contains("n1"), "{branches:#}");
}
