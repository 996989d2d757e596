//! The formats that are new or changed in release 3f3f482.

use super::Row;

/// Commands that start no process.
pub(super) const FILES: &[Row] = &[
    (1, ".", "check runs/jobs"),
    (0, ".", "bundle runs/jobs -o a.zip"),
    (1, ".", "check runs/leases"),
    (1, ".", "check runs/crash"),
    (1, ".", "check runs/templates"),
    (0, ".", "bundle runs/templates -o b.zip"),
    (1, ".", "replay repros/machine.repro.yaml"),
    (0, ".", "bundle machine-hunt-state/stale-hunt/latest -o c.zip"),
    (
        1,
        ".",
        "hunt scenarios/stale.yaml --search guided --runs 20 --jobs 1 --shrink 1s \
         --runs-dir machine-hunt-state --resume",
    ),
    (0, ".", "hunt scenarios/known.yaml --runs 12 --jobs 1 --runs-dir known-hunt-state --resume"),
    (0, ".", "merge shards/known"),
    (1, ".", "merge shards/images"),
    (0, ".", "suite suite.yaml --jobs 1 --runs-dir suite-state --resume"),
    (0, ".", "bundle validations/bundled -o d.zip"),
];

/// Commands that run Redis, a shell or an image in the simulator.
pub(super) const SIMULATED_PROGRAMS: &[Row] = &[
    (1, ".", "replay repros/triggers.repro.yaml --allow-programs"),
    (1, ".", "replay repros/crash.repro.yaml --allow-programs"),
    (1, ".", "replay repros/images.repro.yaml --allow-programs"),
    (1, ".", "replay bundles/crash.zip --allow-programs"),
    (1, ".", "replay bundles/templates.zip --allow-programs"),
    (
        1,
        ".",
        "hunt image-hunt-state/templates-hunt/latest/scenario.yaml --backend sim --runs 1 --jobs 1 \
         --shrink 0s --confirm 1 --runs-dir image-hunt-state --resume",
    ),
    (
        0,
        ".",
        "hunt guided-program-hunt-state/varied-hunt/latest/scenario.yaml --backend sim --search guided \
         --runs 9 --jobs 1 --runs-dir guided-program-hunt-state --resume",
    ),
    (0, ".", "hunt scenarios/varied.yaml --backend sim --seed 2 --search guided --runs 3 --jobs 1 --corpus corpus"),
    (1, ".", "run scenarios/project/scenario.yaml --backend sim --seed 1"),
    (1, ".", "replay validations/redis/power-loss/20270102T130307Z --allow-programs"),
];
