//! Rewrites a scenario and its files for another machine: credentials become tokens, and paths point into the bundle.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::detect::CredentialMatch;
use crate::files::{self, Files, Reach};
use crate::inventory::{Inventory, in_file};
use crate::occurrences::is_distinctive;
use crate::secrets::{self, Secret, Secrets, splice, token};

/// One file of the bundle, ready to be written.
pub struct PackedFile {
    pub name: String,
    pub bytes: Vec<u8>,
    pub is_executable: bool,
    /// The number of credentials masked in the file.
    pub masked: usize,
}

/// A scenario with everything that `replay` needs.
#[derive(Default)]
pub struct PortableScenario {
    /// The masked scenario.
    pub scenario: String,
    /// The number of credentials masked in the scenario.
    pub masked: usize,
    pub files: Vec<PackedFile>,
    /// Paths that the scenario needs and that are not in the bundle.
    pub external: BTreeSet<PathBuf>,
    pub secrets: Secrets,
}

impl PortableScenario {
    /// Converts the resolved YAML of a scenario whose target consists of programs. `loaded` are further files of the project
    /// that a run has read, relative to `files/project`.
    pub fn new(yaml: &str, pack_files: bool, loaded: &[PathBuf]) -> Result<PortableScenario, serde_yaml::Error> {
        let mut scenario: Value = duress_yaml::from_str(yaml)?;
        let reach = if pack_files { Reach::Everything } else { Reach::Nothing };
        let Inventory { here, mut files, secret_files, secrets } = Inventory::new(scenario.clone(), reach, loaded);
        let here = here.as_deref();
        // The recipient supplies the secrets, whatever their sources were.
        scenario.as_mapping_mut().map(|sections| sections.shift_remove(crate::stored::KEY));
        let find = |path: &Path, text: &str| in_file(path, text, secret_files.contains(path));
        withhold_unmaskable(&mut files, &secrets);
        for directory in layered_directories(&scenario) {
            files.require_complete(directory.as_ref());
        }

        let rewrite = |text: &str, found: &[CredentialMatch]| {
            let masks = secrets.edits(text, found);
            let count = splice(text, masks.clone()).1;
            (splice(text, [masks, files.edits(text)].concat()).0, count)
        };
        let mut masked = 0;
        secrets::visit(&mut scenario, &mut |text, found| {
            let (rewritten, count) = rewrite(text, &found);
            (*text, masked) = (rewritten, masked + count);
        });
        if here.is_some() {
            scenario["target"]["here"] = files.here_name().into();
            for directory in program_directories(&mut scenario).filter(|directory| directory.as_str() == here) {
                *directory = files.here_name().into();
            }
        }
        let pack = |(path, input): (&PathBuf, &files::Input)| {
            let rewritten = input.text().map(|text| rewrite(text, &find(path, text)));
            let (bytes, masked) =
                rewritten.map_or_else(|| (input.bytes.clone(), 0), |(text, count)| (text.into(), count));
            PackedFile { name: files.name(path), bytes, is_executable: input.is_executable, masked }
        };
        let packed = files.packed.iter().map(pack).collect();
        Ok(PortableScenario {
            scenario: serde_yaml::to_string(&scenario)?,
            masked,
            files: packed,
            external: files.external,
            secrets,
        })
    }

    /// The credentials that `replay` must be given.
    pub fn required(&self) -> impl Iterator<Item = &Secret> {
        self.secrets.iter().filter(|secret| {
            let token = token(&secret.variable);
            let in_file = |file: &PackedFile| file.masked > 0 && String::from_utf8_lossy(&file.bytes).contains(&token);
            self.scenario.contains(&token) || self.files.iter().any(in_file)
        })
    }
}

/// The key of a stored Compose project that lists its [`layered_directories`].
pub const LAYERED_DIRECTORIES: &str = "x-layered-directories";

/// The checkouts and other large directories that a scenario's containers mount as layers of overlays, without a copy.
pub fn layered_directories(scenario: &Value) -> Vec<String> {
    let text = scenario["target"]["file"].as_str().unwrap_or_default();
    let project: Value = duress_yaml::from_str(text).unwrap_or_default();
    let paths = project[LAYERED_DIRECTORIES].as_sequence().into_iter().flatten().filter_map(Value::as_str);
    paths.map(|path| path.replace("$$", "$")).collect()
}

/// The working directories of the scenario's generator and checker programs.
pub fn program_directories(scenario: &mut Value) -> impl Iterator<Item = &mut Value> {
    let sections = scenario.as_mapping_mut().into_iter().flatten();
    let sections = sections.filter(|(key, _)| matches!(key.as_str(), Some("workload" | "checkers")));
    let plugins = sections.flat_map(|(_, section)| match section {
        Value::Sequence(items) => items.as_mut_slice(),
        single => std::slice::from_mut(single),
    });
    plugins.filter_map(|plugin| plugin.get_mut("here"))
}

/// Leaves out the files that contain a credential and are not UTF-8 text, since a token would corrupt them.
fn withhold_unmaskable(files: &mut Files, secrets: &Secrets) {
    let Files { packed, external, .. } = files;
    packed.retain(|path, input| {
        if input.text().is_some() {
            return true;
        }
        let text = String::from_utf8_lossy(&input.bytes);
        let has_known = secrets.iter().any(|secret| is_distinctive(&secret.value) && text.contains(&secret.value));
        let leaks = has_known || !text.contains('\0') && !in_file(path, &text, false).is_empty();
        external.extend(leaks.then(|| path.clone()));
        !leaks
    });
}
