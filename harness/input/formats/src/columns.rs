//! The user's statements about the columns of a history: the argument of `--map`.

use std::str::FromStr;

use duress_core::history::syntax::quote;
use duress_core::history::{Format, Value};

use crate::field::{Field, Unused};

/// The entries of `--map`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnMap {
    pub(crate) fields: Vec<(Field, String)>,
    pub(crate) directives: Vec<(Directive, String)>,
}

/// One `NAME=ARGUMENT` of `--map`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MapEntry {
    /// Maps a field to a name, or to a column number starting at 1.
    Field(Field, String),
    /// A directive with its argument.
    Directive(Directive, String),
}

/// A statement that no [`Field`] expresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Directive {
    /// The column is a further part of the key.
    KeyPart,
    /// The column holds the version that a put expects and a get returns.
    Version,
    /// The column cannot affect the verdict.
    Ignore,
    /// The text is a spelling of nil. An empty one says that all texts are values.
    Nil,
}

impl Directive {
    const ALL: [Directive; 4] = [Directive::KeyPart, Directive::Version, Directive::Ignore, Directive::Nil];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Directive::KeyPart => "key+",
            Directive::Version => "version",
            Directive::Ignore => "ignore",
            Directive::Nil => "nil",
        }
    }
}

/// Formats `--map NAME=ARGUMENT` for a shell.
pub(crate) fn map_flag(name: &str, argument: &str) -> String {
    match argument.chars().all(|c| c.is_alphanumeric() || "_-./".contains(c)) {
        true => format!("--map {name}={}", quote(argument)),
        false => format!("--map '{name}={}'", quote(argument).replace("\\\"", "\"").replace("\\'", "'\\''")),
    }
}

/// An entry of `--map` that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MapEntryError {
    /// This entry has no `=`.
    #[error("expected FIELD=COLUMN, found {0}; the fields are {names}", names = field_names())]
    NotAPair(String),
    /// No field has this name.
    #[error("unknown field {0}; the fields are {names}", names = field_names())]
    UnknownField(String),
}

fn field_names() -> String {
    Field::names().chain(Directive::ALL.map(Directive::name)).collect::<Vec<_>>().join(", ")
}

impl FromStr for MapEntry {
    type Err = MapEntryError;

    fn from_str(text: &str) -> Result<MapEntry, MapEntryError> {
        let (name, column) = text.split_once('=').ok_or_else(|| MapEntryError::NotAPair(text.into()))?;
        if let Some(directive) = Directive::ALL.into_iter().find(|directive| directive.name() == name) {
            return Ok(MapEntry::Directive(directive, column.into()));
        }
        let field = Field::named(name).ok_or_else(|| MapEntryError::UnknownField(name.into()))?;
        Ok(MapEntry::Field(field, column.into()))
    }
}

impl FromIterator<MapEntry> for ColumnMap {
    fn from_iter<I: IntoIterator<Item = MapEntry>>(entries: I) -> ColumnMap {
        let mut map = ColumnMap::default();
        entries.into_iter().for_each(|entry| map.push(entry));
        map
    }
}

impl ColumnMap {
    pub(crate) fn push(&mut self, entry: MapEntry) {
        match entry {
            MapEntry::Field(field, column) => self.fields.push((field, column)),
            MapEntry::Directive(directive, argument) => self.directives.push((directive, argument)),
        }
    }

    /// Whether there is no entry.
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty() && self.directives.is_empty()
    }

    /// Whether the reader of `format` obeys every entry.
    pub fn apply_to(&self, format: Format) -> bool {
        match format {
            Format::Records | Format::Csv => true,
            Format::Json | Format::Edn | Format::Porcupine => !self.implies_records(),
            Format::JsonLines | Format::Plume | Format::Sessions | Format::DbCop => self.is_empty(),
            _ => self.fields.is_empty() && self.directives.iter().all(|(directive, _)| *directive == Directive::Nil),
        }
    }

    pub(crate) fn arguments(&self, directive: Directive) -> impl Iterator<Item = &str> {
        self.directives.iter().filter(move |(known, _)| *known == directive).map(|(_, argument)| argument.as_str())
    }

    /// The columns that directives name.
    fn stated_columns(&self) -> impl Iterator<Item = &str> {
        [Directive::KeyPart, Directive::Version, Directive::Ignore].into_iter().flat_map(|one| self.arguments(one))
    }

    pub(crate) fn states(&self, directive: Directive, column: &str) -> bool {
        self.arguments(directive).any(|argument| argument == column)
    }

    /// Whether a field is mapped to a column, or to none.
    pub(crate) fn decides(&self, field: Field) -> bool {
        self.fields.iter().any(|(known, _)| *known == field)
    }

    /// Whether any entry implies one record per operation.
    pub(crate) fn implies_records(&self) -> bool {
        self.fields.iter().any(|(field, _)| !matches!(field, Field::Time | Field::Key))
            || self.arguments(Directive::Version).next().is_some()
    }

    /// The field of an operation map that a name stands for. Empty if another field has taken its place.
    pub(crate) fn name<'n>(&self, name: &'n str) -> &'n str {
        match self.fields.iter().find(|(_, column)| column == name) {
            Some((field, _)) => field.name(),
            None if self.fields.iter().any(|(field, _)| field.name() == name) => "",
            None => name,
        }
    }

    /// An error message if a named column is absent from the first row, `cells`.
    pub(crate) fn missing(&self, cells: &[&str]) -> Option<String> {
        let exists = |column: &&str| {
            column.is_empty()
                || cells.contains(column)
                || column.parse().is_ok_and(|index| (1..=cells.len()).contains(&index))
        };
        let mut named = self.fields.iter().map(|(_, column)| column.as_str()).chain(self.stated_columns());
        let missing = named.find(|column| !exists(column))?;
        Some(format!("--map names the unknown column {missing:?}; the columns are {}", cells.join(", ")))
    }

    /// Whether a directive refers to a CSV column by its number.
    pub(crate) fn is_numbered(&self, index: usize) -> bool {
        self.stated_columns().any(|column| column.parse() == Ok(index + 1))
    }

    /// The meaning of a field, given its name or zero-based column index.
    pub(crate) fn field(&self, name: Option<&str>, index: usize) -> Option<Field> {
        let is = |column: &str| match column.parse::<usize>() {
            // Another column may hold that number.
            Ok(number) if number > 0 && index < usize::MAX - 1 => number == index + 1,
            _ => name == Some(column) && !column.is_empty(),
        };
        if self.stated_columns().any(is) {
            return None;
        }
        let mapped = self.fields.iter().find(|(_, column)| is(column)).map(|(field, _)| *field);
        // An explicit mapping disables name matching for that field.
        mapped.or_else(|| name.and_then(Field::named).filter(|field| !self.decides(*field)))
    }

    /// Removes the empty and the ignored fields from `unused`, and moves those that belong to the key into `key`.
    pub(crate) fn claim(&self, unused: &mut Vec<Unused>, key: &mut Option<Value>) {
        unused.retain(|(name, value)| !value.is_nil() && !self.states(Directive::Ignore, name));
        let whole = self.fields.iter().filter(|(field, _)| *field == Field::Key).map(|(_, column)| column.as_str());
        for column in whole.chain(self.arguments(Directive::KeyPart)) {
            let Some(at) = unused.iter().position(|(name, _)| name == column) else { continue };
            let (_, part) = unused.remove(at);
            *key = Some(match key.take() {
                Some(rest) => Value::Vector(vec![part, rest]),
                None => part,
            });
        }
    }
}
