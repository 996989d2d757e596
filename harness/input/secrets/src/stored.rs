//! Scenarios that name the source of each secret in place of its value, so that they can be committed and uploaded.
//!
//! ```yaml
//! target:
//!   environment: {API_KEY: __MASKED_API_KEY__}
//! secrets:
//!   API_KEY: {file: .env, variable: API_KEY}
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_yaml::Value;

use crate::detect::MARK;
use crate::inventory::Inventory;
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
pub struct References(BTreeMap<String, Option<Source>>);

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

/// A scenario in the form in which it is written to files.
pub struct StoredScenario {
    pub yaml: String,
    /// The values that `yaml` lacks.
    pub values: Values,
}

impl StoredScenario {
    /// Replaces the secrets in the YAML of a resolved scenario.
    pub fn new(yaml: String) -> StoredScenario {
        let mut scenario: Value = duress_yaml::from_str(&yaml).unwrap_or_default();
        let mut values = Values::default();
        let Some(here) = directory(&scenario) else { return StoredScenario { yaml, values } };
        let list = Inventory::new(scenario.clone(), &[]).secrets;
        secrets::visit(&mut scenario, &mut |text, _| {
            // A default such as `postgres` cannot be told from the other uses of its word, so it stays everywhere.
            let edits = list.edits(text, &[]);
            let stored = splice(text, edits).0;
            for secret in list.iter() {
                let token = token(&secret.variable);
                if stored.contains(&token) && !text.contains(&token) {
                    values.0.insert(secret.variable.clone(), secret.value.clone());
                }
            }
            *text = stored;
        });
        if values.0.is_empty() {
            return StoredScenario { yaml, values };
        }

        let mut references = References::of(&scenario);
        let scenario_name = scenario["name"].as_str().unwrap_or_default();
        for (name, value) in &values.0 {
            references.0.insert(name.clone(), Source::find(value, &here, scenario_name, &list));
        }
        scenario[KEY] = serde_yaml::to_value(references).expect("references are plain data with UTF-8 paths");
        StoredScenario { yaml: serde_yaml::to_string(&scenario).expect("parsed YAML can be written"), values }
    }
}

/// The YAML of a stored scenario with the values of its secrets. Those that are not `known` come from their sources.
pub fn restore(yaml: &str, known: &Values) -> Result<String, MissingSecret> {
    if !yaml.contains(MARK) {
        return Ok(yaml.into());
    }
    let mut scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
    let references = References::of(&scenario);
    let Some(here) = directory(&scenario).filter(|_| !references.is_empty()) else { return Ok(yaml.into()) };
    let values = references.values(&here, known, &|token| yaml.contains(token))?;
    if let Some(sections) = scenario.as_mapping_mut() {
        sections.shift_remove(KEY);
    }
    secrets::visit_strings(&mut scenario, &mut |text| *text = values.fill(text));
    Ok(serde_yaml::to_string(&scenario).expect("parsed YAML can be written"))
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

#[cfg(test)]
mod tests;
