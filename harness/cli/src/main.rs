//! The `duress` binary: registers the plugins and runs the command line.

use std::process::ExitCode;

fn main() -> ExitCode {
    duress::built_from(option_env!("DURESS_COMMIT"));
    // The built-in workloads, checkers and backends are always registered, ahead of the ones listed here.
    let plugins = duress::Plugins {
        targets: &[
            // The first target of the first list, `paxos`, is the default.
            duress_bundled::TARGETS,
            duress_bundled_algorithms::TARGETS,
            #[cfg(feature = "textbook-systems")]
            duress_bundled_systems::TARGETS,
            duress_process::TARGETS,
            duress_compose::TARGETS,
            duress_maelstrom::TARGETS,
            // `cargo xtask new target` adds its line above this one.
        ],
        workloads: &[
            duress_textbook_workloads::failure_detection::WORKLOADS,
            duress_watch::WORKLOADS,
            duress_standard_workloads::lease::WORKLOADS,
            duress_standard_workloads::jobs::WORKLOADS,
            duress_standard_workloads::commands::WORKLOADS,
            #[cfg(feature = "textbook-systems")]
            duress_textbook_workloads::WORKLOADS,
            // `cargo xtask new workload` adds its line above this one.
        ],
        checkers: &[
            // `cargo xtask new checker` adds its line above this one.
        ],
        backends: &[
            // `cargo xtask new backend` adds its line above this one.
        ],
    };
    plugins.main()
}
