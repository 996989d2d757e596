//! Killing the controller at any moment removes its cluster and its faults.

use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::Kind;
use duress_testkit::requires;
use nix::sys::signal::Signal;

use crate::cluster::fault_kinds::{all, scripted};
use crate::support::{
    duress, eventually, family, finish, kill, machine, marked, printed, reap, reserve_machine, start, started,
};

/// How many runs are killed, and how many at a time. There are more runs than fault kinds.
const RUNS: u64 = 36;
const CONCURRENCY: u64 = 4;
/// The number of faults per run.
const FAULTS: u64 = 4;
/// The maximum delay of the kill, from the run's start or its first fault.
const MAX_KILL_DELAY: Duration = Duration::from_millis(1000);

/// Selects four fault kinds, rotating so that every kind is covered.
fn faults(kinds: &[Kind], seed: Seed, run: u64) -> Vec<Kind> {
    let first = seed.decide(&[run / kinds.len() as u64, 0]).below(kinds.len() as u64);
    let step = 1 + seed.decide(&[run / kinds.len() as u64, 1]).below(kinds.len() as u64 / FAULTS - 1);
    (0..FAULTS).map(|number| kinds[((run + first + number * step) % kinds.len() as u64) as usize]).collect()
}

/// Starts a run and kills it. Returns whether a fault had been injected.
fn killed(directory: &Path, kinds: &[Kind], seed: Seed, run: u64) -> bool {
    let mark = format!("DURESS_TEST_MARK=kill-{}-{run}", std::process::id());
    let (name, value) = mark.split_once('=').unwrap();
    let kinds = faults(kinds, seed, run);
    let at = |number: usize| format!("at: {}ms, duration: 10s", 20 + 30 * number);
    let faults: Vec<String> =
        kinds.iter().enumerate().map(|(number, kind)| format!("{{{}, {}}}", at(number), scripted(*kind))).collect();
    let faults = format!("faults=[{}]", faults.join(", "));
    let out = directory.join(run.to_string());
    let mut command = duress(&["run", "--nodes", "3", "--rate", "200", "--duration", "20s", "--set", &faults]);
    command.arg("--runs-dir").arg(&out).env(name, value).env("XDG_RUNTIME_DIR", directory.join("runtime"));
    command.env("TMPDIR", directory.join("temporary"));
    let mut child = start(command.stdout(Stdio::null()).stderr(Stdio::null()));
    let moment = seed.decide(&[run, 2]).between(Duration::ZERO, MAX_KILL_DELAY);
    let latest = out.join("paxos-register/latest");
    let history = || std::fs::read_to_string(latest.join("history.jsonl"));
    let has_fault = |history: String| history.contains("\"evidence\"");
    // On a busy machine the start alone takes seconds, so only every third run is killed by the clock alone.
    if !run.is_multiple_of(3) {
        let begun = || history().is_ok_and(has_fault) || child.0.try_wait().unwrap().is_some();
        eventually(Duration::from_secs(120), begun, |begun| *begun);
    }
    std::thread::sleep(moment);
    child.0.kill().unwrap();
    reap(&mut child, Duration::from_secs(5));
    eventually(Duration::from_secs(10), || marked(&mark), Vec::is_empty);

    // The stored run is readable, and is reported as unfinished.
    let Ok(history) = history() else { return false };
    let check = finish(duress(&["check", latest.to_str().unwrap()]));
    let output = printed(&check);
    // A disk that lies about its syncs may have made a cluster lose data by then.
    let broken = kinds.contains(&Kind::SyncLies) && check.status.code() == Some(1);
    assert!(check.status.code() == Some(2) || broken, "{kinds:?}, killed after {moment:?}: {output}");
    has_fault(history)
}

/// Control groups of ours.
fn cgroups(under: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(under).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            if entry.file_name().to_str().is_some_and(|name| name.starts_with("duress-")) {
                found.push(entry.path());
            }
            found.extend(cgroups(&entry.path()));
        }
    }
    found
}

#[requires("userns", "fuse")]
#[test]
fn a_kill_at_any_moment_leaves_nothing_behind() {
    let _machine = reserve_machine();
    let before = machine();
    let out = tempfile::tempdir().unwrap();
    for directory in ["runtime", "temporary"] {
        std::fs::create_dir(out.path().join(directory)).unwrap();
    }
    let seed = Seed(std::process::id().into());
    println!("seed of the moments and faults: {}", seed.0);
    let kinds = all();
    assert!(RUNS > kinds.len() as u64);
    let next = AtomicU64::new(0);
    let has_fault = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENCY {
            scope.spawn(|| {
                loop {
                    let run = next.fetch_add(1, Ordering::Relaxed);
                    if run >= RUNS {
                        return;
                    }
                    has_fault.fetch_add(u64::from(killed(out.path(), &kinds, seed, run)), Ordering::Relaxed);
                }
            });
        }
    });
    let has_fault = has_fault.into_inner();
    assert!(has_fault >= RUNS / 2, "only {has_fault} of {RUNS} runs were killed during a fault");
    // No mount, no interface, no control group, no file outside the run's directory.
    assert_eq!(machine(), before);
    assert_eq!(cgroups(Path::new("/sys/fs/cgroup")), Vec::<std::path::PathBuf>::new());
    for directory in ["runtime", "temporary"] {
        let left: Vec<_> = std::fs::read_dir(out.path().join(directory)).unwrap().map(|e| e.unwrap().path()).collect();
        assert!(left.is_empty(), "{left:?}");
    }
    let cleanup = finish(duress(&["cleanup", "--dry-run"]));
    let text = String::from_utf8_lossy(&cleanup.stdout);
    // `cleanup` inspects the whole machine, so ignore the leftovers of other tests.
    let ours = |line: &str| line.contains("would undo: process") && line.contains(out.path().to_str().unwrap());
    assert!(cleanup.status.success() && !text.lines().any(ours), "{text}");
    // The next run is unaffected.
    let mut command = duress(&["run", "--nodes", "3", "--rate", "200", "--duration", "2s", "--faults", "none"]);
    command.arg("--runs-dir").arg(out.path().join("next"));
    let output = finish(command);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stdout));
}

#[requires("userns", "fuse")]
#[test]
fn a_kill_while_it_waits_for_its_own_disks_leaves_nothing_behind() {
    let _machine = reserve_machine();
    let out = tempfile::tempdir().unwrap();
    // Slow disk probes make the kill arrive during a system call.
    let faults = "faults=[{at: 0s, duration: 10s, slow-disk: {hosts: all, by: 800ms}}]";
    let mut command = duress(&["run", "--nodes", "3", "--rate", "50", "--duration", "20s", "--set", faults]);
    let mut child = start(command.arg("--runs-dir").arg(out.path()).stdout(Stdio::null()).stderr(Stdio::null()));
    let history = out.path().join("paxos-register/latest/history.jsonl");
    let begun = |history: &String| history.contains("slow-disk");
    eventually(Duration::from_secs(30), || std::fs::read_to_string(&history).unwrap_or_default(), begun);
    let all = family(child.0.id());
    assert!(all.len() > 3, "the nodes are there: {all:?}");
    kill(child.0.id(), Signal::SIGKILL);
    reap(&mut child, Duration::from_secs(5));
    let left = || all.iter().filter(|(pid, start)| started(*pid).as_ref() == Some(start)).collect::<Vec<_>>();
    eventually(Duration::from_secs(15), left, Vec::is_empty);
}
