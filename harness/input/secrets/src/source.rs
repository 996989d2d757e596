//! The place from which a secret came: finds it for a value, and reads the value from it again.

use std::fmt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_yaml::Value;

use crate::detect::{self, Syntax};
use crate::mask::HostDetails;
use crate::occurrences::stands_alone;
use crate::project::{ProjectFiles, VariableFile};
use crate::secrets::Secrets;

/// The limit on the words before a secret that tell it from the others in its file.
const MAX_CONTEXT_WORDS: usize = 12;
/// The size limit of a scenario or a Compose file.
const MAX_YAML_BYTES: u64 = 1 << 20;

/// A variable of the environment, a variable of a `.env` file, or a YAML file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Source {
    /// Relative to the scenario's directory, so that it is valid in every checkout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variable: Option<String>,
    /// The text before the secret, if that is only a part of the variable or of the file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    after: String,
    /// The character after the secret, unless that ends with its string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<char>,
}

impl Source {
    /// The source of a `value` in the scenario `name`. `None` if only the command line has the value.
    pub(crate) fn find(value: &str, here: &Path, name: &str, secrets: &Secrets) -> Option<Source> {
        let project = ProjectFiles::around(here);
        let documents = project.documents();
        let in_yaml = |(path, passages): &(PathBuf, Passages)| {
            Some(Source { file: Some(relative(path, here)?), ..passages.locate(value, secrets)? })
        };
        let in_variables = |variables: &[(String, String)]| {
            let whole = variables.iter().filter(|(_, text)| text == value);
            whole.chain(variables).find_map(|(variable, text)| {
                let place = Passages::of_text(text).locate(value, secrets)?;
                Some(Source { variable: Some(variable.clone()), ..place })
            })
        };
        let in_variable_file = |file: &VariableFile| {
            Some(Source { file: Some(relative(&file.path, here)?), ..in_variables(&file.variables)? })
        };

        // The value may be in several places. Those that the scenario was most likely read from come first.
        let is_main = |path: &Path| {
            let stem = path.file_stem().unwrap_or_default().to_string_lossy();
            path.parent() == Some(here) && (stem == name || stem.contains("compose"))
        };
        let mut variable_files = project.variable_files.iter().chain(&documents.variable_files);
        (documents.yaml.iter().filter(|(path, _)| is_main(path)).find_map(in_yaml))
            .or_else(|| variable_files.find_map(in_variable_file))
            .or_else(|| documents.yaml.iter().find_map(in_yaml))
            .or_else(|| in_variables(&HostDetails::variables()))
    }

    /// The environment variable `name`.
    pub(crate) fn variable(name: &str) -> Source {
        Source { variable: Some(name.into()), ..Source::default() }
    }

    /// The secret, if the source still has it. One checkout may set a variable in the environment and another in its
    /// `.env`, so each stands in for the other.
    pub(crate) fn read(&self, here: &Path) -> Option<String> {
        let Some(variable) = &self.variable else {
            return Passages::of_yaml_file(&here.join(self.file.as_ref()?))?.extract(self);
        };
        let in_file = |file: &Path| {
            let variables = VariableFile::read(here.join(file))?.variables;
            variables.into_iter().rfind(|(name, _)| name == variable).map(|(_, value)| value)
        };
        let text = (self.file.as_deref().and_then(in_file))
            .or_else(|| std::env::var(variable).ok().filter(|value| !value.is_empty()))
            .or_else(|| in_file(".env".as_ref()))?;
        Passages::of_text(&text).extract(self)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.after.is_empty() {
            write!(f, "the text after {:?} in ", self.after)?;
        }
        match (&self.variable, &self.file) {
            (Some(variable), Some(file)) => write!(f, "the variable {variable} of {}", file.display()),
            (Some(variable), None) => write!(f, "the environment variable {variable}"),
            (None, file) => write!(f, "{}", file.as_deref().unwrap_or("no file".as_ref()).display()),
        }
    }
}

/// The strings of a variable or of a YAML file. Those of a file are unquoted, so its layout does not matter.
#[derive(Default)]
pub(crate) struct Passages {
    /// All strings, each followed by a space.
    text: String,
    /// The offset in `text` of the end of each string, in ascending order.
    ends: Vec<usize>,
    env_files: Vec<String>,
}

impl Passages {
    fn of_text(text: &str) -> Passages {
        let mut passages = Passages::default();
        passages.push(text);
        passages
    }

    /// `None` for a repro, whose secrets are only copies.
    pub(crate) fn of_yaml_file(path: &Path) -> Option<Passages> {
        path.metadata().ok().filter(|file| file.is_file() && file.len() <= MAX_YAML_BYTES)?;
        let text = std::fs::read_to_string(path).ok().filter(|text| !text.starts_with("# duress-repro"))?;
        let document: Value = duress_yaml::from_str(text.trim_start_matches('\u{feff}')).ok()?;
        let is_compose = document.get("services").is_some() || document["target"]["kind"] == "compose";
        let mut passages = Passages::default();
        passages.add(&document, is_compose, false);
        Some(passages)
    }

    fn add(&mut self, value: &Value, is_compose: bool, is_env_file: bool) {
        match value {
            Value::String(text) if is_env_file => self.env_files.push(text.clone()),
            Value::String(text) if is_compose => self.push(&text.replace("$$", "$")),
            Value::String(text) => self.push(text),
            Value::Number(number) => self.push(&number.to_string()),
            Value::Sequence(items) => items.iter().for_each(|item| self.add(item, is_compose, is_env_file)),
            Value::Mapping(entries) => {
                for (key, item) in entries {
                    let key = key.as_str().unwrap_or_default();
                    self.push(key);
                    self.add(item, is_compose, is_env_file || key.starts_with("env_file"));
                }
            }
            Value::Tagged(tagged) => self.add(&tagged.value, is_compose, is_env_file),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn push(&mut self, text: &str) {
        self.text += text;
        self.ends.push(self.text.len());
        self.text.push(' ');
    }

    /// The paths that the file has under `env_file`.
    pub(crate) fn env_files(&self) -> impl Iterator<Item = &String> {
        self.env_files.iter()
    }

    fn end_of_string(&self, at: usize) -> Option<usize> {
        self.ends.iter().copied().find(|end| *end > at)
    }

    /// The text between the `after` and the `until` of a source.
    fn extract(&self, source: &Source) -> Option<String> {
        let start = self.text.find(&source.after)? + source.after.len();
        let rest = &self.text[start..self.end_of_string(start)?];
        let value = source.until.and_then(|until| rest.split(until).next()).unwrap_or(rest);
        (!value.is_empty()).then(|| value.to_owned())
    }

    /// The shortest `after` and the `until` with which [`Passages::extract`] gives `value`. They show no other secret.
    fn locate(&self, value: &str, secrets: &Secrets) -> Option<Source> {
        for (start, _) in self.text.match_indices(value) {
            let end = start + value.len();
            if !stands_alone(self.text.as_bytes(), &(start..end)) {
                continue;
            }
            let until = self.text.get(end..self.end_of_string(start)?).and_then(|rest| rest.chars().next());
            if until.is_some_and(char::is_alphanumeric) {
                continue;
            }
            let before = &self.text[..start];
            let word_starts = before.trim_end().rmatch_indices([' ', '\n', '&', ';']).map(|(at, _)| at + 1).chain([0]);
            for from in word_starts.take(MAX_CONTEXT_WORDS) {
                let after = &before[from..];
                let shows_secret = secrets.distinctive().any(|secret| after.contains(&secret.value));
                if shows_secret || !detect::url_passwords(after).is_empty() || shows_key(after) {
                    break;
                }
                let source = Source { after: after.into(), until, ..Source::default() };
                if self.extract(&source).as_deref() == Some(value) {
                    return Some(source);
                }
            }
        }
        None
    }
}

/// Whether a text has a credential that the scenario does not use.
fn shows_key(text: &str) -> bool {
    detect::in_text(text, Syntax::Config).iter().any(|found| found.range.end < text.trim_end().len())
}

/// The path from the directory `here` to a file. `None` unless it is UTF-8, which YAML requires.
fn relative(file: &Path, here: &Path) -> Option<PathBuf> {
    let common = here.ancestors().find(|ancestor| file.starts_with(ancestor))?;
    let up = here.strip_prefix(common).ok()?.components().map(|_| Component::ParentDir);
    let path: PathBuf = up.chain(file.strip_prefix(common).ok()?.components()).collect();
    path.to_str().is_some().then_some(path)
}
