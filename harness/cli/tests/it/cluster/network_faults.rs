//! Network faults on real clusters are verified and captured, and the bundled cluster survives them.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use duress_testkit::requires;
use nix::sys::ptrace;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

use crate::support::{Workspace, duress, eventually, family, finish, real, reap, share_machine, start};

/// Every kind, on both directions of one link.
const KINDS: &[(&str, &str)] = &[
    ("loss", "share: 10%"),
    ("delay", "by: 10ms, jitter: 3ms, shape: normal"),
    ("reorder", "share: 10%, by: 5ms"),
    ("duplicate", "share: 10%"),
    ("corrupt", "share: 10%"),
    ("corrupt", "share: 10%, checksum: right"),
    ("bandwidth", "rate: 1mbit"),
    ("black-hole", "above: 500"),
    ("reset", ""),
    ("flap", "every: 40ms"),
];

/// All kinds one after the other, as the value of `faults`, and how long that takes.
fn faults_in_sequence() -> (String, String) {
    let mut faults = Vec::new();
    let mut at = 300;
    for (kind, measures) in KINDS {
        let comma = if measures.is_empty() { "" } else { ", " };
        faults.push(format!("{{at: {at}ms, duration: 200ms, {kind}: {{links: [[n1, n2]]{comma}{measures}}}}}"));
        at += 700;
    }
    // One way, and only at the end of the run.
    faults.push(format!("{{at: {at}ms, duration: 200ms, partition: half-open}}"));
    (format!("faults=[{}]", faults.join(", ")), format!("{}ms", at + 1000))
}

#[requires("userns")]
#[test]
fn paxos_survives_a_rough_network() {
    let run = real("examples/paxos-rough-network.yaml --rate 200 --duration 6s");
    // The faults are verified one after the other, which takes seconds on a busy machine.
    let run = (0..5).fold(run, |run, fault| run.set(&format!("faults.{fault}.duration=4s")));
    run.valid("linearizable").prints("5 faults verified and healed");
}

/// One run with every kind of fault, and a capture of it.
#[requires("userns", "tshark")]
#[test]
fn network_faults_are_verified_and_captured() {
    let _machine = share_machine();
    let (faults, time) = faults_in_sequence();
    let workspace = Workspace::new();
    let text = workspace
        .text(&format!("run --target paxos -v --duration {time} --nodes 3 --rate 200 --pcap --set '{faults}'"), 0);
    assert!(text.contains(&format!("{} faults verified and healed", KINDS.len() + 1)), "{text}");
    read_capture(&workspace.latest("paxos-register").join("capture.pcapng"));
}

/// Asserts that the capture's comments show the faults and their effects on frames.
fn read_capture(path: &Path) {
    let mut reader = Command::new("tshark");
    reader.arg("-r").arg(path).args(["-Y", "frame.comment", "-T", "fields", "-e", "frame.comment"]);
    let output = finish(reader);
    let comments = String::from_utf8_lossy(&output.stdout);
    for wanted in [
        "fault 1 starts: loss of 10%: n1 <-> n2 (links)",
        "fault 1 ends: loss",
        "n1 -> n2: loss of 10%; n2 -> n1: loss of 10%",
        "dropped: loss",
        "dropped: black hole",
        "dropped: connection reset",
        "forged: reset",
        "dropped: the flapping link is down",
        "dropped: the link is cut",
        "duplicated",
        "corrupted, checksum invalid",
        "corrupted, checksum recomputed",
        "delayed by 5ms for reordering",
        "end of capture: ",
    ] {
        assert!(comments.lines().any(|comment| comment.contains(wanted)), "no comment says {wanted:?}");
    }
}

/// Stalls the fabric's thread for `time`, as a busy machine might.
fn stall_fabric(run: u32, time: Duration) {
    let threads = |(pid, _)| std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let is_fabric = |thread: &std::fs::DirEntry| {
        std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|name| name.trim() == "fabric")
    };
    let fabric = family(run).into_iter().flat_map(threads).find(is_fabric).expect("a thread of that name");
    let fabric = Pid::from_raw(fabric.file_name().to_str().unwrap().parse().unwrap());
    ptrace::seize(fabric, ptrace::Options::empty()).unwrap();
    ptrace::interrupt(fabric).unwrap();
    waitpid(fabric, Some(WaitPidFlag::__WALL)).unwrap();
    std::thread::sleep(time);
    ptrace::detach(fabric, None).unwrap();
}

/// Runs a fault whose heal is measured while no frame passes.
fn healed_on_a_busy_machine(fault: &str, held_up: Duration) {
    let out = tempfile::tempdir().unwrap();
    let faults = format!("faults=[{{at: 0s, duration: 700ms, {fault}}}]");
    let mut command = duress(&["run", "--nodes", "3", "--rate", "50", "--duration", "4s", "--set", &faults]);
    let mut run = start(command.arg("--runs-dir").arg(out.path()).stdout(Stdio::null()).stderr(Stdio::null()));
    let evidence = || {
        let history = std::fs::read_to_string(out.path().join("paxos-register/latest/history.jsonl"));
        let history = history.unwrap_or_default();
        history.lines().filter(|line| line.contains("\"evidence\"")).map(String::from).collect::<Vec<_>>()
    };
    eventually(Duration::from_secs(60), evidence, |evidence| !evidence.is_empty());
    stall_fabric(run.0.id(), held_up);
    let status = reap(&mut run, Duration::from_secs(120));
    assert_eq!(status.code(), Some(0), "{:#?}", evidence());
}

#[requires("userns", "ptrace")]
#[test]
fn probes_that_are_late_are_not_taken_for_lost() {
    let _machine = share_machine();
    healed_on_a_busy_machine("partition: {links: [[n1, n2]]}", Duration::from_millis(1300));
    healed_on_a_busy_machine("new-address: n1", Duration::from_secs(2));
}

#[requires("userns")]
#[test]
fn a_node_that_is_cut_off_is_seen_to_move() {
    let cut = "{at: 0s, duration: 3s, partition: {links: [[n1, n2], [n1, n3], [n1, c1], [n1, c2]]}}";
    let faults = format!("faults=[{cut}, {{at: 500ms, duration: 500ms, new-address: n1}}]");
    real("--nodes 3 --rate 50 --duration 4s").set(&faults).valid("faults-proven").prints("2 faults verified");
}
