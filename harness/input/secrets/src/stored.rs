//! Scenarios that name the source of each secret in place of its value, so that they can be committed and uploaded.
//!
//! ```yaml
//! target:
//!   environment: {API_KEY: __MASKED_API_KEY__}
//! secrets:
//!   API_KEY: {file: .env, variable: API_KEY}
//! ```

use std::collections::BTreeMap;

use serde_yaml::Value;

use crate::detect::MARK;
use crate::inventory::Inventory;
pub use crate::references::{KEY, MissingSecret, References, Values, directory};
use crate::secrets::{self, splice, token};
use crate::source::Source;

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
        let mut sources = BTreeMap::new();
        secrets::visit(&mut scenario, &mut |text, mut found| {
            // A password such as `postgres` is also an ordinary word, so only its position shows it. It is public
            // already if the scenario's own text has it.
            found.retain(|found| {
                let value = &text[found.range.clone()];
                let find_source = || Source::secret_variable(value, &here);
                !list.is_masked_everywhere(value)
                    && sources.entry(value.to_owned()).or_insert_with(find_source).is_some()
            });
            let edits = list.edits(text, &found);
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
            let source = match list.is_masked_everywhere(value) {
                true => Source::find(value, &here, scenario_name, &list),
                false => sources.remove(value).flatten(),
            };
            references.0.insert(name.clone(), source);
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

#[cfg(test)]
mod tests;
