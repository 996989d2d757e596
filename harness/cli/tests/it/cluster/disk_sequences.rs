//! Generated sequences of file operations leave the same files on real processes as in the simulator.

#[path = "../../../../../nemesis/disk/tests/it/generated/sequence.rs"]
mod sequence;

use std::fs;
use std::process::Command;

use duress_core::seed::Seed;
use duress_testkit::requires;
use serde_json::Value;

use self::sequence::{SET_UP, generate};
use crate::support::{Workspace, root, share_machine, transcript};

/// The number of sequences of each node in `sequences.yaml`.
const SEQUENCES: u64 = 12;

/// The faults that last for the whole run.
#[derive(Clone, Copy, PartialEq)]
enum Disks {
    /// The rules of `sequences.yaml`. All calls go through FUSE.
    Faulty,
    /// None, so the simulator completes syncs and overwrites itself.
    Healthy,
}

/// A sequence that ends with the listing of its files. On a faulty disk, one more call on a file of its own waits for the
/// disk until the power fails.
fn script(seed: u64, disks: Disks) -> String {
    let steps: Vec<String> = SET_UP.iter().chain(&generate(Seed(seed))).map(ToString::to_string).collect();
    let steps = steps.join("\n");
    if disks == Disks::Healthy {
        // The simulator patches the place of a call after a few executions.
        let warm_up = "write 4 0 64 89\nfsync 4\nfdatasync 4\n".repeat(10);
        return format!("open 4 pending 0 9\n{warm_up}{steps}\nlist .\n");
    }
    let (flags, last) = if seed.is_multiple_of(2) { (nix::libc::O_DSYNC, "write 4 2 40 90") } else { (0, "fsync 4") };
    let unsynced = if flags == 0 { "write 4 2 40 90\n" } else { "" };
    format!("open 4 pending {flags} 9\nwrite 4 0 64 89\n{steps}\n{unsynced}list .\nrename pending stalled\n{last}\n")
}

fn scenario(model: &str, disks: Disks) -> String {
    let text = fs::read_to_string(root().join("harness/cli/tests/programs/disks/sequences.yaml")).unwrap();
    let lines: Vec<&str> = text.lines().filter(|line| disks == Disks::Faulty || !line.contains("at: 0s")).collect();
    lines.join("\n").replace("MODEL", model)
}

/// `DURESS_SEQUENCES` sets the seeds, as in `0..480`.
fn compare(model: &str, disks: Disks) {
    let _machine = share_machine();
    let here = Workspace::new();
    let programs = root().join("harness/cli/tests/programs/disks");
    let source = root().join("nemesis/disk/tests/it/generated/steps.c");
    assert!(Command::new("cc").arg(source).arg("-o").arg(here.path("steps")).status().unwrap().success());
    fs::copy(programs.join("sequences.sh"), here.path("sequences.sh")).unwrap();
    here.write("client.sh", r#"while read -r _; do echo '{"type": "ok", "value": null}'; done"#);
    here.write("s.yaml", &scenario(model, disks));
    let range = std::env::var("DURESS_SEQUENCES").unwrap_or("0..24".into());
    let [first, end] = <[&str; 2]>::from(range.split_once("..").unwrap()).map(|seed| seed.parse::<u64>().unwrap());
    for batch in (first..end).step_by(2 * SEQUENCES as usize) {
        for at in 0..2 * SEQUENCES {
            here.write(&format!("n{}.{}", 1 + at / SEQUENCES, at % SEQUENCES), &script(batch + at, disks));
        }
        let [local, simulated] = ["local", "sim"].map(|backend| {
            eprintln!(
                "{}",
                transcript(here.command(&format!("run s.yaml --backend {backend} --seed 1 --no-report"))).1
            );
            ["n1", "n2"].map(|node| here.read(&format!("duress-runs/s/latest/nodes/{node}/log")))
        });
        let record: Value = serde_json::from_str(&here.read("duress-runs/s/latest/simulation.json")).unwrap();
        let direct_calls = record["direct_disk_calls"].as_u64().unwrap();
        // The warm-ups make 6 each.
        assert_eq!(direct_calls > 8 * 2 * SEQUENCES, disks == Disks::Healthy, "{direct_calls} direct calls");
        // `Z` is the data of the interrupted call, and only the power losses of n2 tear it.
        for ((local, simulated), is_torn) in local.iter().zip(&simulated).zip([false, disks == Disks::Faulty]) {
            let left: Vec<&str> = simulated.lines().filter(|line| line.starts_with("left 0,")).collect();
            assert_eq!(left.len() as u64, SEQUENCES, "{simulated}");
            assert!(
                left.iter().all(|line| line.contains('Z') == is_torn && !line.contains(&"Z".repeat(40))),
                "{left:#?}"
            );
            // On a busy machine, the real run may end before its last sequences.
            let complete = &local[..local.rfind("started").unwrap()];
            assert!(complete.matches("left 0,").count() > 2, "{local}");
            for (number, (local, simulated)) in complete.split("started").zip(simulated.split("started")).enumerate() {
                assert!(
                    local.is_empty() || local == simulated,
                    "batch {batch}, start {number}:\n{local:?}\n{simulated:?}"
                );
            }
        }
    }
}

#[requires("userns", "fuse", "cc")]
#[test]
fn both_backends_agree_with_the_ext4_model() {
    compare("ext4", Disks::Faulty);
}

#[requires("userns", "fuse", "cc")]
#[test]
fn both_backends_agree_with_the_posix_model() {
    compare("posix", Disks::Faulty);
}

#[requires("userns", "fuse", "cc")]
#[test]
fn both_backends_agree_on_healthy_disks() {
    compare("ext4", Disks::Healthy);
}
