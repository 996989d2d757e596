//! The systems of docs/textbook.md on real clusters. The top-level `textbook` module simulates their other settings.

use duress_testkit::requires;

use crate::support::real;
use crate::textbook::{EXAMPLES, commands};

fn checker(system: &str) -> &'static str {
    EXAMPLES.iter().find(|(name, _)| *name == system).unwrap().1
}

/// Runs every second system briefly, so that its messages and options cross real sockets. The operations are counted
/// and the data is in memory, because a sync on a busy disk can outlast a short run and the systems' timeouts.
fn check_half(first: usize) {
    for (system, checker) in EXAMPLES.into_iter().skip(first).step_by(2) {
        real(&format!("examples/textbook/{system}.yaml --duration 20s --faults none --seed 1"))
            .set("workload.ops=30")
            .in_memory()
            .valid(checker);
    }
}

#[requires("userns")]
#[test]
fn even_systems_run_as_processes() {
    check_half(0);
}

#[requires("userns")]
#[test]
fn odd_systems_run_as_processes() {
    check_half(1);
}

/// Real disks are wiped, a real delay is asymmetric, and a restarted node reads its log.
#[requires("userns")]
#[test]
fn examples_have_their_verdicts_under_real_faults() {
    for (system, also_broken) in [("erasure", true), ("clock-sync", true), ("pubsub", false), ("hash-ring", false)] {
        // On a busy disk, storing the first object can take over a second.
        let later = if system == "erasure" { "--set faults.0.at=3s --duration 4s" } else { "" };
        let example = || real(&format!("examples/textbook/{system}.yaml {later}"));
        example().valid(checker(system));
        if let Some((settings, _)) = commands(system).iter().find(|(_, fails)| *fails && also_broken) {
            settings.split_whitespace().fold(example(), |run, setting| run.set(setting)).invalid(checker(system));
        }
    }
}

/// The run ends before any node has reported the update, so their latest reports agree.
#[requires("userns")]
#[test]
fn final_reads_wait_for_an_update_from_the_last_moment() {
    real("--target gossip --nodes 3 --faults none")
        .set("target.round=500ms")
        .set("workload={concurrency: 1, ops: 1, rate: 1000}")
        .set("limits.min_ok=1")
        .valid("dissemination");
}
