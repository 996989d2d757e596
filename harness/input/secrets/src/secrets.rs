//! The list of secrets that every output uses, and the environment variables that stand for them.
//!
//! A credential is replaced by a token such as `__MASKED_DB_PASSWORD__`, which needs no quoting in YAML, JSON, URLs or a
//! shell. `replay` puts the value of the variable `DB_PASSWORD` in its place.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

use base64::Engine;
use serde::{Deserialize, Serialize};
use serde_yaml::Value;

use crate::detect;
use crate::detect::{CredentialMatch, Hint, MARK, Syntax};
use crate::occurrences::{Finder, is_distinctive, stands_alone};
use crate::project::ProjectFiles;
use crate::variable_file;

/// The key under which a loaded Compose project lists its secret variables, each as `{NAME: value}`.
pub const SECRET_VARIABLES: &str = "x-secret-variables";

/// The token that stands for the value of `variable`.
pub fn token(variable: &str) -> String {
    format!("{MARK}{variable}__")
}

/// Applies `edits` to `text`, and counts them. Of overlapping edits, the earliest and then the longest wins.
pub fn splice(text: &str, mut edits: Vec<(Range<usize>, String)>) -> (String, usize) {
    edits.sort_by_key(|(range, _)| (range.start, std::cmp::Reverse(range.end)));
    let mut result = String::with_capacity(text.len());
    let mut done = 0;
    let mut count = 0;
    for (range, replacement) in edits {
        if range.start >= done {
            result.extend([&text[done..range.start], &replacement]);
            (done, count) = (range.end, count + 1);
        }
    }
    (result + &text[done..], count)
}

/// The limit on the secrets of the environment and of `.env` files.
const MAX_AMBIENT: usize = 1_000;
/// A shorter value of a cookie, or of a variable such as `AUTH` or `SORT_KEY`, is more likely to be a setting.
pub(crate) const MIN_AMBIENT_BYTES: usize = 6;

/// One credential.
#[derive(Clone, Deserialize, Serialize)]
pub struct Secret {
    pub(crate) value: String,
    /// The variable that supplies it to `replay`.
    pub variable: String,
    /// The credential's location, such as `--requirepass in scenario.yaml`.
    pub origin: String,
    /// Whether programs can read it although neither the scenario nor its files have it, as in the environment.
    pub is_ambient: bool,
}

impl Secret {
    /// A secret that a stored scenario refers to.
    pub(crate) fn named(variable: String, value: String) -> Secret {
        Secret { value, origin: format!("{variable} in scenario.yaml"), variable, is_ambient: false }
    }
}

/// All credentials of a run, each value once.
#[derive(Default)]
pub struct Secrets {
    list: Vec<Secret>,
    /// The names that every report shows. A password such as the project's own name is masked only by its position,
    /// because masking it in paths and commands would break them, and would give it away.
    public_names: String,
}

impl Secrets {
    /// An empty list for a scenario.
    pub(crate) fn for_scenario(scenario: &Value) -> Secrets {
        let target = &scenario["target"];
        let project: Value = duress_yaml::from_str(target["file"].as_str().unwrap_or_default()).unwrap_or_default();
        let groups = [&project["services"], &project["volumes"], &project["networks"], &target["groups"]];
        let names = groups.into_iter().filter_map(Value::as_mapping).flat_map(|group| group.keys());
        let names = names.chain([&scenario["name"], &project["name"], &target["here"]]).filter_map(Value::as_str);
        Secrets { list: Vec::new(), public_names: names.collect::<Vec<_>>().join(" ") }
    }

    /// The secrets among the arguments of a command.
    pub fn in_arguments(arguments: &[String]) -> Secrets {
        let mut secrets = Secrets::default();
        visit_value(&mut arguments.into(), &mut Vec::new(), &mut |text, found| {
            found.iter().for_each(|one| secrets.add(text, one, "the command line"));
        });
        secrets
    }

    pub fn iter(&self) -> impl Iterator<Item = &Secret> {
        self.list.iter()
    }

    /// The secrets that are masked wherever they occur. The others are masked only after a name such as `password`.
    pub fn distinctive(&self) -> impl Iterator<Item = &Secret> {
        self.iter().filter(|secret| self.is_masked_everywhere(&secret.value))
    }

    pub(crate) fn is_masked_everywhere(&self, value: &str) -> bool {
        let mut places = self.public_names.match_indices(value).map(|(at, _)| at..at + value.len());
        is_distinctive(value) && !places.any(|place| stands_alone(self.public_names.as_bytes(), &place))
    }

    pub(crate) fn push(&mut self, secret: Secret) {
        if self.iter().all(|known| known.value != secret.value) {
            self.list.push(secret);
        }
    }

    /// Records the credential `found` in `text`, a part of `file`.
    pub(crate) fn add(&mut self, text: &str, found: &CredentialMatch, file: &str) {
        self.add_as(text, found, file, false);
    }

    pub(crate) fn add_as(&mut self, text: &str, found: &CredentialMatch, file: &str, is_ambient: bool) {
        let value = &text[found.range.clone()];
        if self.iter().any(|secret| secret.value == value) {
            return;
        }
        let name: String = found.name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
        let base = match found.is_variable && name == found.name && !name.starts_with(|c: char| c.is_ascii_digit()) {
            true => name,
            false => format!("DURESS_SECRET_{}", name.trim_matches('_').to_ascii_uppercase()),
        };
        let taken: BTreeSet<&str> = self.iter().map(|secret| secret.variable.as_str()).collect();
        let numbered = (2..=taken.len() + 1).map(|number| format!("{base}_{number}"));
        let variable = std::iter::once(base.clone()).chain(numbered).find(|name| !taken.contains(name.as_str()));
        let origin = format!("{} in {file}", found.name);
        self.list.push(Secret { value: value.to_owned(), variable: variable.unwrap_or(base), origin, is_ambient });
    }

    /// Adds the secrets that any program in the directory `here` can read: those of the environment, and of the `.env`
    /// files at any depth.
    pub fn add_ambient(&mut self, here: &Path) {
        for (name, value) in variable_file::environment() {
            self.add_variable(&name, &value, "the environment", MIN_AMBIENT_BYTES);
        }
        for file in &ProjectFiles::around(here).variable_files {
            let place = file.path.strip_prefix(here).unwrap_or(".env".as_ref()).display().to_string();
            file.variables.iter().for_each(|(name, value)| self.add_variable(name, value, &place, 0));
        }
    }

    pub(crate) fn add_variable(&mut self, name: &str, value: &str, place: &str, min_bytes: usize) {
        for found in detect::in_assignment(name, value) {
            let secret = &value[found.range.clone()];
            // A variable such as `GIT_ASKPASS` names a file.
            let is_path = secret.starts_with('/') && Path::new(secret).exists();
            let is_long_enough = secret.len() >= min_bytes || detect::hint(&found.name) == Some(Hint::Password);
            if is_long_enough && is_distinctive(secret) && !is_path && self.list.len() < MAX_AMBIENT {
                self.add_as(value, &found, place, true);
            }
        }
    }

    /// Adds the parts of the secrets that a program may show alone: the value of each cookie, and the password in the
    /// Base64 of HTTP's Basic scheme.
    pub(crate) fn add_parts(&mut self) {
        for Secret { value, origin, .. } in self.list.clone() {
            let mut parts = Vec::new();
            if origin.to_ascii_lowercase().contains("cookie") {
                let cookies = value.split(';').filter_map(|pair| pair.split_once('='));
                parts.extend(cookies.map(|(_, cookie)| cookie.trim().to_owned()));
            }
            let decoded = base64::engine::general_purpose::STANDARD.decode(&value).ok();
            let login = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
            parts.extend(
                login.as_ref().and_then(|login| login.split_once(':')).map(|(_, password)| password.to_owned()),
            );
            for part in parts.iter().filter(|part| part.len() >= MIN_AMBIENT_BYTES) {
                self.add_as(part, &CredentialMatch::new(0..part.len(), "part"), &origin, true);
            }
        }
    }

    /// Records the places in `texts` that encode a known credential, as a URL or Base64 does. `replay` needs each
    /// spelling as it is.
    pub(crate) fn add_encoded(&mut self, texts: &[&str]) {
        let values: Vec<String> = self.distinctive().map(|secret| secret.value.clone()).collect();
        let finder = Finder::new(values.iter().map(String::as_str));
        for text in texts {
            for (range, index) in finder.find_whole(text) {
                // The other spellings are quoted or shortened forms, in which `edits` finds the value or nothing.
                let spelling = &text[range.clone()];
                if spelling.contains('%') || !values[index].starts_with(spelling.get(..2).unwrap_or_default()) {
                    self.add(text, &CredentialMatch::new(range, "encoded credential"), "scenario.yaml or a file");
                }
            }
        }
    }

    /// The edits that mask `text`: the credentials `found` by position, and distinctive ones wherever they occur.
    pub(crate) fn edits(&self, text: &str, found: &[CredentialMatch]) -> Vec<(Range<usize>, String)> {
        let mut edits = Vec::new();
        for secret in self.iter() {
            let at_positions =
                found.iter().map(|found| found.range.clone()).filter(|at| text[at.clone()] == secret.value);
            let occurrences = text.match_indices(&secret.value).map(|(at, value)| at..at + value.len());
            let elsewhere = occurrences
                .filter(|range| stands_alone(text.as_bytes(), range) && self.is_masked_everywhere(&secret.value));
            edits.extend(at_positions.chain(elsewhere).map(|range| (range, token(&secret.variable))));
        }
        edits
    }
}

/// Receives a string of a scenario with the credentials in it, and may change the string.
pub(crate) type Visitor<'a> = dyn FnMut(&mut String, Vec<CredentialMatch>) + 'a;

/// Visits every free-form string of a resolved scenario. `visitor` may change it.
pub fn visit_strings(scenario: &mut Value, visitor: &mut dyn FnMut(&mut String)) {
    visit(scenario, &mut |text, _| visitor(text));
}

/// Visits every free-form string of a resolved scenario, including those of an embedded Compose project.
pub(crate) fn visit(scenario: &mut Value, visitor: &mut Visitor<'_>) {
    for section in ["target", "log_patterns", "known_findings"] {
        let Some(value) = scenario.get_mut(section) else { continue };
        // A pattern such as `password=\S+` describes a credential and is none.
        let mut visitor =
            |text: &mut String, found| visitor(text, if section == "target" { found } else { Vec::new() });
        visit_value(value, &mut vec![section.into()], &mut visitor);
    }
    for section in ["workload", "checkers", "faults"] {
        scenario.get_mut(section).into_iter().for_each(|value| visit_commands(value, visitor));
    }
}

/// Visits the arguments and variables of tests, generator programs, checker programs and inline actions.
fn visit_commands(value: &mut Value, visitor: &mut Visitor<'_>) {
    match value {
        Value::Sequence(items) => items.iter_mut().for_each(|item| visit_commands(item, visitor)),
        Value::Mapping(map) => map.iter_mut().for_each(|(key, value)| match key.as_str() {
            Some("command" | "audit_command" | "generator") => visit_value(value, &mut Vec::new(), visitor),
            Some(name @ "environment") => visit_value(value, &mut vec![name.into()], visitor),
            _ => visit_commands(value, visitor),
        }),
        _ => {}
    }
}

fn visit_value(value: &mut Value, path: &mut Vec<String>, visitor: &mut Visitor<'_>) {
    match value {
        Value::Mapping(map) => {
            let is_set = |key| map.get(key).and_then(Value::as_mapping).is_some_and(|commands| !commands.is_empty());
            let has_positional_login = is_set("amqp") || is_set("nats");
            for (key, value) in map.iter_mut() {
                path.push(key.as_str().unwrap_or_default().to_owned());
                match value {
                    Value::String(text) => visit_string(text, path, has_positional_login, visitor),
                    nested => visit_value(nested, path, visitor),
                }
                path.pop();
            }
        }
        Value::Sequence(items) => {
            let words: Vec<&str> = items.iter().map(|item| item.as_str().unwrap_or_default()).collect();
            let arguments = detect::in_arguments(&words);
            for (index, item) in items.iter_mut().enumerate() {
                let Value::String(text) = item else {
                    visit_value(item, path, visitor);
                    continue;
                };
                let own = arguments.iter().filter(|(at, _)| *at == index).map(|(_, found)| found.clone());
                let found = own.chain(detect::in_text(text, Syntax::Config)).collect();
                visitor(text, found);
            }
        }
        _ => {}
    }
}

fn visit_string(text: &mut String, path: &[String], has_positional_login: bool, visitor: &mut Visitor<'_>) {
    let path: Vec<&str> = path.iter().map(String::as_str).collect();
    let whole = |name: &str| CredentialMatch::new(0..text.trim_end().len(), name);
    let own = match path[..] {
        ["target", "here" | "kind" | "on_exit" | "serves" | "topology" | "latency_dist"] => return,
        // A bundle records the digest of an image, and does not pack its files.
        ["target", "image"] | ["target", "groups", _, "image"] | ["services", _, "image"] => return,
        ["target", "file"] => return visit_compose(text, visitor),
        ["secrets", name, "content"] => Some(whole(name)),
        [SECRET_VARIABLES, name] => {
            detect::in_variable(name, text).or(Some(CredentialMatch { is_variable: true, ..whole(name) }))
        }
        [.., "environment", name] => detect::in_variable(name, text),
        [.., "client" | "sentinel", "login"] => login(text, has_positional_login),
        [.., name] => detect::in_value(name, text),
        [] => None,
    };
    let syntax = if let [.., "files", name] = path[..] { crate::files::syntax(name.as_ref()) } else { Syntax::Config };
    let found = own.into_iter().filter(|found| !found.range.is_empty()).chain(detect::in_text(text, syntax)).collect();
    visitor(text, found);
}

/// The password in `user password`, `token`, `AUTH [user] password`, `HELLO 3 AUTH user password` or a connection string.
fn login(text: &str, is_positional: bool) -> Option<CredentialMatch> {
    let words = detect::words(text);
    let auth = words.iter().position(|word| text[word.clone()].eq_ignore_ascii_case("auth"));
    let password = match auth {
        _ if is_positional => {
            let text = text.trim_end();
            text.trim_end_matches(|c: char| !c.is_whitespace()).len()..text.len()
        }
        Some(auth) => words.get(auth + 2).or(words.get(auth + 1))?.clone(),
        None => connection_password(text)?,
    };
    detect::is_literal(&text[password.clone()], Hint::Password).then(|| CredentialMatch::new(password, "login"))
}

/// The unquoted password of a connection string. It ends only at white space, so it may contain quotes and commas.
fn connection_password(text: &str) -> Option<Range<usize>> {
    const KEY: &str = "password=";
    let start = text.match_indices(KEY).find(|(at, _)| *at == 0 || text[..*at].ends_with(' '))?.0 + KEY.len();
    let value = text[start..].split(char::is_whitespace).next().filter(|value| !value.starts_with(['"', '\'']))?;
    Some(start..start + value.len())
}

/// Visits a resolved Compose project, in which every `$` is doubled.
pub(crate) fn visit_compose(text: &mut String, visitor: &mut Visitor<'_>) {
    let Some(mut project) = duress_yaml::from_str::<Value>(text).ok().filter(Value::is_mapping) else {
        let found = detect::in_text(text, Syntax::Config);
        return visitor(text, found);
    };
    replace_in_strings(&mut project, "$$", "$");
    visit_value(&mut project, &mut Vec::new(), visitor);
    replace_in_strings(&mut project, "$", "$$");
    *text = serde_yaml::to_string(&project).unwrap_or_default();
}

fn replace_in_strings(value: &mut Value, from: &str, to: &str) {
    match value {
        Value::String(text) => *text = text.replace(from, to),
        Value::Sequence(items) => items.iter_mut().for_each(|item| replace_in_strings(item, from, to)),
        Value::Mapping(map) => map.values_mut().for_each(|item| replace_in_strings(item, from, to)),
        _ => {}
    }
}
