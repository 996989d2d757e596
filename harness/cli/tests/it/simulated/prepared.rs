//! Runs that start from a copy of the results of their `prepare` steps.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use duress_testkit::requires;

use crate::support::Workspace;

const RUN: &str = "run case.yaml --backend sim --no-report";

/// A node that prepares itself with `prepare`, and then logs the output of `report`.
fn workspace(prepare: &str, report: &str, faults: &str) -> Workspace {
    let here = Workspace::new();
    here.write(
        "case.yaml",
        &format!(
            "target:\n  kind: exec\n  nodes: 1\n  port: 6379\n  \
             prepare: [{{run: [sh, -c, 'od -An -N8 -tx8 /dev/urandom >id; echo preparing; {prepare}']}}]\n  \
             command: [sh, -c, 'echo id $(cat id); {report}; exec redis-server --protected-mode no']\n  \
             client: {{redis: {{echo: \"ECHO {{value}}\"}}}}\n\
             workload: {{kind: echo, concurrency: 1, rate: 20}}\nduration: 1s\nlimits: {{min_ok: 1}}\nfaults: {faults}\n"
        ),
    );
    here
}

fn log(here: &Workspace, seed: u64) -> String {
    here.json(&format!("{RUN} --seed {seed}"), 0);
    here.read("duress-runs/case/latest/nodes/n1/log")
}

/// Whether two seeds share the random number that their `prepare` steps have drawn.
fn is_shared(here: &Workspace) -> bool {
    let id = |seed| log(here, seed).lines().find(|line| line.starts_with("id ")).unwrap().to_owned();
    id(1) == id(2)
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn the_copy_has_the_files_the_modes_and_the_output_of_the_steps() {
    let prepare = "mkdir -m 710 db; echo 1 >db/a; chmod 662 db/a; ln -s db/a link; sleep 5; date +%s >made; \
                   touch /tmp/scratch; rm /tmp/scratch";
    let report = "stat -c \"%n %a\" db db/a; readlink link; [ $(date +%s) -ge $(cat made) ] && echo is later";
    let here = workspace(prepare, report, "none");
    assert!(is_shared(&here));
    let log = log(&here, 3);
    assert!(log.starts_with("preparing\nid ") && log.contains("db 710\ndb/a 662\ndb/a\nis later\n"), "{log}");
    assert_eq!(here.json("replay duress-runs/case/latest --allow-programs", 0)["same_run"], true);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn steps_with_other_effects_are_repeated_in_each_run() {
    for (prepare, check) in [
        ("echo 1 >/tmp/kept", "cat /tmp/kept"),
        ("echo 1 >$HOME/kept", "cat $HOME/kept"),
        ("ln -s /tmp out; echo 1 >out/kept", "cat /tmp/kept"),
        ("for i in $(seq 200); do cat id; done; dd of={here}/case.yaml conv=nocreat,notrunc count=0", ":"),
        ("ln id twin", "echo 1 >>twin; cmp id twin"),
        ("mkfifo pipe", "test -p pipe"),
        ("sleep 1000 & echo $! >pid", "kill -0 $(cat pid)"),
        ("redis-cli -h c1 ping; :", ":"),
    ] {
        assert!(!is_shared(&workspace(prepare, &format!("{check} || exit 1"), "none")), "{prepare}");
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_trigger_can_still_strike_during_the_steps() {
    let here = workspace("sleep 1", ":", "[{when: {logs: preparing}, duration: 100ms, kill: n1}]");
    assert!(log(&here, 1).starts_with("preparing\npreparing\nid "));
}

#[requires("x86_64", "userns", "ptrace", "redis-server", "fuse")]
#[test]
fn the_copy_survives_a_power_loss_and_a_wipe_repeats_the_steps() {
    let faults = "[{at: 100ms, duration: 100ms, power-loss: n1}, {at: 500ms, duration: 100ms, wipe: n1}]";
    let log = log(&workspace(":", "date >started", faults), 1);
    let lines: Vec<&str> = log.lines().filter(|line| line.starts_with("id") || *line == "preparing").collect();
    assert!(matches!(lines[..], ["preparing", one, same, "preparing", other] if one == same && one != other), "{log}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_failing_step_is_reported_by_the_run() {
    let error = workspace("echo no space; exit 3", ":", "none").text(&format!("{RUN} --seed 1"), 254);
    assert!(error.contains("no space") && !error.contains(".prepared"), "{error}");
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_finding_of_a_hunt_replays_without_its_prepared_disks() {
    let here =
        workspace(":", "[ -e started ] && echo corrupt; touch started", "[{at: 100ms, duration: 100ms, kill: n1}]");
    let hunt = "hunt case.yaml --backend sim --seed 1 --runs 1 --confirm 1 --set log_patterns.add=[corrupt]";
    let finding = here.json(hunt, 1)["findings"][0].take();
    let replay = here.json(&format!("replay {} --allow-programs", finding["repro"].as_str().unwrap()), 1);
    assert_eq!((&replay["same_run"], &replay["trace_hash"]), (&true.into(), &finding["trace_hash"]), "{replay:#}");
    for directory in ["duress-runs", "duress-runs/case-hunt/latest"] {
        let mut entries = fs::read_dir(here.path(directory)).unwrap().flatten();
        assert!(entries.all(|entry| !entry.file_name().to_string_lossy().starts_with(".prepared")));
    }
}

/// The identity of the cache's only manifest, which changes whenever the steps run again.
fn manifest(here: &Workspace) -> (PathBuf, SystemTime) {
    let entries = fs::read_dir(here.path("disk-cache")).unwrap().flatten();
    let manifests: Vec<_> =
        entries.map(|entry| entry.path().join("manifest.json")).filter(|path| path.exists()).collect();
    let [manifest] = &manifests[..] else { panic!("{manifests:?}") };
    (manifest.clone(), manifest.metadata().unwrap().modified().unwrap())
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_run_is_the_same_with_a_full_a_damaged_and_no_cache() {
    let here = workspace("mkdir -m 710 db; ln -s db link", "stat -c %a link/", "none");
    let trace = || here.json(&format!("{RUN} --seed 1"), 0)["simulation"]["trace_hash"].as_str().unwrap().to_owned();
    let first = trace();
    let stored = manifest(&here);
    assert_eq!((trace(), manifest(&here)), (first.clone(), stored.clone()));

    fs::write(stored.0.with_file_name("results/nodes/n1/data/id"), "damaged").unwrap();
    assert_eq!(trace(), first);
    assert_ne!(manifest(&here), stored);

    fs::remove_dir_all(here.path("disk-cache")).unwrap();
    here.write("disk-cache", "not a directory");
    assert_eq!(trace(), first);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn cached_disks_follow_the_files_that_the_steps_have_looked_up() {
    let inputs = tempfile::tempdir().unwrap();
    let step = "d=DIR; ln -s $d out; (cat $d/read out/linked out/late; ls $d/listed; readlink $d/link; \
                [ -e $d/new ] && echo exists; stat -c %a $d/mode) >seen 2>&1";
    let here = workspace(&step.replace("DIR", inputs.path().to_str().unwrap()), "cat seen", "none");
    let change = |script: &str| {
        assert!(Command::new("sh").args(["-c", script]).current_dir(&inputs).status().unwrap().success())
    };
    change("echo 1 >read; echo 1 >linked; mkdir listed; ln -s a link; touch mode unrelated");
    log(&here, 1);
    let stored = manifest(&here);
    change("echo 2 >unrelated");
    log(&here, 1);
    assert_eq!(manifest(&here), stored);
    for (script, expected) in [
        ("echo first >read", "first"),
        ("echo second >linked", "second"),
        ("echo third >late", "third"),
        ("touch listed/fourth", "fourth"),
        ("ln -sfn fifth link", "fifth"),
        ("touch new", "exists"),
        ("chmod 604 mode", "604"),
    ] {
        change(script);
        let log = log(&here, 1);
        assert!(log.lines().any(|line| line == expected), "{script}: {log}");
    }
}
