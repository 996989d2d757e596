//! Every fault kind is verified on a real cluster, and fails verification when its injector is disabled. A new kind
//! must be added here.

use std::collections::{BTreeMap, BTreeSet};

use duress_fault::Kind;
use duress_testkit::requires;

use crate::support::{duress, finish, printed, share_machine};

/// A fault of this kind, as scenarios have it, on a cluster of three nodes.
pub(crate) fn scripted(kind: Kind) -> &'static str {
    match kind {
        Kind::Partition => "partition: {links: [[n1, n2]]}",
        Kind::Kill => "crash: n1",
        Kind::Shutdown => "shutdown: n1",
        Kind::Pause => "pause: n1",
        Kind::Suspend => "suspend: n2",
        Kind::Delay => "delay: {links: [[n1, n3]], by: 30ms, jitter: 5ms, shape: normal}",
        Kind::Loss => "loss: {links: [[n1, n2]], share: 20%}",
        Kind::Reorder => "reorder: {links: [[n2, n3]], share: 20%, by: 10ms}",
        Kind::Duplicate => "duplicate: {links: [[n1, n2]], share: 20%}",
        Kind::Corrupt => "corrupt: {links: [[n2, n3]], share: 20%}",
        Kind::Bandwidth => "bandwidth: {links: [[n1, n3]], rate: 2mbit}",
        Kind::BlackHole => "black-hole: {links: [[n1, n2]], above: 576}",
        Kind::Reset => "reset: {links: [[n1, n3]]}",
        Kind::Flap => "flap: {links: [[n2, n3]], every: 50ms}",
        Kind::Slow => "slow: {hosts: n2, share: 20%}",
        Kind::CrashLoop => "crash-loop: {hosts: n2, every: 20ms}",
        Kind::Memory => "memory: {hosts: n3, headroom: 1MB}",
        Kind::Descriptors => "descriptors: {hosts: n3, spare: 1}",
        Kind::NewAddress => "new-address: n1",
        Kind::ClockJump => "clock-jump: {hosts: n1, by: -500ms}",
        Kind::ClockRate => "clock-rate: {hosts: n2, by: 2000ppm, clocks: all}",
        Kind::ClockStrobe => "clock-strobe: {hosts: n3, by: 200ms, every: 10ms}",
        Kind::ClockFreeze => "clock-freeze: {hosts: n2}",
        Kind::PowerLoss => "power-loss: n3",
        Kind::SlowDisk => "slow-disk: {hosts: n1, by: 5ms}",
        Kind::FullDisk => "full-disk: n2",
        Kind::ReadOnlyDisk => "read-only-disk: n3",
        Kind::SyncFails => "sync-fails: n1",
        Kind::SyncLies => "sync-lies: n2",
        Kind::BitFlip => "bit-flip: n3",
        Kind::ReadError => "read-error: n1",
        Kind::WriteError => "write-error: n2",
        // The target does not tolerate Byzantine nodes, so the share is too small to take effect.
        Kind::Byzantine => "byzantine: {hosts: n2, share: 0.01%}",
        Kind::Adversary => "adversary: {hosts: n1, by: 5ms}",
        _ => panic!("{kind} needs an example"),
    }
}

/// Time from one fault to the next, and how long each lasts: none overlaps.
const EVERY: u64 = 800;
const LASTS: u64 = 300;
const OUTLASTS_ELECTION: u64 = 3000;

/// Injects one fault of each kind in sequence. Returns the exit code, the output and each kind's evidence.
fn inject_in_sequence(kinds: &[Kind], sabotage: &str) -> (Option<i32>, String, BTreeMap<Kind, Vec<String>>) {
    let out = tempfile::tempdir().unwrap();
    let fault = |(at, kind): (usize, &Kind)| {
        format!("{{at: {}ms, duration: {LASTS}ms, {}}}", 200 + at as u64 * EVERY, scripted(*kind))
    };
    let mut faults: Vec<String> = kinds.iter().enumerate().map(fault).collect();
    // A node reads its log only when it starts.
    if let Some(at) = kinds.iter().position(|kind| *kind == Kind::ReadError) {
        faults[at] = faults[at].replace(&format!("duration: {LASTS}ms"), "name: unreadable, duration: 700ms");
        faults.push("{when: {starts: unreadable}, duration: 1ms, kill: n1}".into());
    }
    // That restart may cause an election, during which no node writes. This fault comes last, so it can outlast one.
    assert_eq!(kinds.last(), Some(&Kind::WriteError));
    let last = kinds.len() - 1;
    faults[last] = faults[last].replace(&format!("duration: {LASTS}ms"), &format!("duration: {OUTLASTS_ELECTION}ms"));
    let faults = format!("faults=[{}]", faults.join(", "));
    let time = format!("{}ms", OUTLASTS_ELECTION + kinds.len() as u64 * EVERY);
    let mut command = duress(&["run", "--nodes", "3", "--rate", "300", "--duration", &time, "--set", &faults]);
    command.arg("--runs-dir").arg(out.path()).env("DURESS_TEST_SABOTAGE", sabotage);
    let output = finish(command);
    let text = printed(&output);
    let run = std::fs::read_dir(out.path()).unwrap().next().unwrap().unwrap().path().join("latest");
    let history = std::fs::read_to_string(run.join("history.jsonl")).unwrap();
    let mut evidence: BTreeMap<Kind, Vec<String>> = BTreeMap::new();
    for line in history.lines().filter(|line| line.contains("\"evidence\"")) {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        let number = event["fault"].as_u64().unwrap() as usize;
        if let Some(kind) = number.checked_sub(1).and_then(|location| kinds.get(location)) {
            evidence.entry(*kind).or_default().push(line.into());
        }
    }
    (output.status.code(), text, evidence)
}

/// All kinds but the administrative ones, which `actions`, `data_and_ports` and `reconfiguration` test. `stall` cannot
/// hold a process that is traced for its clock, so `simulated::aiming` tests it. `services` tests the later kinds.
pub(crate) fn all() -> Vec<Kind> {
    Kind::ALL.iter().map(|(kind, _)| *kind).filter(|kind| !kind.is_admin() && *kind < Kind::Stall).collect()
}

#[requires("userns", "fuse")]
#[test]
fn every_kind_fails_verification_without_its_injector() {
    let _machine = share_machine();
    let kinds = all();
    let names: Vec<&str> = kinds.iter().map(|kind| kind.name()).collect();
    let (code, output, evidence) = inject_in_sequence(&kinds, &names.join(","));
    assert_eq!(code, Some(2), "{output}");
    for kind in kinds {
        let found = &evidence[&kind];
        assert!(found[0].contains("\"proven\":false"), "{kind} was not applied, but the report says: {}", found[0]);
        // Verification must fail because no effect was measured, not because the fault was skipped.
        assert!(!found[0].contains("not injected") && !found[0].contains("before: the"), "{kind}: {}", found[0]);
    }
}

#[requires("userns", "fuse")]
#[test]
fn every_kind_is_verified_and_healed() {
    let _machine = share_machine();
    let kinds = all();
    let (code, output, evidence) = inject_in_sequence(&kinds, "");
    let unproven: Vec<&String> = evidence.values().flatten().filter(|line| line.contains("\"proven\":false")).collect();
    assert!(unproven.is_empty(), "{unproven:#?}");
    assert_eq!(evidence.keys().copied().collect::<BTreeSet<_>>(), kinds.into_iter().collect());
    assert_eq!(code, Some(0), "{output}");
}
