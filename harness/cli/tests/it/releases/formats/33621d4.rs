//! The formats that are new or changed in release 33621d4.

use super::Row;

/// Commands that start no process.
pub(super) const FILES: &[Row] = &[
    (1, ".", "check runs/observed"),
    (2, ".", "check runs/unmet"),
    (1, ".", "replay repros/wall-clocks.repro.yaml"),
    (1, ".", "replay bundles/finding.zip"),
    (0, ".", "bundle machine-hunt-state/stale-hunt/latest -o a.zip"),
    (1, ".", "hunt scenarios/stale.yaml --runs 20 --jobs 1 --shrink 1s --runs-dir machine-hunt-state --resume"),
    (1, ".", "merge shards/hunt"),
    (1, ".", "merge shards/simulated-program"),
    (0, ".", "merge shards/suite"),
    (0, ".", "merge shards/matrix"),
    (1, ".", "campaign collect campaign"),
    (0, ".", "suite suite.yaml --jobs 1 --runs-dir suite-state --resume"),
    (0, ".", "bundle validations/bundled -o b.zip"),
];

/// Commands that run Redis on real processes.
pub(super) const PROCESSES: &[Row] = &[
    (1, ".", "replay repros/real.repro.yaml --allow-programs"),
    (
        1,
        ".",
        "hunt real-hunt-state/volatile-hunt/latest/scenario.yaml --runs 1 --jobs 1 --shrink 0s --confirm 1 \
         --runs-dir real-hunt-state --resume",
    ),
];

/// Commands that run Redis in the simulator.
pub(super) const SIMULATED_PROGRAMS: &[Row] = &[
    (1, ".", "replay runs/observed --allow-programs"),
    (1, ".", "replay repros/simulated-program.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/simulated-program.zip --allow-programs"),
    (
        1,
        ".",
        "hunt program-hunt-state/volatile-hunt/latest/scenario.yaml --backend sim --runs 1 --jobs 1 \
         --shrink 0s --confirm 1 --runs-dir program-hunt-state --resume",
    ),
    (
        0,
        ".",
        "hunt guided-program-hunt-state/varied-hunt/latest/scenario.yaml --backend sim --search guided \
         --runs 13 --jobs 1 --runs-dir guided-program-hunt-state --resume",
    ),
    (0, ".", "hunt scenarios/varied.yaml --backend sim --seed 2 --search guided --runs 3 --jobs 1 --corpus corpus"),
    (1, ".", "replay validations/redis/power-loss/20261230T230145Z --allow-programs"),
];
