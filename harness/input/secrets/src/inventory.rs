//! Collects the credentials of a scenario, of the files that it refers to, and of its surroundings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::detect::{self, CredentialMatch, Hint, Syntax};
use crate::files::{self, Files, Reach};
use crate::secrets::{self, Secret, Secrets, token};
use crate::stored::{self, References};
use crate::variable_file;

/// A file that would raise the number of credentials above this is left out: each needs a variable at replay.
const MAX_CREDENTIALS: usize = 200;

/// The files and the credentials of one scenario.
pub(crate) struct Inventory {
    /// The scenario's directory.
    pub(crate) here: Option<String>,
    pub(crate) files: Files,
    /// The files that are secret as a whole.
    pub(crate) secret_files: BTreeSet<PathBuf>,
    pub(crate) secrets: Secrets,
}

impl Inventory {
    /// `loaded` are [further files](Files::add_loaded) of the project.
    pub(crate) fn new(mut scenario: Value, reach: Reach, loaded: &[PathBuf]) -> Inventory {
        let (mut texts, mut credentials) = (Vec::new(), Vec::new());
        secrets::visit(&mut scenario, &mut |text, found| {
            credentials.extend(found.into_iter().map(|found| (texts.len(), found)));
            texts.push(text.clone());
        });
        let mut secrets = Secrets::for_scenario(&scenario);
        let directory = stored::directory(&scenario);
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

        let here = scenario["target"]["here"].as_str().map(String::from);
        let mut files = match &here {
            Some(here) => Files::collect(&texts, here.as_ref(), reach),
            None => Files::collect(&texts, "/".as_ref(), Reach::Nothing),
        };
        files.add_loaded(loaded);
        if reach == Reach::Everything && scenario["workload"]["when"] == "once" {
            let words = scenario["workload"]["command"].as_sequence().into_iter().flatten();
            files.add_command(words.filter_map(Value::as_str));
        }
        let mut inventory = Inventory { here, files, secret_files: compose_secret_files(&scenario), secrets };
        inventory.search_files();
        if let Some(directory) = &directory {
            inventory.add_unpacked(directory);
        }
        inventory.secrets.add_parts();
        let contents = inventory.files.packed.values().filter_map(files::Input::text);
        inventory.secrets.add_encoded(&texts.iter().map(String::as_str).chain(contents).collect::<Vec<_>>());
        inventory
    }

    fn search_files(&mut self) {
        let mut too_many = Vec::new();
        for (path, input) in &self.files.packed {
            let Some(text) = input.text() else { continue };
            let found = in_file(path, text, self.secret_files.contains(path));
            if self.secrets.iter().count() + found.len() > MAX_CREDENTIALS {
                too_many.push(path.clone());
                continue;
            }
            for credential in &found {
                self.secrets.add(text, credential, &self.files.name(path));
            }
        }
        for path in too_many {
            self.files.packed.remove(&path);
            self.files.external.insert(path);
        }
    }

    /// Adds the credentials that programs can read, even if no bundle would hold their files.
    fn add_unpacked(&mut self, directory: &Path) {
        for path in &self.secret_files {
            let Some(text) = files::small_text(path) else { continue };
            for found in in_file(path, &text, true) {
                self.secrets.add_as(&text, &found, "the Compose secrets", true);
            }
        }
        self.secrets.add_ambient(directory);
        // A mounted folder may lie outside the project.
        for (name, value) in self.files.variable_files().iter().flat_map(|text| variable_file::parse(text)) {
            self.secrets.add_variable(&name, &value, ".env", 0);
        }
    }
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
