//! Describes the place of a secret within a variable or a YAML file by the text around it, which survives most edits.

use std::path::Path;

use duress_core::text::to_utf8;
use serde_yaml::Value;

use crate::detect::{self, Syntax};
use crate::occurrences::stands_alone;

/// The limit on the words before a secret that tell it from the others in its file.
const MAX_CONTEXT_WORDS: usize = 12;
/// The size limit of a scenario or a Compose file.
const MAX_YAML_BYTES: u64 = 1 << 20;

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
    pub(crate) fn of_text(text: &str) -> Passages {
        let mut passages = Passages::default();
        passages.push(text);
        passages
    }

    /// `None` for a repro, whose secrets are only copies.
    pub(crate) fn of_yaml_file(path: &Path) -> Option<Passages> {
        path.metadata().ok().filter(|file| file.is_file() && file.len() <= MAX_YAML_BYTES)?;
        let text = String::from_utf8(to_utf8(&std::fs::read(path).ok()?))
            .ok()
            .filter(|text| !duress_core::migration::repro::is_old(text))?;
        let document: Value = duress_yaml::from_str(&text).ok()?;
        if document.get("recording").is_some() {
            return None;
        }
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

    /// The text that follows `after`, up to the character `until` or to the end of its string.
    pub(crate) fn extract(&self, after: &str, until: Option<char>) -> Option<String> {
        let start = self.text.find(after)? + after.len();
        let rest = &self.text[start..self.end_of_string(start)?];
        let value = until.and_then(|until| rest.split(until).next()).unwrap_or(rest);
        (!value.is_empty()).then(|| value.to_owned())
    }

    /// The shortest `after` and the `until` with which [`Passages::extract`] gives `value`. They show none of the `secrets`.
    pub(crate) fn locate(&self, value: &str, secrets: &[&str]) -> Option<(String, Option<char>)> {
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
                let shows_secret = secrets.iter().any(|secret| after.contains(secret));
                if shows_secret || !detect::url_passwords(after).is_empty() || shows_key(after) {
                    break;
                }
                if self.extract(after, until).as_deref() == Some(value) {
                    return Some((after.into(), until));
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
