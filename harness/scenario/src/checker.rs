//! The `checkers` key.

use std::fmt;

use duress_core::plugin::{CheckerDescriptor, Opts, PluginCatalog};

use crate::document::Value;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, OptionReader};

/// A checker selected by a scenario, with its options.
#[derive(Clone)]
pub struct CheckerConfig {
    /// The checker plugin.
    pub plugin: CheckerDescriptor,
    /// The configured options.
    pub options: Opts,
}

/// The maximum number of checkers in a scenario.
const MAX_CHECKERS: usize = 32;

impl CheckerConfig {
    /// The checker's name.
    pub fn name(&self) -> &'static str {
        self.plugin.name
    }

    /// Reads a single checker or a list.
    pub(crate) fn read_all(
        field: &Field<'_>,
        plugins: &PluginCatalog<'_>,
        origin: Origin,
    ) -> Result<Vec<CheckerConfig>, Problem> {
        let items = match field.node.value {
            Value::List(_) => field.list("a list of checkers", MAX_CHECKERS)?,
            _ => vec![field.clone()],
        };
        if items.is_empty() {
            let problem = field.problem("checkers is empty");
            return Err(problem.suggest("list at least one checker, or omit `checkers` to use the workload's defaults"));
        }
        let mut checkers: Vec<CheckerConfig> = Vec::new();
        for item in &items {
            let checker = CheckerConfig::read(item, plugins, origin)?;
            if checkers.iter().any(|other| other.name() == checker.name()) {
                return Err(item.problem(format!("{}: {} is listed twice", item.path, checker.name())));
            }
            checkers.push(checker);
        }
        Ok(checkers)
    }

    fn read(field: &Field<'_>, plugins: &PluginCatalog<'_>, origin: Origin) -> Result<CheckerConfig, Problem> {
        let expected = "the name of a checker or a map with its `kind`";
        if let Value::Map(entries) = &field.node.value
            && !entries.iter().any(|entry| entry.key == "kind")
        {
            return Err(field
                .problem(format!("{} has no `kind`", field.path))
                .suggest("for example {kind: semaphore, permits: 3}; see `duress check --list-models`"));
        }
        let known: Vec<(&str, CheckerDescriptor)> =
            plugins.judges.iter().map(|checker| (checker.name, *checker)).collect();
        plugin_options::named(field, &known, expected, |plugin, fields| {
            CheckerConfig::from_fields(plugin, fields, plugins, origin)
        })
    }

    fn from_fields(
        plugin: CheckerDescriptor,
        mut fields: Fields<'_>,
        plugins: &PluginCatalog<'_>,
        origin: Origin,
    ) -> Result<CheckerConfig, Problem> {
        let reader = OptionReader {
            plugin: plugin.name,
            options: plugin.options,
            facts: None,
            bugs: Vec::new(),
            plugins,
            origin,
        };
        let options = reader.read(&mut fields)?;
        fields.finish(&format!("the checker {}", plugin.name))?;
        Ok(CheckerConfig { plugin, options })
    }

    /// Writes only the name if the checker has no options.
    pub(crate) fn write(&self) -> serde_yaml::Value {
        match self.plugin.options {
            [] => self.name().into(),
            _ => plugin_options::write(self.name(), &self.options),
        }
    }
}

impl PartialEq for CheckerConfig {
    fn eq(&self, other: &CheckerConfig) -> bool {
        self.name() == other.name() && self.options == other.options
    }
}

impl fmt::Debug for CheckerConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.name(), self.options)
    }
}
