//! The faults of a scenario: none, drawn from the seed, or scripted.

mod admin;
pub(crate) mod effects;
mod planned;
mod script;
mod single;
mod support;
mod tolerated;
mod trigger;

use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Plan, Schedule, TimedFault};
use serde_yaml::Value;

use crate::document;
use crate::error::Problem;
use crate::fields::Field;
pub(crate) use single::FaultContext;
pub use single::fault_to_yaml;

/// The faults of a scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Faults {
    /// No faults.
    None,
    /// Drawn from the seed.
    Planned(Plan),
    /// An explicit list.
    Scripted(Vec<TimedFault>),
}

impl Faults {
    /// The schedule for a main phase of length `total`, every choice drawn from `seed`.
    pub fn schedule(&self, seed: Seed, total: Duration) -> Schedule {
        match self {
            Faults::None => Schedule::default(),
            Faults::Planned(plan) => plan.schedule(seed, total),
            Faults::Scripted(faults) => Schedule::new(faults.clone()),
        }
    }

    /// Reads the `faults` key. If it is absent, the [default](Self::default_for) applies.
    pub(crate) fn read(field: Option<&Field<'_>>, context: &FaultContext<'_>) -> Result<Faults, Problem> {
        let default = || Faults::default_for(context.target, context.time);
        let Some(field) = field else { return Ok(default()) };
        let expected = "`none`, `default`, a list of fault kinds, a list of scripted faults, or a map";
        match &field.node.value {
            document::Value::Scalar { text, .. } if text == "none" => Ok(Faults::None),
            document::Value::Scalar { text, .. } if text == "default" => Ok(default()),
            document::Value::Scalar { .. } if !field.node.is_null() => context.planned(field),
            document::Value::Scalar { .. } => {
                let problem = field.problem(format!("faults has no value; it must be {expected}"));
                Err(problem.suggest("write `faults: none` for a run without faults"))
            }
            document::Value::List(items) if items.is_empty() => Ok(Faults::None),
            document::Value::List(items) if matches!(items[0].value, document::Value::Map(_)) => {
                Ok(Faults::Scripted(script::read(field, context)?))
            }
            document::Value::List(_) => context.planned(field),
            document::Value::Map(_) => context.plan(field.fields(expected)?),
        }
    }

    pub(crate) fn write(&self) -> Value {
        match self {
            Faults::None => "none".into(),
            Faults::Planned(plan) => planned::write(plan),
            // Unlike `none`, this is not the user's choice.
            Faults::Scripted(faults) if faults.is_empty() => "default".into(),
            Faults::Scripted(faults) => script::write(faults),
        }
    }
}
