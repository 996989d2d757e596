//! The engine of this process, connected to the terminal.
//!
//! It is global because clap's value parsers and defaults need the plugin names and take no arguments.

use std::io::Read;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use duress_engine::{Engine, Failure, Frontend, Interrupt, Interruption, Registry, exit, program, signals};
use duress_report::text::shell_path;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::console;

static ENGINE: OnceLock<Engine> = OnceLock::new();

/// Creates the engine. The first call wins.
pub(crate) fn install(registry: Registry) {
    ENGINE.get_or_init(|| Engine::new(registry).with_frontend(Arc::new(Terminal)));
}

/// The engine that [`install`] created.
pub(crate) fn engine() -> &'static Engine {
    #[cfg(test)]
    install(Registry {
        targets: duress_bundled::TARGETS.to_vec(),
        backends: vec![duress_local::BACKEND, duress_docker::BACKEND, duress_qemu::BACKEND],
        ..Registry::standard()
    });
    ENGINE.get().expect("main installs the plugins first")
}

/// Reports that a signal ended the command before it had a verdict, and exits.
pub(crate) fn exit_interrupted(message: String) -> ! {
    console::failure(&Failure::Interrupted(message));
    std::process::exit(exit::UNKNOWN.into())
}

struct Terminal;

impl Frontend for Terminal {
    fn warn(&self, message: &str) {
        eprintln!("{message}");
    }

    fn show_progress<'r>(&self, label: &str, length: Option<u64>, bytes: Box<dyn Read + 'r>) -> Box<dyn Read + 'r> {
        let style =
            ProgressStyle::with_template("  {msg} {wide_bar} {bytes} of {total_bytes}").expect("the template is valid");
        let bar = length.map_or_else(ProgressBar::no_length, ProgressBar::new).with_style(style);
        Box::new(bar.with_message(label.to_owned()).with_finish(ProgressFinish::AndClear).wrap_read(bytes))
    }

    fn directory_created(&self, directory: &Path) {
        console::set_results_directory(directory);
    }

    /// The first signal stops the run gracefully, and the second kills it. A signal during checking ends the process.
    fn run_started(&self, directory: &Path, run: Arc<dyn Interrupt>) -> Result<(), Failure> {
        let directory = shell_path(directory);
        signals::watch(move |_| match run.interrupt() {
            Interruption::Stopping => {
                eprintln!("\nHealing faults and stopping the cluster. Press Ctrl-C again to kill it.")
            }
            Interruption::Checking => exit_interrupted(format!(
                "interrupted during checking; run `duress check {directory}` to get the verdict"
            )),
            Interruption::Killed | Interruption::Finished => {}
        })
    }

    fn command_line(&self, subcommand: &str, file: &Path) -> String {
        format!("{} {subcommand} {}", program::name(), shell_path(file))
    }
}
