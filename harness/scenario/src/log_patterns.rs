//! The `log_patterns` key: a scenario's additions to, and exceptions from, the `log-patterns` checker.

use duress_fault::LogPattern;

use crate::document::Value;
use crate::error::Problem;
use crate::fields::Field;
use crate::yaml::map;

/// The longest list of patterns. Every added pattern is tried on every log line.
const MAX_PATTERNS: usize = 64;

/// Regular expressions that are matched against each line of the logs of nodes and sidecars.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPatterns {
    /// A line that matches one of these makes the run invalid.
    pub add: Vec<String>,
    /// A line that matches one of these never does.
    pub ignore: Vec<String>,
}

impl LogPatterns {
    pub(crate) fn read(field: &Field<'_>) -> Result<LogPatterns, Problem> {
        let mut fields = field.fields("a map with `add` or `ignore`")?;
        let [add, ignore] = ["add", "ignore"].map(|key| fields.get(key).and_then(Field::non_null));
        fields.finish("log_patterns")?;
        let read = |field: Option<Field<'_>>| match field {
            None => Ok(Vec::new()),
            Some(field) if matches!(field.node.value, Value::List(_)) => {
                field.list("a list of regular expressions", MAX_PATTERNS)?.iter().map(pattern).collect()
            }
            Some(field) => pattern(&field).map(|pattern| vec![pattern]),
        };
        Ok(LogPatterns { add: read(add)?, ignore: read(ignore)? })
    }

    /// The value of the key; null if there are no patterns.
    pub(crate) fn write(&self) -> serde_yaml::Value {
        if *self == LogPatterns::default() {
            return serde_yaml::Value::Null;
        }
        map([("add", self.add.clone().into()), ("ignore", self.ignore.clone().into())])
    }
}

fn pattern(field: &Field<'_>) -> Result<String, Problem> {
    compile(field).map(|pattern| pattern.as_str().to_owned())
}

/// Reads a regular expression for log lines.
pub(crate) fn compile(field: &Field<'_>) -> Result<LogPattern, Problem> {
    let text = field.text("a regular expression")?;
    if text.is_empty() {
        return Err(field.problem(format!("{} is empty, so it would match every line", field.path)));
    }
    match LogPattern::new(text) {
        Ok(pattern) => Ok(pattern),
        Err(error) => Err(field
            .problem(format!("{} is not a regular expression: {error}", field.path))
            .suggest("put a backslash before special characters such as `(`, `[` and `*`")),
    }
}
