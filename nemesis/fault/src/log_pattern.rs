//! The regular expression of a log trigger.

use std::hash::{Hash, Hasher};

use duress_logs::{Line, Record};
use regex_lite::Regex;

/// A compiled regular expression that is compared by its source text.
#[derive(Clone, Debug)]
pub struct LogPattern(Box<Regex>);

impl LogPattern {
    /// Compiles a regular expression.
    ///
    /// # Errors
    /// If the syntax is invalid, or the expression is too large.
    pub fn new(pattern: &str) -> Result<LogPattern, regex_lite::Error> {
        Regex::new(pattern).map(|regex| LogPattern(Box::new(regex)))
    }

    /// The source text.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Whether the pattern matches anywhere in a line, as it is written or decoded.
    pub fn is_match(&self, line: &str) -> bool {
        Line::new(line).forms().any(|text| self.0.is_match(text))
    }

    /// Whether the pattern matches a line of a record, or its whole text.
    pub fn matches_record(&self, record: &Record) -> bool {
        record.matches(|text| self.0.is_match(text))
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
