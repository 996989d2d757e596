//! The result of one diagnostic check.

use serde::Serialize;

/// The outcome of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// The check passed.
    Ok,
    /// The check failed, and `duress run` needs the feature.
    Lacking,
    /// The check failed, but only the use named in `needed_for` is affected.
    Optional,
}

impl State {
    /// The label in terminal output.
    pub fn name(self) -> &'static str {
        match self {
            State::Ok => "ok",
            State::Lacking => "FAILED",
            State::Optional => "optional",
        }
    }
}

/// The result of one diagnostic check.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Check {
    /// The subject of the check.
    pub name: String,
    /// Whether the check passed.
    pub state: State,
    /// The functionality that depends on this check.
    pub needed_for: String,
    /// A measurement, a version, or a description of the problem.
    pub found: String,
    /// The suggested fix. Empty if the check passed or no fix is known.
    pub fix: String,
}

impl Check {
    /// A check that must pass for runs to work.
    pub(crate) fn required(name: &str, needed_for: &str, result: Result<String, Diagnosis>) -> Check {
        Check::new(name, needed_for, State::Lacking, result)
    }

    /// A check of an optional feature.
    pub(crate) fn optional(name: &str, needed_for: &str, result: Result<String, Diagnosis>) -> Check {
        Check::new(name, needed_for, State::Optional, result)
    }

    fn new(name: &str, needed_for: &str, failed_state: State, result: Result<String, Diagnosis>) -> Check {
        let (state, found, fix) = match result {
            Ok(found) => (State::Ok, found, String::new()),
            Err(Diagnosis { problem, fix }) => (failed_state, problem, fix),
        };
        Check { name: name.into(), state, needed_for: needed_for.into(), found, fix }
    }
}

/// The cause of a failed check, with a suggested fix.
#[derive(Clone, Debug)]
pub(crate) struct Diagnosis {
    problem: String,
    fix: String,
}

impl Diagnosis {
    pub(crate) fn new(problem: impl std::fmt::Display, fix: impl Into<String>) -> Diagnosis {
        Diagnosis { problem: problem.to_string(), fix: fix.into() }
    }
}
