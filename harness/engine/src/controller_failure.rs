//! The error with which the controller of a run ended. The controller is another process, so it leaves a file.

use serde::{Deserialize, Serialize};

use crate::{RunDir, files};

const FILE: &str = "failure.json";

/// The error with which a run's controller ended.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ControllerFailure {
    /// The error in one line.
    pub message: String,
    /// The problem without paths and commands, if the cluster was deployed but never served.
    pub not_formed: Option<String>,
}

impl ControllerFailure {
    /// The failure of a run, if its controller has left one. Credentials are masked.
    pub fn read(directory: &RunDir) -> Option<ControllerFailure> {
        let ControllerFailure { message, not_formed } = files::read_json(&directory.path().join(FILE))?;
        let mask = directory.mask();
        let not_formed = not_formed.map(|problem| mask.text(&problem).0);
        Some(ControllerFailure { message: mask.text(&message).0, not_formed })
    }

    /// Stores an error. The controller also prints it, in case the disk is the cause.
    #[cfg(feature = "run")]
    pub(crate) fn store(&self, directory: &RunDir) {
        _ = files::write_json(&directory.path().join(FILE), self);
    }
}
