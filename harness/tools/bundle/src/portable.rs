//! Rewrites a scenario and its files for another machine: credentials become tokens, and paths point into the bundle.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::detect::{CredentialMatch, Hint};
use crate::files::Files;
use crate::secrets::{Secret, Secrets, splice, token};
use crate::{detect, files, secrets};

/// A file that would raise the number of credentials above this is left out: each needs a variable at replay.
const MAX_CREDENTIALS: usize = 200;

/// One file of the bundle, ready to be written.
pub(crate) struct PackedFile {
    pub(crate) name: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) is_executable: bool,
    /// The number of credentials masked in the file.
    pub(crate) masked: usize,
}

/// A scenario with everything that `replay` needs.
#[derive(Default)]
pub(crate) struct PortableScenario {
    /// The masked scenario.
    pub(crate) scenario: String,
    /// The number of credentials masked in the scenario.
    pub(crate) masked: usize,
    pub(crate) files: Vec<PackedFile>,
    /// Paths that the scenario needs and that are not in the bundle.
    pub(crate) external: BTreeSet<PathBuf>,
    pub(crate) secrets: Secrets,
}

impl PortableScenario {
    /// Converts the resolved YAML of a scenario whose target consists of programs.
    pub(crate) fn new(yaml: &str, pack_files: bool) -> Result<PortableScenario, serde_yaml::Error> {
        let mut scenario: Value = duress_yaml::from_str(yaml)?;
        let here = scenario.get_mut("target").and_then(|target| target.get_mut("here")).map(std::mem::take);
        let here = here.as_ref().and_then(Value::as_str);
        let (mut texts, mut credentials) = (Vec::new(), Vec::new());
        secrets::visit(&mut scenario, &mut |text, found| {
            credentials.extend(found.into_iter().map(|found| (texts.len(), found)));
            texts.push(text.clone());
        });
        let mut secrets = Secrets::default();
        // A value that is also in an environment variable is named after that variable.
        credentials.sort_by_key(|(_, found)| !found.is_variable);
        credentials.iter().for_each(|(index, found)| secrets.add(&texts[*index], found, "scenario.yaml"));

        let mut files = Files::collect(&texts, Path::new(here.unwrap_or("/")), pack_files && here.is_some());
        let secret_files = compose_secret_files(&scenario);
        let find = |path: &Path, text: &str| in_file(path, text, secret_files.contains(path));
        let mut too_many = Vec::new();
        for (path, text) in files.packed.iter().filter_map(|(path, input)| Some((path, input.text()?))) {
            let found = find(path, text);
            if secrets.iter().count() + found.len() > MAX_CREDENTIALS {
                too_many.push(path.clone());
            } else {
                found.iter().for_each(|found| secrets.add(text, found, &files.name(path)));
            }
        }
        for path in too_many {
            files.packed.remove(&path);
            files.external.insert(path);
        }
        withhold_unmaskable(&mut files, &secrets);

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
    pub(crate) fn required(&self) -> impl Iterator<Item = &Secret> {
        self.secrets.iter().filter(|secret| {
            let token = token(&secret.variable);
            let in_file = |file: &PackedFile| file.masked > 0 && String::from_utf8_lossy(&file.bytes).contains(&token);
            self.scenario.contains(&token) || self.files.iter().any(in_file)
        })
    }
}

/// The working directories of the scenario's generator and checker programs.
pub(crate) fn program_directories(scenario: &mut Value) -> impl Iterator<Item = &mut Value> {
    let sections = scenario.as_mapping_mut().into_iter().flatten();
    let sections = sections.filter(|(key, _)| matches!(key.as_str(), Some("workload" | "checkers")));
    let plugins = sections.flat_map(|(_, section)| match section {
        Value::Sequence(items) => items.as_mut_slice(),
        single => std::slice::from_mut(single),
    });
    plugins.filter_map(|plugin| plugin.get_mut("here"))
}

/// The credentials in a file. A Compose secret, or one word in a file such as `password.txt`, is one as a whole.
fn in_file(path: &Path, text: &str, is_secret: bool) -> Vec<CredentialMatch> {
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

/// Leaves out the files that contain a credential and are not UTF-8 text, since a token would corrupt them.
fn withhold_unmaskable(files: &mut Files, secrets: &Secrets) {
    let Files { packed, external, .. } = files;
    packed.retain(|path, input| {
        if input.text().is_some() {
            return true;
        }
        let text = String::from_utf8_lossy(&input.bytes);
        let has_known =
            secrets.iter().any(|secret| secrets::is_distinctive(&secret.value) && text.contains(&secret.value));
        let leaks = has_known || !text.contains('\0') && !in_file(path, &text, false).is_empty();
        external.extend(leaks.then(|| path.clone()));
        !leaks
    });
}
