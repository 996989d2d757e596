//! Typed access to the values of a Compose document, with errors that name the file, line and key.

use std::fmt::Display;
use std::str::FromStr;
use std::time::Duration;

use duress_core::plugin::duration;

use crate::yaml::{Node, Result, Value, shorten};

const MAX_DURATION: Duration = Duration::from_secs(365 * 86_400);

/// A value at a dotted path. A missing key reads as null, located at its parent.
#[derive(Clone)]
pub struct Field<'a> {
    pub node: &'a Node,
    path: String,
    missing: bool,
}

impl<'a> Field<'a> {
    pub fn new(node: &'a Node, path: &str) -> Field<'a> {
        Field { node, path: path.into(), missing: false }
    }

    pub fn root(node: &'a Node) -> Field<'a> {
        Field::new(node, "")
    }

    /// The value, unless it is null or missing.
    fn value(&self) -> Option<&'a Value> {
        (!self.missing && !self.node.is_null()).then_some(&self.node.value)
    }

    fn child(&self, key: &str, node: Option<&'a Node>) -> Field<'a> {
        let key = shorten(key, 60);
        let path = if self.path.is_empty() { key } else { format!("{}.{key}", self.path) };
        Field { node: node.unwrap_or(self.node), path, missing: node.is_none() }
    }

    pub fn at(&self, key: &str) -> Field<'a> {
        self.child(key, self.node.get(key).filter(|_| !self.missing))
    }

    pub fn is_null(&self) -> bool {
        self.value().is_none()
    }

    pub fn is_text(&self) -> bool {
        matches!(self.value(), Some(Value::Scalar { .. }))
    }

    pub fn error(&self, message: impl Display) -> String {
        self.node.location.error(&self.path, message)
    }

    /// The error for a valid key that cannot be honoured.
    pub fn unsupported<T>(&self, reason: &str) -> Result<T> {
        Err(self.error(format!("not supported: {reason}")))
    }

    pub fn unknown_key(&self, key: &str, known: &[&str]) -> String {
        let key = shorten(key, 60);
        let nearest = known.iter().map(|known| (strsim::damerau_levenshtein(&key, known), known)).min();
        match nearest.filter(|(distance, _)| *distance <= 2) {
            Some((_, nearest)) => self.error(format!("unknown key; did you mean `{nearest}`?")),
            None => self.error("unknown key"),
        }
    }

    /// Checks that the value is a map, or null, with no keys but `known` and extensions (`x-…`).
    pub fn allow(&self, known: &[&str]) -> Result<()> {
        match self.attributes()?.into_iter().find(|(key, _)| !known.contains(key)) {
            Some((key, field)) => Err(field.unknown_key(key, known)),
            None => Ok(()),
        }
    }

    /// The entries of a map; none if the value is null.
    pub fn map(&self) -> Result<Vec<(&'a str, Field<'a>)>> {
        match self.value() {
            None => Ok(Vec::new()),
            Some(Value::Map(entries)) => {
                Ok(entries.iter().map(|entry| (&*entry.key, self.child(&entry.key, Some(&entry.value)))).collect())
            }
            _ => Err(self.error("expected a map")),
        }
    }

    /// The entries of a map, without extensions.
    pub fn attributes(&self) -> Result<Vec<(&'a str, Field<'a>)>> {
        Ok(self.map()?.into_iter().filter(|(key, _)| !key.starts_with("x-")).collect())
    }

    /// The items of a list; none if the value is null.
    pub fn list(&self) -> Result<Vec<Field<'a>>> {
        match self.value() {
            None => Ok(Vec::new()),
            Some(Value::List(items)) => Ok(items.iter().map(|item| Field::new(item, &self.path)).collect()),
            _ => Err(self.error("expected a list")),
        }
    }

    pub fn optional_text(&self) -> Result<Option<String>> {
        match self.value() {
            None => Ok(None),
            Some(Value::Scalar { text, .. }) if text.contains('\0') => Err(self.error("contains a NUL character")),
            Some(Value::Scalar { text, .. }) => Ok(Some(text.clone())),
            _ => Err(self.error("expected a string")),
        }
    }

    pub fn text(&self) -> Result<String> {
        self.optional_text()?.ok_or_else(|| self.error("a value is required"))
    }

    pub fn texts(&self) -> Result<Vec<String>> {
        self.list()?.iter().map(Field::text).collect()
    }

    /// One of `choices`, or none if the value is null.
    pub fn choice(&self, choices: &[&'static str]) -> Result<Option<&'static str>> {
        let Some(text) = self.optional_text()? else { return Ok(None) };
        match choices.iter().find(|choice| **choice == text) {
            Some(choice) => Ok(Some(choice)),
            None => Err(self.error(format!("`{text}` is not supported; expected {}", choices.join(", ")))),
        }
    }

    pub fn flag_or(&self, default: bool) -> Result<bool> {
        let Some(text) = self.optional_text()? else { return Ok(default) };
        match text.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(true),
            "false" | "no" | "n" | "off" => Ok(false),
            _ => Err(self.error(format!("expected true or false, found `{text}`"))),
        }
    }

    /// Converts a string, if there is one. `expected` describes the valid values, for the error.
    pub fn convert<T>(&self, expected: &str, convert: impl FnOnce(&str) -> Option<T>) -> Result<Option<T>> {
        let Some(text) = self.optional_text()? else { return Ok(None) };
        convert(&text).map(Some).ok_or_else(|| self.error(format!("expected {expected}, found `{text}`")))
    }

    pub fn parse<T: FromStr>(&self, expected: &str) -> Result<Option<T>> {
        self.convert(expected, |text| text.parse().ok())
    }

    pub fn duration(&self) -> Result<Option<Duration>> {
        self.convert("a duration such as 1m30s", |text| duration::parse(text).filter(|time| *time <= MAX_DURATION))
    }

    pub fn bytes(&self) -> Result<Option<u64>> {
        self.convert("a size such as 512m", bytes)
    }

    pub fn host_name(&self) -> Result<String> {
        let name = self.text()?;
        if is_name(&name) { Ok(name) } else { Err(self.error(format!("`{name}` is not a valid host name"))) }
    }
}

/// Whether a text is valid as the name of a service, volume or host.
pub fn is_name(text: &str) -> bool {
    let allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    (1..=253).contains(&text.len()) && text.chars().all(allowed) && text.chars().any(|c| c != '.')
}

/// Parses a size with a binary unit: `512m`, `1.5GB`, `64 KiB`.
pub fn bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let number: f64 = number.parse().ok()?;
    let unit = unit.trim().to_lowercase();
    let prefix = unit.strip_suffix("ib").or(unit.strip_suffix('b')).unwrap_or(&unit);
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == prefix)?;
    Some((number * (1u64 << (10 * power)) as f64) as u64)
}
