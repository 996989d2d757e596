//! Typed access to a document, with errors that give the path, the location and the expected value.

use std::ops::RangeInclusive;
use std::time::Duration;

use duress_core::plugin::duration;

use crate::document::{self, Entry, Located, Value};
use crate::error::{Problem, SourceLocation, did_you_mean, excerpt};

/// A value and the path that leads to it.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    pub(crate) node: &'a Located,
    pub(crate) path: String,
}

impl<'a> Field<'a> {
    /// A problem with this value.
    pub(crate) fn problem(&self, message: impl Into<String>) -> Problem {
        Problem::new(&self.node.location, message)
    }

    pub(crate) fn describe(&self) -> String {
        document::describe(self.node)
    }

    /// An error saying that the value does not match `expected`.
    pub(crate) fn mismatch(&self, expected: &str) -> Problem {
        self.problem(format!("{} must be {expected}, not {}", self.path, self.describe()))
    }

    fn plain(&self, expected: &str) -> Result<&'a str, Problem> {
        match &self.node.value {
            _ if self.node.is_null() => Err(self.problem(format!("{} has no value; it must be {expected}", self.path))),
            Value::Scalar { text, plain: true } => Ok(text),
            Value::Scalar { .. } => Err(self.mismatch(expected).suggest("remove the quotation marks")),
            _ => Err(self.mismatch(expected)),
        }
    }

    /// A value such as `2s` or `5%`. It is a string with or without quotation marks, and JSON needs them.
    fn with_unit(&self, expected: &str) -> Result<&'a str, Problem> {
        match &self.node.value {
            Value::Scalar { text, plain: false } => Ok(text),
            _ => self.plain(expected),
        }
    }

    /// Returns `None` if the value is null.
    pub(crate) fn non_null(self) -> Option<Field<'a>> {
        if self.node.is_null() { None } else { Some(self) }
    }

    /// Like [`non_null`](Self::non_null), for a value that may be a [string](Self::text) such as `NULL`.
    pub(crate) fn non_null_text(self) -> Option<Field<'a>> {
        if self.text("").is_ok() { Some(self) } else { self.non_null() }
    }

    /// A whole number within bounds.
    pub(crate) fn integer(&self, bounds: RangeInclusive<u64>) -> Result<u64, Problem> {
        let expected = format!("an integer from {} to {}", bounds.start(), bounds.end());
        let text = self.plain(&expected)?;
        match text.parse() {
            Ok(number) if bounds.contains(&number) && !text.starts_with('+') => Ok(number),
            _ => Err(self.mismatch(&expected)),
        }
    }

    /// A number within bounds.
    pub(crate) fn number(&self, bounds: RangeInclusive<f64>) -> Result<f64, Problem> {
        let expected = format!("a number from {} to {}", bounds.start(), bounds.end());
        let text = self.plain(&expected)?;
        let digits = text.starts_with(|c: char| c.is_ascii_digit() || c == '.');
        match text.parse::<f64>() {
            Ok(number) if digits && bounds.contains(&number) => Ok(number),
            _ => Err(self.mismatch(&expected)),
        }
    }

    /// A number from 0 to 100, with or without `%`.
    pub(crate) fn percent(&self) -> Result<f64, Problem> {
        let expected = "a percentage from 0% to 100%";
        let text = self.with_unit(expected)?;
        let number = text.strip_suffix('%').unwrap_or(text).trim_end().parse().ok();
        number.filter(|number| (0.0..=100.0).contains(number)).ok_or_else(|| self.mismatch(expected))
    }

    /// `true` or `false`, in any of YAML's spellings.
    pub(crate) fn flag(&self) -> Result<bool, Problem> {
        self.plain("true or false")?;
        self.node.boolean().ok_or_else(|| self.mismatch("true or false"))
    }

    /// A duration within bounds.
    pub(crate) fn duration(&self, bounds: RangeInclusive<Duration>) -> Result<Duration, Problem> {
        let low = duration::format(*bounds.start());
        let high = duration::format(*bounds.end());
        let expected = format!("a duration from {low} to {high}");
        let text = self.with_unit(&expected)?;
        match duration::parse(text) {
            Some(duration) if bounds.contains(&duration) => Ok(duration),
            Some(_) => Err(self.mismatch(&expected)),
            None if text.parse::<u64>().is_ok_and(|n| n < 1_000_000) => {
                let fits = |whole: &String| duration::parse(whole).is_some_and(|duration| bounds.contains(&duration));
                let all = ["s", "ms"].map(|unit| format!("{text}{unit}")).into_iter();
                let fit: Vec<String> = all.filter(fits).map(|whole| format!("`{whole}`")).collect();
                let fit = if fit.is_empty() { "`30s`".into() } else { fit.join(" or ") };
                Err(self.mismatch(&expected).suggest(format!("add a unit, as in {fit}")))
            }
            None => Err(self.mismatch(&expected).suggest("for example 30s, 500ms or 2m")),
        }
    }

    /// One of a few names.
    pub(crate) fn choice<T: Clone>(&self, choices: &[(&str, T)]) -> Result<T, Problem> {
        let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
        let expected = format!("one of {}", names.join(", "));
        let text = self.text(&expected)?;
        match choices.iter().find(|(name, _)| *name == text) {
            Some((_, choice)) => Ok(choice.clone()),
            None => {
                let problem = self.problem(format!("{} cannot be `{}`", self.path, excerpt(text)));
                Err(problem.suggest(did_you_mean(text, &names, "choices")))
            }
        }
    }

    /// A string that can be a name: it is short, not empty, and has no control characters.
    pub(crate) fn short_text(&self, expected: &str) -> Result<&'a str, Problem> {
        const MAX_NAME_BYTES: usize = 256;
        let text = self.text(expected)?;
        let fits = (1..=MAX_NAME_BYTES).contains(&text.len()) && !text.contains(char::is_control);
        if fits { Ok(text) } else { Err(self.mismatch(expected)) }
    }

    /// A string, quoted or not. `Null` and `NULL` are words here, as in a command line with SQL.
    pub(crate) fn text(&self, expected: &str) -> Result<&'a str, Problem> {
        match &self.node.value {
            Value::Scalar { text, .. } if !self.node.is_null() || text.starts_with('N') => Ok(text),
            Value::Scalar { .. } => Err(self.problem(format!("{} has no value; it must be {expected}", self.path))),
            // YAML reads an unquoted `{address}` as a map with one empty entry.
            Value::Map(entries)
                if (["target.", "workload."].iter().any(|root| self.path.starts_with(root))
                    || self.path.contains(".command."))
                    && matches!(&entries[..], [only] if only.value.is_null()) =>
            {
                let name = excerpt(&entries[0].key);
                Err(self.mismatch(expected).suggest(format!("quote placeholders, as in \"{{{name}}}\"")))
            }
            _ => Err(self.mismatch(expected)),
        }
    }

    /// A list of at most `max` items.
    pub(crate) fn list(&self, expected: &str, max: usize) -> Result<Vec<Field<'a>>, Problem> {
        match &self.node.value {
            Value::List(items) if items.len() > max => {
                Err(self.problem(format!("{} has {} items; at most {max} are allowed", self.path, items.len())))
            }
            Value::List(items) => {
                let field = |(i, node)| Field { node, path: format!("{}.{i}", self.path) };
                Ok(items.iter().enumerate().map(field).collect())
            }
            _ => Err(self.mismatch(expected)),
        }
    }

    /// A map.
    pub(crate) fn fields(&self, expected: &str) -> Result<Fields<'a>, Problem> {
        match &self.node.value {
            Value::Map(entries) => {
                Ok(Fields { entries, location: &self.node.location, path: self.path.clone(), known: Vec::new() })
            }
            _ => Err(self.mismatch(expected)),
        }
    }
}

/// The entries of a map, read by key. [`finish`](Fields::finish) rejects keys that were never requested.
pub(crate) struct Fields<'a> {
    entries: &'a [Entry],
    location: &'a SourceLocation,
    path: String,
    known: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    /// An empty map, in place of an absent one.
    pub(crate) fn none(path: &str) -> Fields<'static> {
        Fields { entries: &[], location: &SourceLocation::Whole, path: path.into(), known: Vec::new() }
    }

    /// Every key with its value, whatever the keys are.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&'a Entry, Field<'a>)> {
        let path = self.path.clone();
        self.entries
            .iter()
            .map(move |entry| (entry, Field { node: &entry.value, path: format!("{path}.{}", excerpt(&entry.key)) }))
    }

    fn entry(&self, key: &str) -> Option<&'a Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    /// The keys that were requested but are absent.
    pub(crate) fn absent(&self) -> Vec<&'static str> {
        self.known.iter().copied().filter(|key| !self.has(key)).collect()
    }

    /// The value of a key, if it is there.
    pub(crate) fn get(&mut self, key: &'static str) -> Option<Field<'a>> {
        if !self.known.contains(&key) {
            self.known.push(key);
        }
        let entry = self.entry(key)?;
        let path = if self.path.is_empty() { key.to_string() } else { format!("{}.{key}", self.path) };
        Some(Field { node: &entry.value, path })
    }

    /// The location of a key's value, or of the map if the key is absent.
    pub(crate) fn location(&self, key: &str) -> &'a SourceLocation {
        self.entry(key).map_or(self.location, |entry| &entry.value.location)
    }

    /// Whether a key is there.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    /// Follows a path such as `mix.cas` or `setup.0.run`. Returns the deepest value reached and whether the whole path
    /// exists.
    fn walk(&self, path: &str) -> (Option<&'a Located>, bool) {
        let mut found: Option<&'a Located> = None;
        for key in path.split('.') {
            let entries = match found.map(|located| &located.value) {
                None => self.entries,
                Some(Value::Map(entries)) => entries,
                Some(Value::List(items)) => {
                    let Some(item) = key.parse().ok().and_then(|at: usize| items.get(at)) else {
                        return (found, false);
                    };
                    found = Some(item);
                    continue;
                }
                Some(Value::Scalar { .. }) => return (found, false),
            };
            match entries.iter().find(|entry| entry.key == key) {
                None => return (found, false),
                Some(entry) => found = Some(&entry.value),
            }
        }
        (found, true)
    }

    /// Whether a path such as `mix.cas` exists.
    pub(crate) fn has_path(&self, path: &str) -> bool {
        self.walk(path).1
    }

    /// The location of the deepest existing value on a path, or of the map.
    pub(crate) fn location_of_path(&self, path: &str) -> &'a SourceLocation {
        self.walk(path).0.map_or(self.location, |located| &located.location)
    }

    /// A problem with a key's value, or with its absence.
    pub(crate) fn problem(&self, key: &str, message: impl Into<String>) -> Problem {
        Problem::new(self.location(key), message)
    }

    /// Rejects keys that were never requested. `label` names the map, as in "target (paxos)".
    pub(crate) fn finish(&self, label: &str) -> Result<(), Problem> {
        match self.entries.iter().find(|entry| !self.known.contains(&entry.key.as_str())) {
            None => Ok(()),
            Some(Entry { key, location, .. }) => {
                let problem = Problem::new(location, format!("unknown key `{}` in {label}", excerpt(key)));
                Err(problem.suggest(did_you_mean(key, &self.known, "keys")))
            }
        }
    }
}
