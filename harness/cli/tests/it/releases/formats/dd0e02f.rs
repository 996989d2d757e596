//! The files of release dd0e02f.

use super::Row;

/// Commands that start no process.
pub(super) const FILES: &[Row] = &[
    (1, ".", "check runs/simulated"),
    (0, ".", "diagram runs/simulated -o a.svg"),
    (1, ".", "check runs/real"),
    (0, ".", "diagram runs/real -o b.svg"),
    (1, ".", "check runs/simulated-program"),
    (0, ".", "diagram runs/simulated-program-traced -o c.svg"),
    (0, ".", "check runs/drill"),
    (0, ".", "record runs/drill"),
    (1, ".", "check histories/queue.json --model queue"),
    (1, ".", "check histories/register.edn"),
    (1, ".", "replay hunts/random"),
    (0, ".", "bundle hunts/guided -o g.zip"),
    (1, ".", "replay repros/random.repro.yaml"),
    (1, ".", "replay repros/guided.repro.yaml"),
    (1, ".", "replay bundles/finding.zip"),
    (1, ".", "replay bundles/simulated.zip"),
    (0, ".", "hunt --target paxos --nodes 3 --seed 2 --search guided --runs 30 --jobs 1 --corpus corpus"),
    (1, ".", "merge shards/hunt"),
    (0, ".", "merge shards/guided"),
    (1, ".", "merge shards/simulated-program"),
    (0, ".", "merge shards/suite"),
    (0, ".", "merge shards/matrix"),
    (2, ".", "merge shards/unfinished"),
    (1, ".", "campaign collect campaign"),
    (0, ".", "suite suite.yaml --jobs 1 --runs-dir suite-state --resume"),
    (1, "seed-store", "hunt ../scenarios/stale.yaml --seed 900 --runs 1 --jobs 1 --shrink 0s"),
    (1, "seed-store", "hunt --bug off-by-one-majority --nodes 4 --seed 2 --runs 1 --jobs 1 --shrink 0s"),
];

/// Commands that run Redis or bundled nodes on real processes.
pub(super) const PROCESSES: &[Row] = &[
    (1, ".", "replay repros/real.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/real.zip --runs 2"),
    (1, ".", "replay bundles/real-program-masked.zip --allow-programs"),
    (
        1,
        ".",
        "hunt real-hunt-state/volatile-hunt/latest/scenario.yaml --runs 1 --jobs 1 --shrink 0s --confirm 1 \
         --runs-dir real-hunt-state --resume",
    ),
    (
        0,
        ".",
        "hunt guided-real-hunt-state/paxos-register-hunt/latest/scenario.yaml --backend local \
         --search guided --runs 12 --jobs 1 --runs-dir guided-real-hunt-state --resume",
    ),
    (1, "seed-store", "hunt ../scenarios/volatile.yaml --seed 900 --runs 1 --jobs 1 --shrink 0s --confirm 1"),
];

/// Commands that run Redis in the simulator.
pub(super) const SIMULATED_PROGRAMS: &[Row] = &[
    (1, ".", "replay runs/simulated-program --allow-programs"),
    (1, ".", "replay repros/simulated-program.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/simulated-program.zip --allow-programs"),
    (
        1,
        ".",
        "hunt program-hunt-state/volatile-hunt/latest/scenario.yaml --backend sim --runs 1 --jobs 1 \
         --shrink 0s --confirm 1 --runs-dir program-hunt-state --resume",
    ),
    (
        1,
        "seed-store",
        "hunt ../scenarios/volatile.yaml --backend sim --seed 900 --runs 1 --jobs 1 --shrink 0s --confirm 1",
    ),
];
