//! Finds the recipient's checkout of a bundle's project, which has the dependencies, the images and the programs of a fix.

use std::path::{Path, PathBuf};

use duress_deploy_api::image_name;
use duress_engine::project::Project;
use duress_secrets::files::normalize;
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};

use crate::layout::{PROJECT_FOLDER, is_plain};

/// The place of a bundle's scenario in the sender's checkout. The paths are relative to the checkout.
#[derive(Default, Deserialize, Serialize)]
pub(crate) struct BundledProject {
    /// The scenario file.
    file: PathBuf,
    /// The directory that `{here}` stands for.
    here: PathBuf,
}

/// The recipient's checkout.
pub(crate) struct RecipientCheckout {
    pub(crate) project: Project,
    /// The directory that corresponds to the bundle's folder of the project.
    pub(crate) folder: PathBuf,
}

pub(crate) fn here_of(yaml: &str) -> Option<PathBuf> {
    let scenario: Value = duress_yaml::from_str(yaml).ok()?;
    scenario["target"]["here"].as_str().map(PathBuf::from)
}

impl BundledProject {
    pub(crate) fn new(project: &Project, yaml: &str) -> Option<BundledProject> {
        let here = here_of(yaml)?.strip_prefix(&project.root).ok()?.into();
        Some(BundledProject { file: project.file.clone(), here })
    }

    /// The checkout at or above one of `starts`, for the scenario `yaml` of a bundle that is unpacked in `root`. If no
    /// directory has the scenario file, the first is the checkout.
    pub(crate) fn find(&self, yaml: &str, root: &Path, starts: &[PathBuf]) -> Option<RecipientCheckout> {
        let depth = here_of(yaml)?.strip_prefix(root.join(PROJECT_FOLDER)).ok()?.iter().count();
        let first = Project { root: starts.first()?.clone(), file: self.file.clone() };
        let project = first.find(starts).filter(|_| is_plain(&self.file)).unwrap_or(first);
        let here: PathBuf = project.root.join(Some(&self.here).filter(|here| is_plain(here))?).components().collect();
        Some(RecipientCheckout { folder: here.ancestors().nth(depth)?.into(), project })
    }
}

/// The longest end of a path that exists in a directory.
pub(crate) fn longest_existing_end(path: &Path, directory: &Path) -> Option<PathBuf> {
    let ends = (1..path.iter().count()).map(|skipped| directory.join(path.iter().skip(skipped).collect::<PathBuf>()));
    ends.into_iter().find(|candidate| candidate.exists())
}

/// Finds the images that are files. A bundle has only their digests.
pub(crate) struct ImageFinder<'a> {
    /// The directory that `{here}` stands for.
    pub(crate) here: &'a Path,
    /// Pairs of a directory in the scenario and its counterpart on this machine, the likeliest first.
    pub(crate) counterparts: Vec<(&'a Path, &'a Path)>,
}

impl ImageFinder<'_> {
    /// Changes the names of the images in the settings of a target.
    pub(crate) fn update(&self, settings: &mut Value) {
        for (key, value) in settings.as_mapping_mut().into_iter().flatten() {
            match (key.as_str(), value) {
                (Some("image"), Value::String(name)) => *name = image_name::with_path(name, |path| self.find(path)),
                (Some("groups"), Value::Mapping(members)) => members.values_mut().for_each(|group| self.update(group)),
                (Some("file"), Value::String(text)) => {
                    let Ok(mut project @ Value::Mapping(_)) = duress_yaml::from_str::<Value>(text) else { continue };
                    let services = project.get_mut("services").and_then(Value::as_mapping_mut);
                    services.into_iter().flat_map(Mapping::values_mut).for_each(|service| self.update(service));
                    *text = serde_yaml::to_string(&project).unwrap_or_default();
                }
                _ => {}
            }
        }
    }

    fn find(&self, name: &str) -> PathBuf {
        let path = normalize(&self.here.join(name.trim_start_matches("{here}/")));
        // An image can be above the project, as in `../image.tar`.
        let above = self.counterparts.iter().flat_map(|(old, new)| old.ancestors().zip(new.ancestors()));
        let moved = above.filter_map(|(old, new)| Some(new.join(path.strip_prefix(old).ok()?)));
        let found = moved.chain([path.clone()]).find(|candidate| candidate.exists());
        found.or_else(|| longest_existing_end(&path, &std::env::current_dir().ok()?)).unwrap_or(path)
    }
}
