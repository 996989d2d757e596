//! Checks that every remote backend must pass. `exclusive::qemu` runs them on virtual machines.

mod compose;
mod docker;
mod ssh;

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use nix::sys::signal::Signal;

use crate::support::{assert_verdict, duress, finish, kill, stored_results};

/// One fault of each family. An emulated machine can take half a second per operation, so the timeouts are long and the
/// load is low. The power loss comes last, because booting is slow.
const EACH_FAMILY: &str = "
target: {kind: paxos, nodes: 3, heartbeat: 250ms, election_timeout: 1500ms, attempt_timeout: 2s}
workload: {kind: register, concurrency: 2, rate: 100}
time: 16s
seed: 3
faults:
  - {at: 1s, lasts: 2s, partition: {links: [[n1, n2]]}}
  - {at: 1s, lasts: 2s, clock-jump: {who: n3, by: 1m}}
  - {at: 4s, lasts: 1s, suspend: n1}
  - {at: 6s, lasts: 1s, new-address: n3}
  - {at: 12s, lasts: 2s, power-loss: n2}
";

/// A server that is ended with its test.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        kill(self.0.id(), Signal::SIGTERM);
        let _ = self.0.wait();
    }
}

fn server(command: &mut Command, log: &Path) -> Server {
    let log = fs::File::create(log).unwrap();
    let errors = log.try_clone().unwrap();
    Server(command.stdin(Stdio::null()).stdout(log).stderr(errors).spawn().unwrap())
}

/// A command's exit code and combined output.
pub(super) fn transcript(output: Output) -> (Option<i32>, String) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code(), text(&output.stdout) + &text(&output.stderr))
}

/// Checks a backend: the split-brain example fails, a safe cluster survives a verified fault of each family, faults
/// without effect are detected, and a conformance script passes.
pub(super) fn check_backend(backend: &str, settings: &[(&str, &str)], hosts: &[&str]) {
    let out = tempfile::tempdir().unwrap();
    let there = |what: &str, args: &[&str], sabotage: &str| {
        let mut command = duress(&[what, "-v", "--backend", backend, "--out", out.path().to_str().unwrap()]);
        command.args(args).envs(settings.iter().copied()).env("DURESS_TEST_SABOTAGE", sabotage);
        transcript(finish(command))
    };
    let run = |args: &[&str]| there("run", &[args, hosts].concat(), "");
    let (code, transcript) = there("conform", &["harness/cli/tests/conformance/primary-backup-serves.script"], "");
    assert!(code == Some(0), "{backend}: {code:?} {transcript}");
    let claimed = "faults=[{at: 0s, lasts: 1s, partition: {links: [[c1, n1]]}}, {at: 0s, lasts: 1s, pause: n1}, \
                   {at: 0s, lasts: 1s, clock-jump: {who: n1, by: 1s}}, {at: 0s, lasts: 1s, read-only-disk: n1}]";
    let args = ["--nodes", "1", "--time", "3s", "--rate", "50", "--set", claimed];
    let (code, transcript) = there("run", &args, "partition,pause,clock-jump,read-only-disk");
    assert!(
        transcript.starts_with(&format!("Backend {backend}: supports all faults of this scenario (partition, ")),
        "{transcript}"
    );
    assert!(code == Some(2) && transcript.contains("4 of 4 faults not verified"), "{backend}: {code:?} {transcript}");
    let (code, transcript) = run(&["examples/atc-split-brain.yaml"]);
    assert_eq!(code, Some(1), "{backend}: {transcript}");
    assert_verdict(&stored_results(&out.path().join("atc-split-brain/latest")), "split-brain", "invalid");
    let scenario = out.path().join("each-sort.yaml");
    fs::write(&scenario, EACH_FAMILY).unwrap();
    let (code, transcript) = run(&[scenario.to_str().unwrap()]);
    assert!(code == Some(0) && transcript.contains("5 faults verified and healed"), "{backend}: {code:?} {transcript}");
}

/// Fills `folder` with a minimal root file system: these programs from `/usr/bin`, and their libraries.
pub(super) fn minimal_root(folder: &Path, programs: &[&str]) {
    let mut files: Vec<String> = programs.iter().map(|program| format!("/usr/bin/{program}")).collect();
    let needs = Command::new("ldd").args(&files).output().unwrap();
    let needs = String::from_utf8_lossy(&needs.stdout).into_owned();
    files.extend(
        needs.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':')).map(str::to_owned),
    );
    files.sort();
    files.dedup();
    for file in files {
        let to = folder.join(&file[1..]);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(&file, to).unwrap();
    }
    ["etc", "tmp", "proc", "sys", "dev", "run"].iter().for_each(|name| fs::create_dir_all(folder.join(name)).unwrap());
}
