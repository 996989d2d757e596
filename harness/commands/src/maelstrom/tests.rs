//! Maelstrom's command lines as scenario settings.

use clap::Parser;

use super::args::TestArgs;
use crate::args::RunArgs;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: TestArgs,
}

fn translated(options: &str) -> Option<(RunArgs, Vec<String>)> {
    let line = Line::try_parse_from(["test", "--bin", "sh"].into_iter().chain(options.split_whitespace())).ok()?;
    line.args.translate().ok()
}

#[test]
fn options_become_settings() {
    let script = format!(r#"target.command=["sh","{}/Cargo.toml","src","-v"]"#, env!("CARGO_MANIFEST_DIR"));
    for (options, setting) in [
        ("", r#"target.names=["n1","n2","n3","n4","n5"]"#),
        ("--nodes a,b -n c", r#"target.names=["a","b","c"]"#),
        ("Cargo.toml --rate 1 --rate 2 -- src -v", &script),
        ("-w unique-ids --availability total", "target.availability=1"),
        ("--availability 9/10", "target.availability=0.9"),
        ("-w echo", "target.availability=1"),
        ("-w broadcast", "target.settle=10s"),
        ("-w broadcast --final-wait 0.5", "target.settle=0.5s"),
        ("-w broadcast --topology tree", "target.topology=tree2"),
        ("--latency 200", "target.timeout=2000ms"),
        ("-w kafka --max-writes-per-key 3", "workload.writes_per_key=3"),
        ("-w txn-list-append --consistency-models read-committed,serializable", "workload.isolation=serializable"),
    ] {
        let set = translated(options).unwrap().0.scenario_args.set;
        assert!(set.iter().any(|found| found == setting), "{options}: {setting} is not in {set:?}");
    }
    let scenario_args = translated("--node-count 2 --concurrency 3n --rate 0").unwrap().0.scenario_args;
    assert_eq!(
        [scenario_args.nodes, scenario_args.concurrency, scenario_args.workload].map(Option::unwrap),
        ["2", "6", "idle"]
    );
}

#[test]
fn a_fault_and_the_pause_after_it_each_take_one_interval() {
    let set = translated("--node-count 2 --nemesis partition,kill --nemesis-interval 3").unwrap().0.scenario_args.set;
    let plan = "faults={kinds: [partition, kill], interval: 6000ms, duration: 3000ms, grudges: [isolate-one, halves]}";
    assert!(set.iter().any(|found| found == plan), "{set:?}");
}

#[test]
fn options_without_effect_get_a_note_and_bad_ones_are_refused() {
    for options in ["-w echo --key-count 2", "--topology line", "--nodes n1 --nemesis partition", "--no-ssh"] {
        assert_eq!(translated(options).unwrap().1.len(), 1, "{options}");
    }
    for options in [
        "--concurrency many",
        "--bin ./missing",
        "--bin Cargo.toml",
        "--availability 1.5",
        "--rate=-1",
        "--test-count 0",
        "--nemesis meteor",
        "--consistency-models serializable,eventual",
        "--nodes-file /dev/null",
        "--leave-db-running",
    ] {
        assert!(translated(options).is_none(), "{options}");
    }
}
