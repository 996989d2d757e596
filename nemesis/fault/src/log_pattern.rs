//! The regular expression of a log trigger.

use std::hash::{Hash, Hasher};

use regex_lite::Regex;

/// A compiled regular expression that is compared by its source text.
#[derive(Clone, Debug)]
pub struct LogPattern(Box<Regex>);

impl LogPattern {
    /// Compiles a regular expression.
    ///
    /// # Errors
    /// A description of the syntax error.
    pub fn new(pattern: &str) -> Result<LogPattern, String> {
        Regex::new(pattern).map(|regex| LogPattern(Box::new(regex))).map_err(|error| error.to_string())
    }

    /// The source text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Whether the pattern matches anywhere in a line.
    pub fn is_match(&self, line: &str) -> bool {
        self.0.is_match(line)
    }
}

impl PartialEq for LogPattern {
    fn eq(&self, other: &LogPattern) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for LogPattern {}

impl Hash for LogPattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}
