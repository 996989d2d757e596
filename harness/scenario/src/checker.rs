//! The `checkers` key.

use std::fmt;

use duress_core::plugin::{Judge, Opts, Plugs};

use crate::document::Value;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::{self, Reader};

/// A checker selected by a scenario, with its options.
#[derive(Clone)]
pub struct Checker {
    /// The checker plugin.
    pub plug: Judge,
    /// The configured options.
    pub options: Opts,
}

/// The maximum number of checkers in a scenario.
const MOST: usize = 32;

impl Checker {
    /// The checker's name.
    pub fn name(&self) -> &'static str {
        self.plug.name
    }

    /// Reads a single checker or a list.
    pub(crate) fn read_all(field: &Field<'_>, plugs: &Plugs<'_>, origin: Origin) -> Result<Vec<Checker>, Problem> {
        let items = match field.node.value {
            Value::List(_) => field.list("a list of checkers", MOST)?,
            _ => vec![field.clone()],
        };
        if items.is_empty() {
            let problem = field.problem("checkers is empty, so nobody would look at the answers");
            return Err(problem.suggest("name one, or leave `checkers` out for those of the workload"));
        }
        let mut checkers: Vec<Checker> = Vec::new();
        for item in &items {
            let checker = Checker::read(item, plugs, origin)?;
            if checkers.iter().any(|other| other.name() == checker.name()) {
                return Err(item.problem(format!("{}: {} is named twice", item.path, checker.name())));
            }
            checkers.push(checker);
        }
        Ok(checkers)
    }

    fn read(field: &Field<'_>, plugs: &Plugs<'_>, origin: Origin) -> Result<Checker, Problem> {
        let wanted = "the name of a checker or a map with its `kind`";
        if let Value::Map(entries) = &field.node.value
            && !entries.iter().any(|entry| entry.key == "kind")
        {
            return Err(field
                .problem(format!("{} names no checker", field.path))
                .suggest("write it like {kind: semaphore, permits: 3}; `duress check --list-models` names all"));
        }
        let known: Vec<(&str, Judge)> = plugs.judges.iter().map(|judge| (judge.name, *judge)).collect();
        plugin_options::named(field, &known, wanted, |plug, fields| Checker::of(plug, fields, plugs, origin))
    }

    fn of(plug: Judge, mut fields: Fields<'_>, plugs: &Plugs<'_>, origin: Origin) -> Result<Checker, Problem> {
        let reader = Reader { plug: plug.name, options: plug.options, facts: None, bugs: Vec::new(), plugs, origin };
        let options = reader.read(&mut fields)?;
        fields.finish(&format!("the checker {}", plug.name))?;
        Ok(Checker { plug, options })
    }

    /// Writes only the name if the checker has no options.
    pub(crate) fn write(&self) -> serde_yaml::Value {
        match self.plug.options {
            [] => self.name().into(),
            _ => plugin_options::write(self.name(), &self.options),
        }
    }
}

impl PartialEq for Checker {
    fn eq(&self, other: &Checker) -> bool {
        self.name() == other.name() && self.options == other.options
    }
}

impl fmt::Debug for Checker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:?}", self.name(), self.options)
    }
}
