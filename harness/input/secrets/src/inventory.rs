//! Collects the credentials of a scenario and of the files that it refers to.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::detect::{self, CredentialMatch, Hint};
use crate::files::{self, Files, Reach};
use crate::secrets::{self, Secrets};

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
        let mut secrets = Secrets::default();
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

    /// The credentials in files that programs can read, even if no bundle would hold those files.
    pub(crate) fn unpacked_values(&self) -> Vec<String> {
        let mut values = Vec::new();
        for text in self.secret_files.iter().filter_map(|path| files::small_text(path)) {
            values.push(text.trim_end().to_owned());
        }
        for text in self.files.variable_files() {
            values.extend(detect::in_variable_file(&text).into_iter().map(String::from));
        }
        values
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
    detect::in_text(text, files::syntax(path))
}

/// The files behind the `secrets` of a Compose project.
fn compose_secret_files(scenario: &Value) -> BTreeSet<PathBuf> {
    let text = scenario["target"]["file"].as_str();
    let project: Value = text.and_then(|text| duress_yaml::from_str(text).ok()).unwrap_or_default();
    let secrets = project["secrets"].as_mapping().into_iter().flat_map(|secrets| secrets.values());
    secrets.filter_map(|secret| Some(secret["file"].as_str()?.replace("$$", "$").into())).collect()
}
