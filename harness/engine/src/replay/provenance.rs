//! The origin of the files that a replay runs.

use std::path::PathBuf;

use super::Reproduction;
use crate::project::Project;

/// The origin of the programs in a replay, and the records by which it checks them for a fix.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The checkout whose files run. `None` if those of a bundle do, or if the input names no project.
    pub checkout: Option<Project>,
    /// Whether the files of a bundle run.
    pub is_bundled: bool,
    /// Whether the bundle has brought its images.
    pub has_images: bool,
    /// The directory with the libraries and interpreters that the bundle has brought, and the `PATH` that leads to them.
    pub system: Option<(PathBuf, String)>,
    /// `None` if the input has no such record.
    pub reproduction: Option<Reproduction>,
}

impl Provenance {
    /// Says which files run, in one line.
    pub fn description(&self) -> String {
        match &self.checkout {
            Some(checkout) => format!("Running the current files in {}", checkout.root.display()),
            None if self.system.is_some() => "Running the recorded files and libraries in the bundle".into(),
            None if self.is_bundled => "Running the recorded files in the bundle".into(),
            None => "Running the current files at the recorded paths".into(),
        }
    }
}
