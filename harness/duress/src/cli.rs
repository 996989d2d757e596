//! The entry point of a binary.

use std::process::ExitCode;

use duress_simulated::Simulator;

use crate::{Plugins, Targets};

/// Runs the Duress command line for `targets`, with the arguments of this process.
///
/// Call it first in your `main`, before any thread, output or argument parsing: the executable starts itself again as
/// each node, each client host and the controller.
///
/// The exit code is 0 for valid, 1 for invalid, 2 for unknown, 254 for a harness or infrastructure failure and 255 for a
/// usage error.
pub fn main(targets: Targets) -> ExitCode {
    Plugins { targets: &[targets], ..Plugins::default() }.main()
}

impl Plugins<'_> {
    /// Like [`main`], with all of these plugins.
    pub fn main(&self) -> ExitCode {
        let backends =
            [duress_local::BACKEND, duress_docker::BACKEND, duress_qemu::BACKEND, duress_ssh::BACKEND, &Simulator];
        duress_commands::main(self.registry(&backends), duress_docs::PAGES, duress_docs::examples)
    }
}
