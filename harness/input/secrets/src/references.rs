//! The table by which a stored scenario refers to its secrets, and the values that replace their tokens.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_yaml::Value;

use crate::detect::MARK;
use crate::secrets::{self, splice, token};
use crate::source::Source;

/// The key of a scenario's [`References`].
pub const KEY: &str = "secrets";

/// A secret that its source no longer has.
#[derive(Debug, thiserror::Error)]
#[error("the secret {name} is missing: it was {place}; restore it, or set the environment variable {name}")]
pub struct MissingSecret {
    name: String,
    /// The description of the source.
    place: String,
}

/// The source of each secret of a stored scenario, by the name in its token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct References(pub(crate) BTreeMap<String, Option<Source>>);

impl References {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The references of a scenario. Malformed ones are left to the parser of scenarios.
    pub(crate) fn of(scenario: &Value) -> References {
        serde_yaml::from_value(scenario[KEY].clone()).unwrap_or_default()
    }

    /// The names, each with its value or the reason why it has none. `here` is the scenario's directory.
    pub(crate) fn read(&self, here: &Path) -> impl Iterator<Item = (&String, Result<String, MissingSecret>)> {
        self.0.iter().map(move |(name, source)| {
            let recorded = source.as_ref().and_then(|source| source.read(here));
            let value = recorded.or_else(|| Source::variable(name).read(here)).ok_or_else(|| {
                let place = source.as_ref().map_or("given on the command line".into(), Source::to_string);
                MissingSecret { name: name.clone(), place }
            });
            (name, value)
        })
    }

    /// Reads the secrets whose tokens are `in_use` from their sources, apart from those that are `known`.
    pub fn values(&self, here: &Path, known: &Values, in_use: &dyn Fn(&str) -> bool) -> Result<Values, MissingSecret> {
        let mut values = known.clone();
        let mut needed = self.clone();
        needed.0.retain(|name, _| !known.0.contains_key(name) && in_use(&token(name)));
        for (name, value) in needed.read(here) {
            values.0.insert(name.clone(), value?);
        }
        Ok(values)
    }
}

/// The value of each secret of a stored scenario, by the name in its token.
#[derive(Clone, Default)]
pub struct Values(pub(crate) BTreeMap<String, String>);

impl Values {
    /// Replaces the tokens in a string of a scenario.
    pub fn fill(&self, text: &str) -> String {
        let mut edits = Vec::new();
        for (name, value) in &self.0 {
            edits.extend(text.match_indices(&token(name)).map(|(at, token)| (at..at + token.len(), value.clone())));
        }
        splice(text, edits).0
    }

    /// Replaces the tokens in a `target.file`. That is a Compose project, in which the values need quoting.
    pub fn fill_project(&self, project: &str) -> String {
        let mut project = project.to_owned();
        if project.contains(MARK) {
            secrets::visit_compose(&mut project, &mut |text, _| *text = self.fill(text));
        }
        project
    }
}

/// The directory that the sources of a scenario's secrets are relative to. `None` if the scenario has no programs.
pub fn directory(scenario: &Value) -> Option<PathBuf> {
    let sections = ["target", "workload", "checkers"].map(|name| &scenario[name]);
    let mut plugins = sections.into_iter().flat_map(|section| match section {
        Value::Sequence(items) => items.as_slice(),
        single => std::slice::from_ref(single),
    });
    plugins.find_map(|plugin| plugin["here"].as_str()).map(PathBuf::from)
}
