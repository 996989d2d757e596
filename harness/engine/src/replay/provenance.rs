//! The origin of the files that a replay runs.

use std::collections::BTreeSet;

use duress_deploy_api::view::Surroundings;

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
    /// The user, the variables and the directories that the programs get in place of the caller's.
    pub surroundings: Surroundings,
    /// The names of the variables that the finding is known to need.
    pub needed_variables: BTreeSet<String>,
    /// `None` if the input has no such record.
    pub reproduction: Option<Reproduction>,
}

impl Provenance {
    /// Says which files run, in one line.
    pub fn description(&self) -> String {
        match &self.checkout {
            Some(checkout) => format!("Running the current files in {}", checkout.root.display()),
            None if self.surroundings.root.is_some() => "Running the recorded files and libraries in the bundle".into(),
            None if self.is_bundled => "Running the recorded files in the bundle".into(),
            None => "Running the current files at the recorded paths".into(),
        }
    }
}
