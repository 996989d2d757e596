//! Callbacks from the engine to its caller.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use crate::{Failure, Interrupt};

/// The user interface of an [`Engine`](crate::Engine). By default, every notification is ignored.
pub trait Frontend: Send + Sync {
    /// Reports a problem that does not change the result. `message` is complete, including any prefix.
    fn warn(&self, _message: &str) {}

    /// Reports a new run directory.
    fn directory_created(&self, _directory: &Path) {}

    /// Reports that the real run in `directory` has started. The command line forwards signals to `run`.
    fn run_started(&self, _directory: &Path, _run: Arc<dyn Interrupt>) -> Result<(), Failure> {
        Ok(())
    }

    /// Wraps a long read of `length` bytes, such as that of an image's layer, to show its progress.
    fn show_progress<'r>(&self, _label: &str, _length: Option<u64>, bytes: Box<dyn Read + 'r>) -> Box<dyn Read + 'r> {
        bytes
    }

    /// The shell command that applies a subcommand to a file, for hints in messages.
    fn command_line(&self, subcommand: &str, file: &Path) -> String {
        format!("duress {subcommand} {}", file.display())
    }
}

/// The frontend of library calls.
pub(crate) struct Silent;

impl Frontend for Silent {}
