//! The error for invalid plugin options.

use std::borrow::Cow;

/// A validation error in plugin options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionError {
    /// The error is attributed to the first of these options that was set explicitly; `mix.cas` is a weight of `mix`.
    /// If empty, it applies to the options as a whole.
    pub options: Vec<Cow<'static, str>>,
    /// The error message.
    pub message: String,
    /// A suggested fix.
    pub suggestion: Option<String>,
}

impl OptionError {
    /// An error attributed to the first of `options` that was set explicitly.
    pub fn new(options: &[&'static str], message: impl Into<String>) -> OptionError {
        let options = options.iter().copied().map(Cow::Borrowed).collect();
        OptionError { options, message: message.into(), suggestion: None }
    }

    /// An error at a dotted path, such as `client.command` or `setup.0.run`.
    pub fn at(path: impl Into<String>, message: impl Into<String>) -> OptionError {
        OptionError { options: vec![Cow::Owned(path.into())], message: message.into(), suggestion: None }
    }

    /// Adds a suggested fix.
    pub fn suggest(mut self, suggestion: impl Into<String>) -> OptionError {
        self.suggestion = Some(suggestion.into());
        self
    }
}
