//! Points the scenario of a bundle at the recipient's checkout, so that a check for a fix runs the programs there.

use std::path::{Path, PathBuf};

use duress_engine::Engine;
use duress_engine::project::{self, Project};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use serde_yaml::Value;

/// The folder of an unpacked bundle that has the files of the project.
const PROJECT_FOLDER: &str = "files/project";

/// The place of a bundle's scenario in the sender's checkout. The paths are relative to the checkout.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct BundledProject {
    /// The scenario file.
    file: PathBuf,
    /// The directory that `{here}` stands for.
    here: PathBuf,
}

fn here_of(yaml: &str) -> Option<PathBuf> {
    let scenario: Value = duress_yaml::from_str(yaml).ok()?;
    scenario["target"]["here"].as_str().map(PathBuf::from)
}

impl BundledProject {
    pub(crate) fn new(project: &Project, scenario: &Scenario) -> Option<BundledProject> {
        let here = here_of(&scenario.to_yaml())?.strip_prefix(&project.root).ok()?.into();
        Some(BundledProject { file: project.file.clone(), here })
    }

    /// The recipient's checkout, and the unpacked scenario `yaml` with the files of that checkout. If no directory has the
    /// scenario file, the current one is the checkout. The files that it lacks still come from the bundle.
    pub(crate) fn in_checkout(&self, engine: &Engine, yaml: &str, bundle: &Path) -> Option<(Project, String)> {
        let (unpacked_here, starts) = (here_of(yaml)?, project::default_starts(bundle));
        let current = Project { root: starts.first()?.clone(), file: self.file.clone() };
        let checkout = current.find(&starts).unwrap_or(current);
        let mut folders = unpacked_here.ancestors().enumerate();
        let (depth, old) = folders.find(|(_, folder)| folder.ends_with(PROJECT_FOLDER))?;
        let here: PathBuf = checkout.root.join(&self.here).components().collect();
        let moved = project::move_paths(engine, yaml, old, here.ancestors().nth(depth)?);
        Some((checkout, moved))
    }
}
