//! Collects the credentials of a scenario, of the files that it refers to, and of its surroundings.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::detect::{self, CredentialMatch, Hint, Syntax};
use crate::files::{self, NamedFiles};
use crate::references::{self, References};
use crate::secrets::{self, Secret, Secrets, token};
use crate::variable_file;

/// A file that would raise the number of credentials above this is left out: each needs a variable at replay.
const MAX_CREDENTIALS: usize = 200;

/// The credentials of one scenario.
pub(crate) struct Inventory {
    /// The files that are secret as a whole.
    secret_files: BTreeSet<PathBuf>,
    /// The files whose credentials exceed the limit, and are not in the list.
    pub(crate) overfull: BTreeSet<PathBuf>,
    pub(crate) secrets: Secrets,
}

impl Inventory {
    /// Searches a scenario, the files that it names, and the texts of `further` files.
    pub(crate) fn new(mut scenario: Value, further: &[(&Path, &str)]) -> Inventory {
        let mut texts = Vec::new();
        let mut credentials = Vec::new();
        secrets::visit(&mut scenario, &mut |text, found| {
            credentials.extend(found.into_iter().map(|found| (texts.len(), found)));
            texts.push(text.clone());
        });
        let mut secrets = Secrets::for_scenario(&scenario);
        let directory = references::directory(&scenario);
        if let Some(directory) = &directory {
            for (name, value) in References::of(&scenario).read(directory) {
                // A missing secret keeps its name, so that a bundle still asks for it.
                secrets.push(Secret::named(name.clone(), value.unwrap_or_else(|_| token(name))));
            }
        }
        // A value that is also in an environment variable is named after that variable.
        credentials.sort_by_key(|(_, found)| !found.is_variable);
        for (index, found) in &credentials {
            secrets.add(&texts[*index], found, "scenario.yaml");
        }

        let named = directory.as_ref().map(|here| NamedFiles::read(&texts, here)).unwrap_or_default();
        let mut files: BTreeMap<&Path, &str> = named.texts.iter().map(|(path, text)| (&**path, &**text)).collect();
        files.extend(further.iter().copied());
        // A variable of such a file has its own name, and rules of its own.
        let (variable_files, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            files.iter().partition(|(path, _)| is_variable_file(path));
        let mut inventory =
            Inventory { secret_files: compose_secret_files(&scenario), overfull: BTreeSet::new(), secrets };
        for (path, text) in variable_files.iter().map(|(path, text): (&&Path, &&str)| (*path, *text)) {
            let place = path.file_name().unwrap_or_default().to_string_lossy();
            for (name, value) in variable_file::parse(text) {
                inventory.secrets.add_variable(&name, &value, &place, 0);
            }
        }
        for (path, text) in others.into_iter().chain(variable_files) {
            inventory.search_file(path, text, directory.as_deref());
        }
        if let Some(directory) = &directory {
            inventory.add_unpacked(directory, &named);
        }
        inventory.secrets.add_parts();
        let all: Vec<&str> = texts.iter().map(String::as_str).chain(files.into_values()).collect();
        inventory.secrets.add_encoded(&all);
        inventory
    }

    /// The credentials in the text of a file.
    pub(crate) fn find(&self, path: &Path, text: &str) -> Vec<CredentialMatch> {
        in_file(path, text, self.secret_files.contains(path))
    }

    fn search_file(&mut self, path: &Path, text: &str, here: Option<&Path>) {
        let found = self.find(path, text);
        if self.secrets.iter().filter(|secret| !secret.is_ambient).count() + found.len() > MAX_CREDENTIALS {
            self.overfull.insert(path.into());
            return;
        }
        let name = here.and_then(|here| path.strip_prefix(here).ok()).or(path.file_name().map(Path::new));
        for credential in &found {
            self.secrets.add(text, credential, &name.unwrap_or(path).to_string_lossy());
        }
    }

    /// Adds the credentials that programs can read, even if no bundle would hold their files.
    fn add_unpacked(&mut self, directory: &Path, named: &NamedFiles) {
        for path in &self.secret_files {
            let Some(text) = files::small_text(path) else { continue };
            for found in in_file(path, &text, true) {
                self.secrets.add_as(&text, &found, "the Compose secrets", true);
            }
        }
        self.secrets.add_ambient(directory);
        // A mounted folder may lie outside the project.
        for (name, value) in named.variable_files().iter().flat_map(|text| variable_file::parse(text)) {
            self.secrets.add_variable(&name, &value, ".env", 0);
        }
    }
}

/// Whether a file is named like `.env`, `.env.local` or `production.env`.
fn is_variable_file(path: &Path) -> bool {
    path.file_name().unwrap_or_default().to_string_lossy().split('.').skip(1).any(|part| part == "env")
}

/// The credentials in a file. A Compose secret, or one word in a file such as `password.txt`, is one as a whole.
pub(crate) fn in_file(path: &Path, text: &str, is_secret: bool) -> Vec<CredentialMatch> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let content = text.trim_end();
    let is_one_word = !content.contains(char::is_whitespace) && detect::is_literal(content, Hint::Password);
    if is_secret && !content.is_empty() || is_one_word && detect::hint(&name).is_some() {
        return vec![CredentialMatch::new(0..content.len(), &name)];
    }
    let is_lock_file = name.split(['.', '-']).any(|part| matches!(part, "lock" | "lockfile" | "shrinkwrap" | "sum"));
    detect::in_text(text, if is_lock_file { Syntax::Dependencies } else { files::syntax(path) })
}

/// The files behind the `secrets` of a Compose project.
fn compose_secret_files(scenario: &Value) -> BTreeSet<PathBuf> {
    let text = scenario["target"]["file"].as_str();
    let project: Value = text.and_then(|text| duress_yaml::from_str(text).ok()).unwrap_or_default();
    let secrets = project["secrets"].as_mapping().into_iter().flat_map(|secrets| secrets.values());
    secrets.filter_map(|secret| Some(secret["file"].as_str()?.replace("$$", "$").into())).collect()
}
