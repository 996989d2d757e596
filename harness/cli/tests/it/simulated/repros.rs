//! Repros on another machine and with another build, and the check for a fix.

use std::fs;
use std::process::Command;

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, binary_path, root, stored_history, transcript};

const TRUNCATE: &str = "require(ftruncate(log_file, 0) == 0);";
/// The log is emptied before the new base has its name.
const BUG: [(&str, &str); 2] =
    [(TRUNCATE, ""), ("require(rename(", "require(ftruncate(log_file, 0) == 0); require(rename(")];
/// With this edit, no run is long enough for a compaction.
const RARE: (&str, &str) = ("COMPACT_EVERY 16", "COMPACT_EVERY 4000");
const LOG: (&str, &str) = ("last++;", r#"last++; fprintf(stderr, "issuing %ld\n", last);"#);
const AT_RENAME: &str = "[{when: {renames: base, since: 100ms, timeout: 600ms}, duration: 250ms, kill: n1}]";
const HUNT: &str = "hunt store.yaml --backend sim --no-report --jobs 1 --runs 1 --confirm 1";
const RUN: &str = "run store.yaml --backend sim --no-report";

fn source(file: &str) -> String {
    fs::read_to_string(root().join("benchmarks/repros").join(file)).unwrap()
}

fn build(here: &Workspace, flags: &str, edits: &[(&str, &str)]) {
    let mut text = source("store.c");
    for (old, new) in edits {
        assert!(text.contains(old), "{old}");
        text = text.replace(old, new);
    }
    here.write("store.c", &text);
    here.shell(&format!("cc -pthread store.c -o store {flags}"));
}

/// A checkout with the bug, whose scenario has these faults.
fn checkout(faults: &str) -> Workspace {
    let here = Workspace::new();
    let scenario = source("store.yaml").replace("[kill]", faults).replace("duration: 6s", "duration: 1s\nseed: 1");
    here.write("store.yaml", &scenario);
    build(&here, "-O2", &BUG);
    here
}

fn copy(from: &Workspace) -> Workspace {
    let to = Workspace::new();
    to.shell(&format!("cp -a {}/. .", from.path("").display()));
    to
}

#[requires("x86_64", "userns", "ptrace", "cc", "python3")]
#[test]
fn a_sample_of_the_benchmark_meets_its_targets() {
    let here = Workspace::new();
    let mut command = Command::new(root().join("benchmarks/repros/run.py"));
    command.args(["c-early-truncation", "--duress", binary_path(), "--work"]).arg(here.path("work"));
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    let (code, table) = transcript(command);
    assert!(code == Some(0) && table.contains("| exact | broken | broken | broken | broken | fixed |"), "{table}");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_regression_test_passes_only_after_a_fix_that_its_runs_reach() {
    let reporter = checkout(AT_RENAME);
    reporter.shell("mkdir duress-seeds");
    reporter.json(&format!("{HUNT} --shrink 2m"), 1);
    reporter.shell("cp duress-runs/*/latest/*.repro.yaml bug.repro.yaml");
    reporter.json("bundle bug.repro.yaml -o bug.zip", 0);
    reporter.write("suite.yaml", "runs: [{scenario: bug.repro.yaml, backend: sim}]");
    let here = copy(&reporter);
    // No other checkout may run this program.
    build(&reporter, "-O2", &[]);
    here.shell("rm store");
    let recorded = reporter.path("store").canonicalize().unwrap();
    here.write("absolute.yaml", &here.read("bug.repro.yaml").replace("{here}/store", recorded.to_str().unwrap()));
    assert!(here.text("replay absolute.yaml --allow-programs --check-fix", 255).contains("build it first"));
    // The hunt's own runs are too light for a compaction, so only the regression's repro can find the bug.
    here.write(
        "store.yaml",
        &here.read("store.yaml").replace("rate: 60", "rate: 12").replace("limits: {", "limits: {min_ok: 1, "),
    );
    for (edits, code, answer) in
        [(&BUG[..], 1, "broken"), (&[BUG[0], BUG[1], RARE], 2, "not-reached"), (&[], 0, "fixed")]
    {
        build(&here, "-O0", edits);
        for file in ["bug.repro.yaml", "bug.zip"] {
            let replay = here.json(&format!("replay {file} --allow-programs --check-fix"), code);
            assert_eq!(replay["fix"]["answer"], answer, "{replay:#}");
        }
        here.text("suite suite.yaml", code);
        here.json(&format!("{HUNT} --shrink 0s"), code);
    }
    here.shell("sed -i s/n1/n7/g duress-seeds/*.repros.jsonl");
    assert!(here.text(&format!("{HUNT} --shrink 0s"), 2).contains("no longer fits"));
    here.write("damaged.yaml", &here.read("bug.repro.yaml").replace("{shown: ", "{shown: -"));
    assert!(here.text("replay damaged.yaml --allow-programs", 255).contains("rate.shown"));
    // A plain replay of a bundle runs the recorded program, and one of a repro the checkout's.
    assert_eq!(here.json("replay bug.zip --allow-programs", 1)["same_run"], true);
    let replay = here.json("replay bug.repro.yaml --allow-programs", 2);
    assert_eq!(replay["checkout"], json!(here.path("").canonicalize().unwrap()));
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_replay_says_where_it_differs_and_that_a_trigger_has_timed_out() {
    let reporter = checkout(AT_RENAME);
    reporter.json(RUN, 1);
    let here = copy(&reporter);
    drop(reporter);
    let replay = "replay duress-runs/store/latest --allow-programs";
    assert_eq!(here.json(replay, 1)["same_run"], true);
    // A single run has no rate, so nothing shows that its bug is fixed.
    build(&here, "-O2", &[]);
    assert_eq!(here.json(&format!("{replay} --check-fix"), 2)["fix"]["answer"], "unmeasured");

    build(&here, "-O2", &[BUG[0], BUG[1], RARE]);
    let text = here.text(replay, 2);
    for part in
        ["the repro's triggers fire", "First difference in the history: event", "The likely cause is changed files"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_trigger_can_wait_for_a_call_from_one_function() {
    for (caller, code) in [("compact", 1), ("serve", 1), ("next", 2)] {
        let here = checkout(&format!("[{{when: {{renames: base, caller: {caller}}}, duration: 50ms, kill: n1}}]"));
        build(&here, "-O0", &BUG);
        here.json(RUN, code);
    }
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_log_line_changes_no_decision() {
    let here = checkout("none");
    let operations = |edit: (&str, &str)| -> Vec<Value> {
        let unlocked = [("pthread_mutex_lock(&counter_mutex);", ""), ("pthread_mutex_unlock(&counter_mutex);", "")];
        build(&here, "-O2", &[unlocked[0], unlocked[1], edit]);
        here.run(&format!("{RUN} --set 'workload={{kind: unique-ids, rate: 5000, concurrency: 8, ops: 300}}'"));
        let mut events = stored_history(&here.latest("store"));
        events.retain(|event| event["f"] == "generate");
        events
    };
    // An empty log would shift the rest of the run by one call, so the quiet build writes a single line.
    let once = ("last++;", r#"last++; if (last == 1) fprintf(stderr, "issuing %ld\n", last);"#);
    let quiet = operations(once);
    let logging = operations(LOG);
    assert!(quiet.len() >= 600 && here.read("duress-runs/store/latest/nodes/n1/log").contains("issuing 200"));
    assert_eq!(quiet.iter().zip(&logging).find(|(one, other)| one != other), None);
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn the_list_of_mappings_lacks_those_that_depend_on_the_kernel() {
    let (here, command) = (checkout("none"), r#"[sh, -c, "cat /proc/self/maps; exec {here}/store"]"#);
    here.write("store.yaml", &here.read("store.yaml").replace(r#"["{here}/store"]"#, command));
    here.json(RUN, 0);
    let maps = here.read("duress-runs/store/latest/nodes/n1/log");
    assert!(maps.contains("[vdso]") && !maps.contains("[vvar"), "{maps}");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_replay_has_the_recorded_variables_but_no_credential() {
    let here = checkout(AT_RENAME);
    let command = r#"[sh, -c, "echo $FLAVOUR; test -n $API_TOKEN; exec {here}/store"]"#;
    here.write("store.yaml", &here.read("store.yaml").replace(r#"["{here}/store"]"#, command));
    let with = |line: &str, variables: &[(&str, &str)]| {
        let mut command = here.command(line);
        command.envs(variables.iter().copied());
        transcript(command).1
    };
    let token = ("API_TOKEN", "c2VjcmV0LXZhbHVl");
    with(RUN, &[("FLAVOUR", "plum"), token]);
    let fingerprint = here.read("duress-runs/store/latest/fingerprint.json");
    assert!(fingerprint.contains("plum") && !fingerprint.contains(token.1), "{fingerprint}");
    let replay = "replay duress-runs/store/latest --allow-programs";
    let text = with(replay, &[token]);
    assert!(text.contains("INVALID") && !text.contains("DIFFERS"), "{text}");
    let text = with(replay, &[("FLAVOUR", "lime"), token]);
    assert!(text.contains("INVALID") && !text.contains("DIFFERS"), "{text}");
    assert!(here.read("duress-runs/store-replay/latest/nodes/n1/log").starts_with("plum"));
    let text = with(replay, &[]);
    assert!(text.contains("the variable API_TOKEN: not set, recorded as ***"), "{text}");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_standalone_bundle_brings_the_libraries_that_its_run_has_read() {
    let reporter = checkout(AT_RENAME);
    let installed = tempfile::tempdir_in("/var/tmp").unwrap();
    let directory = installed.path().display();
    reporter.shell(&format!("echo 'int extra;' | cc -shared -xc - -o {directory}/libextra.so"));
    build(&reporter, &format!("-Wl,--no-as-needed,-rpath,{directory} -L{directory} -lextra"), &BUG);
    reporter.json(RUN, 1);
    let here = Workspace::new();
    let options = format!("--standalone -o {}", here.path("bug.zip").display());
    reporter.shell("cp -a duress-runs/store/latest/ received");
    assert!(reporter.text(&format!("bundle received {options}"), 255).contains("--allow-programs"));
    assert_eq!(reporter.json(&format!("bundle duress-runs/store/latest {options}"), 0)["replay"], "exact");
    drop((reporter, installed));
    assert_eq!(here.json("replay bug.zip --allow-programs", 1)["same_run"], true);
}

/// Gives a checkout an image with its program, and a Compose project whose service has these further settings.
fn use_compose(here: &Workspace, settings: &str) {
    here.install_in_root("sh");
    here.shell("mv store root/usr/bin; mkdir root/data");
    here.save_image(json!({"WorkingDir": "/data"}));
    let service = format!("{{image: 'docker-archive:./image.tar', ports: ['8000'], {settings}}}");
    here.write("compose.yaml", &format!("services: {{store: {service}}}"));
    let exec = "kind: exec\n  nodes: 1\n  command: [\"{here}/store\"]";
    here.write("store.yaml", &here.read("store.yaml").replace(exec, "kind: compose\n  file: compose.yaml"));
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_regression_test_sees_a_fix_in_the_configuration() {
    let reporter = checkout("[{at: 300ms, duration: 250ms, kill: n1}]");
    build(&reporter, "-O2", &[]);
    let command = r#"[sh, -c, "rm -f $LOST; exec {here}/store"]"#;
    let settings = format!("{command}\n  environment: {{LOST: base log}}");
    reporter.write("store.yaml", &reporter.read("store.yaml").replace(r#"["{here}/store"]"#, &settings));
    reporter.json(&format!("{HUNT} --shrink 1m --set target.environment.EXTRA=1"), 1);
    reporter.shell("cp duress-runs/*/latest/*.repro.yaml bug.repro.yaml");
    reporter.write("suite.yaml", "runs: [{scenario: bug.repro.yaml, backend: sim}]");
    let here = copy(&reporter);
    here.write("store.yaml", &here.read("store.yaml").replace("base log", "nothing"));
    assert_eq!(here.json("replay bug.repro.yaml --allow-programs", 1)["same_run"], true);
    let (code, text) = transcript(here.command("replay bug.repro.yaml --allow-programs --check-fix"));
    assert!(code == Some(0) && text.contains("the checkout's new values of environment.LOST\n"), "{text}");
    assert!(text.contains("overrides the checkout's values of environment.EXTRA\n"), "{text}");
    here.text("suite suite.yaml", 0);
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_regression_test_sees_a_fix_in_the_compose_file() {
    let reporter = checkout("[{at: 300ms, duration: 250ms, kill: n1}]");
    build(&reporter, "-O2", &[]);
    use_compose(&reporter, "command: [/usr/bin/store], tmpfs: [/data]");
    reporter.json(&format!("{HUNT} --shrink 1m"), 1);
    reporter.shell("cp duress-runs/*/latest/*.repro.yaml bug.repro.yaml");
    let here = copy(&reporter);
    let check = "replay bug.repro.yaml --allow-programs --check-fix";
    assert_eq!(here.json(check, 1)["fix"]["answer"], "broken");
    here.write("compose.yaml", &here.read("compose.yaml").replace("tmpfs", "volumes"));
    assert_eq!(here.json(check, 0)["fix"]["answer"], "fixed");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_listed_directory_of_a_mount_is_named_if_it_has_a_new_file() {
    for mark in [".git", "plain"] {
        let here = checkout("none");
        use_compose(&here, "command: [/usr/bin/sh, -c, ': /app/*; exec /usr/bin/store'], volumes: ['./app:/app']");
        here.shell(&format!("mkdir -p app/{mark}"));
        here.json(RUN, 0);
        here.write("app/notes.txt", "unrelated");
        let (_, replay) = here.run("replay duress-runs/store/latest --allow-programs --json");
        assert_eq!(replay["same_run"], true, "{replay:#}");
        let changed = format!("changed files: {}", here.path("app").canonicalize().unwrap().display());
        assert_eq!(replay["simulation"]["differences"], json!([changed]));
    }
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_container_runs_alike_without_the_trap_of_cpuid() {
    let here = checkout(AT_RENAME);
    use_compose(&here, "command: [/usr/bin/store], volumes: [/data]");
    here.json(RUN, 1);
    here.shell(&format!("cc {} -o no-trap", root().join("harness/cli/tests/programs/no_cpuid_trap.c").display()));
    let replay = here.command("replay duress-runs/store/latest --allow-programs");
    let mut command = Command::new(here.path("no-trap"));
    command.arg(replay.get_program()).args(replay.get_args()).current_dir(here.path(""));
    command.envs(replay.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let (_, text) = transcript(command);
    assert!(text.contains("1 of 1 run repeated exactly"), "{text}");
}

#[requires("x86_64", "userns", "ptrace", "cc")]
#[test]
fn a_standalone_bundle_brings_its_images() {
    let reporter = checkout(AT_RENAME);
    use_compose(&reporter, "command: [/usr/bin/store], volumes: [/data]");
    reporter.json(RUN, 1);
    let here = Workspace::new();
    reporter.json(
        &format!("bundle duress-runs/store/latest --standalone --allow-programs -o {}", here.path("bug.zip").display()),
        0,
    );
    drop(reporter);
    let replay = here.json("replay bug.zip --allow-programs", 1);
    assert_eq!((&replay["same_run"], &replay["simulation"]["differences"]), (&json!(true), &json!([])), "{replay:#}");
}
