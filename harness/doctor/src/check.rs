//! The result of one diagnostic check.

use serde::Serialize;

/// How something was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It is there.
    Ok,
    /// It isn't there, and `duress run` needs it.
    Lacking,
    /// It isn't there, and only what it is said to be for needs it.
    Optional,
}

impl State {
    /// The label in terminal output.
    pub fn name(self) -> &'static str {
        match self {
            State::Ok => "ok",
            State::Lacking => "LACKING",
            State::Optional => "optional",
        }
    }
}

/// One thing that was tried.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Check {
    /// The subject of the check.
    pub name: String,
    /// Whether the check passed.
    pub state: State,
    /// What it is needed for.
    pub needed_for: String,
    /// What was found: a figure, a version, or what is wrong.
    pub found: String,
    /// What to do about it; empty if it is there, or nothing is known.
    pub fix: String,
}

impl Check {
    /// Something that runs need.
    pub(crate) fn needed(name: &str, needed_for: &str, result: Result<String, Lack>) -> Check {
        Check::new(name, needed_for, State::Lacking, result)
    }

    /// Something that runs can do without.
    pub(crate) fn optional(name: &str, needed_for: &str, result: Result<String, Lack>) -> Check {
        Check::new(name, needed_for, State::Optional, result)
    }

    fn new(name: &str, needed_for: &str, otherwise: State, result: Result<String, Lack>) -> Check {
        let (state, found, fix) = match result {
            Ok(found) => (State::Ok, found, String::new()),
            Err(Lack { what, fix }) => (otherwise, what, fix),
        };
        Check { name: name.into(), state, needed_for: needed_for.into(), found, fix }
    }
}

/// What is wrong, and what to do about it.
#[derive(Clone, Debug)]
pub(crate) struct Lack {
    what: String,
    fix: String,
}

impl Lack {
    pub(crate) fn new(what: impl std::fmt::Display, fix: impl Into<String>) -> Lack {
        Lack { what: what.to_string(), fix: fix.into() }
    }
}
