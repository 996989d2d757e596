//! Hashes the files, programs and variables that a scenario names. These are known before any run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use duress_secrets::portable::layered_directories;
use serde_yaml::Value;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::checkout::{Checkout, files_below};
use super::environment::Environment;
use crate::files::cached_hash;
use crate::project::Named;

const HERE: &str = "{here}";
/// The limits on the files of one directory.
const MAX_FILES: usize = 100_000;
const MAX_BYTES: u64 = 16 << 30;

/// The inputs of one scenario.
pub(super) struct NamedInputs {
    /// The scenario, with `{here}` in place of its directory.
    pub(super) portable_yaml: String,
    /// By a name that is the same in every checkout.
    pub(super) hashes: BTreeMap<String, u128>,
    /// Whether a directory has exceeded a limit.
    pub(super) is_truncated: bool,
}

/// The inputs of the resolved scenario `yaml`, whose file is in `directory`.
pub(super) fn named_by(yaml: &str, directory: Option<PathBuf>, environment: &Environment) -> NamedInputs {
    let named = Named::by(yaml);
    let mut folders: Vec<String> =
        named.directories.iter().chain(&directory).map(|f| f.display().to_string()).collect();
    folders.retain(|folder| folder.len() > 1);
    // The longest goes first, because one directory may contain another.
    folders.sort_by_key(|folder| std::cmp::Reverse(folder.len()));
    let portable = |text: &str| folders.iter().fold(text.to_owned(), |text, folder| text.replace(folder, HERE));
    let mut inputs = NamedInputs { portable_yaml: portable(yaml), hashes: BTreeMap::new(), is_truncated: false };
    let scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
    let Some(checkout) = Checkout::of(&scenario, &named) else { return inputs };

    for mounted in layered_directories(&scenario) {
        inputs.add_directory(format!("the mounted directory {}", portable(&mounted)), mounted.as_ref(), &checkout);
    }
    for path in named.paths.iter().filter(|path| checkout.is_input(path)) {
        let name = checkout.name_of(path).display().to_string();
        // A directory that contains the scenario also contains its results.
        let contains_scenario = named.directories.iter().any(|own| own.starts_with(path));
        if path.is_dir() && named.relative.contains(path) && !contains_scenario {
            inputs.add_directory(name, path, &checkout);
        } else if let Ok(hash) = cached_hash(path) {
            inputs.hashes.insert(name, hash);
        }
    }
    for word in command_words(&scenario) {
        if let Some(hash) = environment.program(word).and_then(|program| cached_hash(&program).ok()) {
            inputs.hashes.insert(format!("the program {word}"), hash);
        }
    }
    let expanded: BTreeSet<&str> = yaml.split('$').skip(1).filter_map(variable_at).collect();
    let variables = environment.values_of(expanded);
    if !variables.is_empty() {
        let names: Vec<String> = variables.keys().map(|name| format!("${name}")).collect();
        // The scenario is the salt, because the values may be credentials.
        inputs.hashes.insert(names.join(", "), xxh3_128(format!("{variables:?}{}", inputs.portable_yaml).as_bytes()));
    }
    inputs
}

impl NamedInputs {
    fn add_directory(&mut self, name: String, directory: &Path, checkout: &Checkout) {
        let files = files_below(directory, MAX_FILES + 1, &|path| checkout.is_input(path));
        let bytes: u64 = files.iter().filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        if files.len() > MAX_FILES || bytes > MAX_BYTES {
            self.is_truncated = true;
            return;
        }
        let mut hasher = Xxh3::new();
        for file in &files {
            hasher.update(format!("{:?} {:?}\n", file.strip_prefix(directory), cached_hash(file).ok()).as_bytes());
        }
        self.hashes.insert(name, hasher.digest128());
    }
}

/// The name at the start of a text that follows a `$`.
fn variable_at(text: &str) -> Option<&str> {
    text.trim_start_matches('{').split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()
}

/// The words of a scenario's command lines, any of which may start a program.
fn command_words(scenario: &Value) -> BTreeSet<&str> {
    let mut words = BTreeSet::new();
    let mut pending: Vec<(&Value, bool)> = Vec::new();
    for (section, value) in scenario.as_mapping().into_iter().flatten() {
        // A target has many kinds of command. The other sections have lists of their own vocabulary.
        pending.push((value, section == "target"));
    }
    while let Some((value, has_commands)) = pending.pop() {
        for (key, entry) in value.as_mapping().into_iter().flatten() {
            pending.push((entry, has_commands || key == "command" || key == "generator"));
        }
        for item in value.as_sequence().into_iter().flatten() {
            let argument = item.as_str().filter(|_| has_commands).unwrap_or_default();
            words.extend(argument.split(|c: char| c.is_whitespace() || "\"'`=;|&()".contains(c)));
            pending.push((item, has_commands));
        }
    }
    words.retain(|word| !word.is_empty() && !word.contains('/'));
    words
}
