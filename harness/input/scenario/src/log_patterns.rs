//! The `log_patterns` key: a scenario's additions to, and exceptions from, the `log-patterns` checker, and the
//! marks that hunts look for.

use duress_fault::LogPattern;

use crate::document::{Entry, Value};
use crate::error::Problem;
use crate::fields::Field;
use crate::origin::Origin;
use crate::yaml::map;

/// The longest list of patterns. Every added pattern is tried on every log line.
const MAX_PATTERNS: usize = 64;

/// Regular expressions that are matched against each record of the logs of nodes and sidecars.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPatterns {
    /// A line that matches one of these makes the run invalid.
    pub add: Vec<String>,
    /// A line that matches one of these never does.
    pub ignore: Vec<String>,
    /// Named situations, each reached by a line that matches. A hunt lists those that no run reached.
    pub marks: Vec<(String, LogPattern)>,
}

impl LogPatterns {
    pub(crate) fn read(field: &Field<'_>, origin: Origin) -> Result<LogPatterns, Problem> {
        let mut fields = field.fields("a map with `add`, `ignore` or `marks`")?;
        let [add, ignore, marks] = ["add", "ignore", "marks"].map(|key| fields.get(key).and_then(Field::non_null));
        fields.finish("log_patterns")?;
        let pattern = |field: &Field<'_>| read_pattern(field, origin).map(|pattern| pattern.as_str().to_owned());
        let read = |field: Option<Field<'_>>| match field {
            None => Ok(Vec::new()),
            Some(field) if matches!(field.node.value, Value::List(_)) => {
                field.list("a list of regular expressions", MAX_PATTERNS)?.iter().map(pattern).collect()
            }
            Some(field) => pattern(&field).map(|pattern| vec![pattern]),
        };
        Ok(LogPatterns {
            add: read(add)?,
            ignore: read(ignore)?,
            marks: marks.as_ref().map_or(Ok(Vec::new()), |field| read_marks(field, origin))?,
        })
    }

    /// The value of the key; null if there are no patterns.
    pub(crate) fn write(&self) -> serde_yaml::Value {
        if *self == LogPatterns::default() {
            return serde_yaml::Value::Null;
        }
        let mut value = map([("add", self.add.clone().into()), ("ignore", self.ignore.clone().into())]);
        for (name, pattern) in &self.marks {
            value["marks"][name.as_str()] = pattern.as_str().into();
        }
        value
    }
}

fn read_marks(field: &Field<'_>, origin: Origin) -> Result<Vec<(String, LogPattern)>, Problem> {
    let fields = field.fields("a map from names to regular expressions")?;
    if fields.all().count() > MAX_PATTERNS {
        return Err(field.problem(format!("{} has more than {MAX_PATTERNS} entries", field.path)));
    }
    let is_name = |name: &str| {
        (1..=64).contains(&name.len()) && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_ ".contains(c))
    };
    let mark = |(entry, field): (&Entry, Field<'_>)| match is_name(&entry.key) {
        true => Ok((entry.key.to_string(), read_pattern(&field, origin)?)),
        false => Err(field.problem("a mark's name has 1 to 64 letters, digits, spaces, `-` and `_`")),
    };
    fields.all().map(mark).collect()
}

/// Refuses a stray `|`, which makes a pattern match every line by mistake. `.*` does so on purpose.
fn read_pattern(field: &Field<'_>, origin: Origin) -> Result<LogPattern, Problem> {
    let pattern = compile(field)?;
    let grouped = format!("({})", pattern.as_str());
    let has_empty_alternative = ["(|", ":|", "||", "|)"].iter().any(|bar| grouped.contains(bar));
    let matches_every_line = || ["", "a", "Z 0", " -"].iter().all(|line| pattern.is_match(line));
    if origin == Origin::User && has_empty_alternative && matches_every_line() {
        let problem = field.problem(format!("{} has an empty alternative, so it would match every line", field.path));
        return Err(problem.suggest("remove the stray `|`"));
    }
    Ok(pattern)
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
