//! Finds the files and directories that a scenario names.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use duress_secrets::files::{normalize, references};
use duress_secrets::secrets::visit_strings;
use serde_yaml::Value;

/// The paths of a scenario. All of them are absolute, and exist on this machine.
#[derive(Default)]
pub struct Named {
    /// The directories of the scenario and of its programs, the target's first. These need not exist.
    pub directories: Vec<PathBuf>,
    pub paths: BTreeSet<PathBuf>,
    /// Those of the paths that the scenario gives relative to its own directory.
    pub relative: BTreeSet<PathBuf>,
    /// Whether a checker program or the build of an image reads files, which no simulation observes.
    pub has_unobserved_readers: bool,
}

impl Named {
    pub fn by(yaml: &str) -> Named {
        let mut scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
        let mut named = Named::default();
        for section in ["target", "workload", "checkers"] {
            let plugins =
                scenario[section].as_sequence().map_or(std::slice::from_ref(&scenario[section]), Vec::as_slice);
            named.directories.extend(plugins.iter().filter_map(|plugin| plugin["here"].as_str()).map(PathBuf::from));
            named.has_unobserved_readers |=
                section == "checkers" && plugins.iter().any(|one| !one["command"].is_null());
        }
        let project: Value =
            duress_yaml::from_str(scenario["target"]["file"].as_str().unwrap_or("")).unwrap_or_default();
        let mut services = project["services"].as_mapping().into_iter().flat_map(|services| services.values());
        named.has_unobserved_readers |= services.any(|service| !service["build"].is_null());

        let Some(here) = named.directories.first().cloned() else { return named };
        visit_strings(&mut scenario, &mut |text| named.add(text, &here));
        named
    }

    fn add(&mut self, text: &str, here: &Path) {
        const HERE: &str = "{here}";
        for (range, path) in references(text, here) {
            self.relative.extend(text[range].starts_with(HERE).then(|| path.clone()));
            self.paths.insert(path);
        }
        // As in `cd {here}` and `PYTHONPATH={here}`.
        if text.match_indices(HERE).any(|(at, _)| !text[at + HERE.len()..].starts_with('/')) {
            self.paths.insert(here.into());
        }
        // Tests and checkers start in their directories. pytest names a test as `FILE::NAME`.
        let words = text.split(|c: char| c.is_whitespace() || "\"'=:;".contains(c)).chain([text]);
        for word in words.filter(|word| !word.is_empty() && !word.starts_with('/')) {
            let candidates = self.directories.iter().map(|directory| normalize(&directory.join(word)));
            let files: Vec<PathBuf> = candidates.filter(|path| path.is_file()).collect();
            self.relative.extend(files.iter().cloned());
            self.paths.extend(files);
        }
    }
}
