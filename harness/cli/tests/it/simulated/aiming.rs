//! Faults at the events of a program: triggers, stalled threads, and hunts that try each event.

use duress_testkit::requires;

use super::runtimes::tool;
use crate::support::{Workspace, finish, printed, root, share_machine, stored_history};

const SCENARIO: &str = "\
target:
  kind: exec
  nodes: 1
  command: [sh, -c, 'cd {data} && exec {here}/saver']
  environment: {DEFECT: none}
  port: 8000
  client: {probe: connect, timeout: 200ms, http: {echo: {request: 'GET /{value}', value: body}}}
workload: {kind: echo, rate: 10, concurrency: 1}
duration: 2s
limits: {recovery: 2s, min_ok: 1}
";
const RUN: &str = "run saver.yaml --seed 1 --no-report";
const HUNT: &str = "hunt saver.yaml --backend sim --seed 1 --jobs 1 --no-report --confirm 0";

fn compiled() -> Workspace {
    compiled_with(&[])
}

fn compiled_with(flags: &[&str]) -> Workspace {
    let workspace = Workspace::new();
    let source = root().join("harness/cli/tests/programs/failures/saver.c");
    tool(&workspace, "cc", &[&["-O1", "-pthread", "-o", "saver", source.to_str().unwrap()], flags].concat());
    workspace
}

fn set_faults(workspace: &Workspace, faults: &str) {
    workspace.write("saver.yaml", &format!("{SCENARIO}faults: {faults}\n"));
}

/// The node's log in a valid run.
fn log(workspace: &Workspace, faults: &str, options: &str) -> Vec<String> {
    set_faults(workspace, faults);
    workspace.json(&format!("{RUN} {options}"), 0);
    workspace.read("duress-runs/saver/latest/nodes/n1/log").lines().map(String::from).collect()
}

#[requires("userns", "cc")]
#[test]
fn a_kill_strikes_on_the_named_side_of_its_event() {
    let workspace = compiled();
    for (event, files) in [
        ("enters: save", "found 2 and -1"),
        ("writes: '*.tmp'", "found 2 and 0"),
        ("writes: '*.tmp', completed: true", "found 2 and 3"),
        ("syncs: state.tmp", "found 2 and 3"),
        ("renames: state", "found 2 and 3"),
        ("renames: state, completed: true", "found 3 and -1"),
    ] {
        let faults = format!("[{{when: {{{event}, nth: 3}}, duration: 300ms, kill: trigger-node}}]");
        let log = log(&workspace, &faults, "--backend sim");
        assert_eq!(log.iter().rfind(|line| line.starts_with("found")).unwrap(), files, "{event}");
    }
    let log = log(&workspace, "[{when: {receives: {port: 8000}, nth: 4}, duration: 300ms, kill: n1}]", "--backend sim");
    let before = log.iter().skip(1).take_while(|line| !line.starts_with("cpus"));
    assert_eq!(before.filter(|line| *line == "request").count(), 3);
    assert!(workspace.text(&format!("{RUN} --backend local"), 255).contains("only the simulator sees"));
}

#[requires("userns", "cc")]
#[test]
fn a_trigger_counts_from_its_window_and_fires_at_its_timeout() {
    let workspace = compiled();
    let faults = "[{name: first, when: {syncs: '*', since: 500ms}, duration: 100ms, pause: n1}, \
                  {when: {logs: never, since: {ends: first, after: 200ms}, timeout: 300ms}, duration: 300ms, kill: n1}]";
    log(&workspace, faults, "--backend sim");
    let history = stored_history(&workspace.latest("saver"));
    let time =
        |key: &str, name: &str| history.iter().find(|event| event[key] == name).unwrap()["time"].as_u64().unwrap();
    let [pause, kill] = ["pause", "kill"].map(|kind| (time("kind", kind) - time("phase", "main")) / 1_000_000);
    assert!((500..555).contains(&pause) && (600..605).contains(&(kill - pause)), "{pause} {kill}");
}

#[requires("userns", "cc")]
#[test]
fn a_stalled_thread_waits_while_the_others_run() {
    let workspace = compiled();
    let _machine = share_machine();
    let longest = |log: &[String], line: &str, other: &str| {
        log.split(|one| one == other).map(|part| part.iter().filter(|one| *one == line).count()).max().unwrap()
    };
    let held = log(&workspace, "[{when: {enters: save, nth: 10}, duration: 1s, stall: trigger-node}]", "--backend sim");
    assert!((20..=22).contains(&longest(&held, "tick", "saved")), "{held:?}");

    // Each of the three threads has a line, and the pause must not release the held one.
    let faults = "[{at: 100ms, duration: 1800ms, stall: n1}, {at: 900ms, duration: 50ms, pause: n1}]";
    let held = log(&workspace, faults, "--backend local");
    let gaps =
        [("tick", "saved"), ("saved", "tick"), ("tick", "request")].map(|(line, other)| longest(&held, line, other));
    assert_eq!(gaps.iter().filter(|gap| **gap > 20).count(), 1, "{gaps:?}");
    log(&workspace, "[{at: 100ms, duration: 1s, stall: n1}, {at: 500ms, duration: 50ms, kill: n1}]", "--backend local");
}

#[requires("userns", "cc")]
#[test]
fn a_host_has_the_cpus_that_the_scenario_or_the_hunt_gives_it() {
    let workspace = compiled();
    assert_eq!(log(&workspace, "none", "--backend sim")[0], "cpus 1 of 1");
    assert_eq!(log(&workspace, "none", "--backend sim --set target.cpus=3")[0], "cpus 3 of 3");
    let vary = "--set target.vary.cpus.values=[4] --set log_patterns.add=[cpus.4]";
    let found = workspace.text(&format!("{HUNT} --runs 5 --shrink 20s {vary}"), 1);
    assert!(found.contains("target.cpus=4 (the scenario has 1)"), "{found}");
}

#[requires("userns", "cc")]
#[test]
fn a_hunt_kills_at_every_disk_operation() {
    let workspace = compiled();
    set_faults(&workspace, "{kinds: [kill], interval: 500ms, duration: 300ms}");
    let events =
        workspace.json(&format!("{HUNT} --search guided --runs 60"), 0)["real"]["events"]["disk operations"].take();
    let events = events.as_object().unwrap();
    assert!(events.len() == 6 && events.values().all(|kinds| kinds[0] == "kill"), "{events:#?}");

    // The file is empty for a few microseconds in every 50 ms.
    let mut found =
        workspace.json(&format!("{HUNT} --search guided --runs 40 --set target.environment.DEFECT=in-place"), 1);
    let finding = found["findings"][0].take();
    assert_eq!(finding["after"]["faults"], 1, "{finding:#}");
    workspace.json(&format!("replay {} --allow-programs", finding["repro"].as_str().unwrap()), 1);
}

#[requires("userns", "cc")]
#[test]
fn a_hunt_returns_to_disk_operations_that_few_runs_reach() {
    let workspace = compiled();
    set_faults(&workspace, "{kinds: [kill], interval: 500ms, duration: 300ms}");
    let line = format!("{HUNT} --search guided --runs 80 --set target.environment.DEFECT=checkpoint --json");
    // The program has threads, so half of these runs would otherwise look for races.
    let mut command = workspace.command(&line);
    command.env("DURESS_TUNING", "single_node_race_share=0");
    let output = finish(command);
    assert!(output.status.success(), "{}", printed(&output));
    let hunt: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let events = hunt["real"]["events"]["disk operations"].as_object().unwrap();
    let rare: Vec<_> = events.iter().filter(|(event, _)| event.contains("checkpoint")).collect();
    assert!(rare.len() == 4 && rare.iter().all(|(_, kinds)| kinds[0] == "kill"), "{events:#?}");
}

#[requires("userns", "cc")]
#[test]
fn two_callers_of_one_disk_operation_have_different_sites() {
    let workspace = compiled_with(&["-s"]);
    let eager = "--set target.environment.DEFECT=eager";
    set_faults(&workspace, "{kinds: [kill], interval: 500ms, duration: 300ms}");
    let hunt = workspace.json(&format!("{HUNT} --runs 1 {eager}"), 0);
    let events = hunt["real"]["events"]["disk operations"].as_object().unwrap().keys();
    let sites: Vec<_> = events.filter_map(|event| event.strip_prefix("begins to sync `state.tmp` at site ")).collect();
    // A longer environment moves the first stack.
    let found = |site| {
        let faults = format!("[{{when: {{syncs: '*', site: {site}}}, duration: 100ms, kill: n1}}]");
        let log = log(&workspace, &faults, &format!("--backend sim {eager} --set target.environment.MORE={:040}x", 0));
        log.into_iter().rfind(|line| line.starts_with("found")).unwrap()
    };
    let mut found: Vec<_> = sites.iter().map(found).collect();
    found.sort();
    assert_eq!(found, ["found -1 and 1", "found 1 and 1"], "{sites:?}");
}

#[requires("userns", "cc")]
#[test]
fn a_fault_strikes_when_an_observed_value_changes() {
    let workspace = compiled();
    let observing = "{DEFECT: counts}\n  observe: [{log: '^count (?<count>\\d+)'}]\n  \
                     invariants: {rises: {never_decreases: count, per: incarnation}}";
    let write = |faults: &str| {
        workspace.write("saver.yaml", &format!("{}faults: {faults}\n", SCENARIO.replace("{DEFECT: none}", observing)));
    };
    write("[{when: {changes: count, nth: 3}, duration: 300ms, kill: trigger-node}]");
    workspace.json(&format!("{RUN} --backend sim"), 0);
    let log = workspace.read("duress-runs/saver/latest/nodes/n1/log");
    let first_incarnation = log.lines().skip(1).take_while(|line| !line.starts_with("cpus"));
    let counts: Vec<_> = first_incarnation.filter(|line| line.starts_with("count")).collect();
    assert!(counts.ends_with(&["count 2", "count 3"]), "{log}");

    write("[{when: {changes: cuont, since: 1s}, duration: 300ms, kill: trigger-node}]");
    let error = workspace.text(&format!("{RUN} --backend sim"), 255);
    assert!(error.contains("fault 1") && error.contains("(count)"), "{error}");
}

#[requires("userns", "cc")]
#[test]
fn a_hunt_varies_the_number_of_nodes() {
    let workspace = compiled();
    let write = |nodes: &str, faults: &str| {
        let scenario =
            SCENARIO.replace("nodes: 1", nodes).replace("cd {data}", "echo peers {nodes:{name}}. && cd {data}");
        workspace.write("saver.yaml", &format!("{scenario}faults: {faults}\nlog_patterns: {{add: ['peers n1\\.']}}\n"));
    };
    let varied = "nodes: 3\n  quorum: 2\n  vary: {nodes: {values: [1, 5]}}";
    write(varied, "{kinds: [partition, kill], interval: 500ms, duration: 300ms}");
    let found = workspace.text(&format!("{HUNT} --runs 20 --shrink 0s"), 1);
    assert!(found.contains("target.nodes=1 (the scenario has 3)"), "{found}");
    // A single node has no other to be compared with.
    write(&format!("{varied}\n  final_checks: {{same: {{run: [echo, same]}}}}"), "[kill]");
    let hunt = workspace.json(&format!("{HUNT} --runs 6 --set log_patterns.add=[never]"), 0);
    assert_eq!(hunt["unknown"], 0, "{hunt:#}");
    write(varied, "[{at: 500ms, duration: 300ms, kill: n3}]");
    let text = workspace.text(&format!("{HUNT} --runs 4"), 0);
    assert!(text.contains("warning") && text.contains("target.vary.nodes"), "{text}");
    write(varied, "[partition]");
    let error = workspace.text(&format!("{HUNT} --runs 1"), 255);
    assert!(error.contains("target.vary.nodes") && error.contains("none of the faults"), "{error}");
}

#[requires("userns", "cc")]
#[test]
fn a_hunt_stalls_a_thread_in_rare_code_of_a_stripped_program() {
    let workspace = compiled_with(&["-s"]);
    set_faults(&workspace, "{kinds: [kill, stall], interval: 500ms, duration: 300ms}");
    let hunt = format!("{HUNT} --search guided --runs 400 --set target.environment.DEFECT=racy-recovery");
    let repro = workspace.json(&hunt, 1)["findings"][0]["repro"].take();
    let repro = repro.as_str().unwrap();
    assert!(workspace.read(repro).contains("saver+0x"), "{}", workspace.read(repro));
    workspace.json(&format!("replay {repro} --allow-programs"), 1);
}

#[requires("userns", "cc")]
#[test]
fn a_place_in_other_code_gets_no_breakpoint() {
    let workspace = compiled();
    // A breakpoint at each of these bytes would corrupt some instruction.
    let faults = (0x1200..0x1220).map(|at| format!("{{when: {{enters: saver+{at:#x}@0}}, duration: 1ms, pause: n1}}"));
    set_faults(&workspace, &format!("[{}]", Vec::from_iter(faults).join(", ")));
    assert!(workspace.text(&format!("{RUN} --backend sim"), 2).contains("0 of 32 faults injected"));
}

#[requires("userns", "cc")]
#[test]
fn a_node_that_never_becomes_quiet_is_a_finding() {
    let workspace = compiled();
    set_faults(&workspace, "[{at: 500ms, duration: 100ms, kill: n1}]");
    workspace.json(&format!("{HUNT} --runs 1"), 0);
    let found = workspace.json(&format!("{HUNT} --runs 1 --shrink 0s --set target.environment.DEFECT=restless"), 1);
    assert_eq!(found["findings"][0]["signature"], "endless work");

    // The loader tries each of these directories, so the start takes far more calls than the loop.
    let directories = Vec::from_iter((0..200).map(|number| format!("/missing/{number}"))).join(":");
    let mut hunt = workspace.command(&format!("{HUNT} --runs 1 --shrink 0s --set target.environment.DEFECT=restless"));
    hunt.env("LD_LIBRARY_PATH", directories);
    let (code, text) = crate::support::transcript(hunt);
    assert_eq!(code, Some(1), "{text}");
}

#[requires("userns", "cc")]
#[test]
fn a_run_does_not_depend_on_windows_that_open_later() {
    let workspace = compiled();
    let history = |later: &str| {
        let faults = format!("[{{when: {{logs: tick, since: 100ms}}, duration: 300ms, kill: n1}}, {later}]");
        // The log is then followed in any case.
        log(&workspace, &faults, "--backend sim --set log_patterns.add=[never]");
        let mut events = stored_history(&workspace.latest("saver")).split_off(1);
        events.retain(|event| event["time"].as_u64().unwrap() < 1_200_000_000);
        events
    };
    let parent = history("{at: 1500ms, duration: 300ms, kill: n1}");
    assert!(parent.len() > 20);
    for event in ["logs: saved", "syncs: '*'", "receives: {}"] {
        assert_eq!(
            history(&format!("{{when: {{{event}, since: 1200ms}}, duration: 300ms, kill: n1}}")),
            parent,
            "{event}"
        );
    }
}

#[requires("userns", "cc")]
#[test]
fn a_node_that_cannot_recover_from_a_crash_in_its_first_start_is_a_finding() {
    let workspace = compiled();
    set_faults(&workspace, "[{when: {syncs: lock}, duration: 100ms, kill: n1}]");
    let found = workspace.json(&format!("{HUNT} --runs 1 --shrink 0s --set target.environment.DEFECT=stale-lock"), 1);
    assert_eq!(found["findings"][0]["property"], "unavailable");
    workspace.json(&format!("replay {} --allow-programs", found["findings"][0]["repro"].as_str().unwrap()), 1);
}
