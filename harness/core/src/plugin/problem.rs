//! The error for invalid plugin options.

use std::borrow::Cow;

/// What is wrong with some options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The first of these that was given is to blame; `mix.cas` is a weight of `mix`. None: all
    /// together.
    pub options: Vec<Cow<'static, str>>,
    /// What is wrong.
    pub message: String,
    /// What to do about it.
    pub suggestion: Option<String>,
}

impl Problem {
    /// The first of these options that was given is to blame.
    pub fn new(options: &[&'static str], message: impl Into<String>) -> Problem {
        let options = options.iter().copied().map(Cow::Borrowed).collect();
        Problem { options, message: message.into(), suggestion: None }
    }

    /// What is at this path is to blame: `client.command`, `setup.0.run`.
    pub fn at(path: impl Into<String>, message: impl Into<String>) -> Problem {
        Problem { options: vec![Cow::Owned(path.into())], message: message.into(), suggestion: None }
    }

    /// With what to do about it.
    pub fn suggest(mut self, suggestion: impl Into<String>) -> Problem {
        self.suggestion = Some(suggestion.into());
        self
    }
}
