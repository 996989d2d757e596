//! The properties that runs can violate.

use std::fmt;

use duress_checker_api::Class;
use duress_core::migration;
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A property that a run can violate. Findings are grouped by property.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(from = "String", into = "String")]
pub enum Property {
    /// A checker's verdict was invalid.
    Checker(SmolStr),
    /// The cluster never served, or a node did not serve within the recovery limit after healing.
    Unavailable,
    /// All nodes served after healing, but their logs did not converge within the limit.
    Convergence,
    /// A node's code panicked.
    Panic,
}

impl Property {
    /// Its short name: the checker's, `unavailable`, `convergence` or `panic`.
    pub fn name(&self) -> &str {
        match self {
            Property::Checker(name) => name,
            Property::Unavailable => "unavailable",
            Property::Convergence => "convergence",
            Property::Panic => "panic",
        }
    }

    /// Whether the property is one of safety or of availability.
    pub fn class(&self) -> Class {
        if *self == Property::Unavailable || self.is_limit() { Class::Unavailable } else { Class::Bug }
    }

    /// Whether the property is a limit of the scenario, which says nothing about a run with other faults or load.
    pub fn is_limit(&self) -> bool {
        self.name() == "service-level"
    }

    /// The property with this name. Any other name is a checker's.
    pub fn from_name(name: &str) -> Property {
        match name {
            "unavailable" => Property::Unavailable,
            "convergence" => Property::Convergence,
            "panic" => Property::Panic,
            checker => Property::Checker(checker.into()),
        }
    }

    /// Like [`from_name`](Property::from_name), for a name that any version may have stored with `scenario`.
    pub fn stored(name: &str, scenario: &Scenario) -> Property {
        match scenario.checkers {
            Some(_) => Property::from_name(name),
            None => Property::from_name(migration::names::default_checker(name, scenario.workload.kind())),
        }
    }
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl From<String> for Property {
    fn from(name: String) -> Property {
        Property::from_name(&name)
    }
}

impl From<Property> for String {
    fn from(property: Property) -> String {
        property.name().into()
    }
}
