//! Measures a text as `serde_yaml` expands it, without keeping any of it.
//!
//! [`events`](crate::events) can't do this job: its parser is stricter than libyaml about the indentation of brackets,
//! and would refuse files that Docker Compose accepts.

use std::cell::Cell;
use std::fmt;

use saphyr_parser::Parser;
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};

use crate::{EventError, Exceeded, Limits, MAX_DEPTH, Size};

/// A text with no more `[` and `{` than this can't make libyaml slow.
const MAX_UNCHECKED_BRACKETS: usize = 1_000;

/// Checks that `serde_yaml` can read all documents of `text` within `limits`.
///
/// # Errors
/// If the text is not YAML or exceeds a limit. The message includes the line.
pub fn check(text: &str, limits: Limits) -> serde_yaml::Result<()> {
    if let Some(error) = bracket_error(text) {
        let (line, column) = position(&error);
        let reason = match error {
            EventError::Syntax(_, message) => message,
            EventError::Limit(_, exceeded) => exceeded.to_string(),
        };
        return Err(serde_yaml::Error::custom(format!("{reason} at line {line} column {column}")));
    }
    let total = Cell::new(Size::default());
    let meter = Meter { limits, total: &total, longest_number: longest_aliased_number(text), depth: 0 };
    serde_yaml::Deserializer::from_str(text).try_for_each(|document| meter.deserialize(document))
}

/// The line and column, from 1, at which a text with many brackets is nested too deep for libyaml or stops being YAML.
pub fn nested_too_deep(text: &str) -> Option<(usize, usize)> {
    bracket_error(text).as_ref().map(position)
}

/// libyaml takes time quadratic in the depth of brackets before it reports anything, while this parser stops at 256
/// levels. Counting brackets would not do, because they can be quoted.
fn bracket_error(text: &str) -> Option<EventError> {
    text.matches(['{', '[']).nth(MAX_UNCHECKED_BRACKETS)?;
    Parser::new_from_str(text).find_map(Result::err).map(EventError::from)
}

/// The length of the longest word that could be a number, if it is unusually long and the text may have aliases.
fn longest_aliased_number(text: &str) -> usize {
    const ORDINARY: usize = 1_000;
    let words = text.split(|c: char| !c.is_ascii_hexdigit() && c != '_');
    words.map(str::len).filter(|length| *length > ORDINARY).max().filter(|_| text.contains('*')).unwrap_or(0)
}

fn position(error: &EventError) -> (usize, usize) {
    let (EventError::Syntax(span, _) | EventError::Limit(span, _)) = error;
    (span.start.line(), span.start.col() + 1)
}

#[derive(Clone, Copy)]
struct Meter<'a> {
    limits: Limits,
    total: &'a Cell<Size>,
    /// The bytes charged for a number. Its digits are parsed again for each alias, and serde does not reveal them.
    longest_number: usize,
    /// The lists and maps around the next value.
    depth: usize,
}

impl Meter<'_> {
    fn count<E: Error>(self, bytes: usize) -> Result<(), E> {
        let total = self.total.get();
        self.total.set(Size { values: total.values + 1, bytes: total.bytes + bytes });
        self.limits.admit(self.total.get()).map_err(E::custom)
    }

    /// Counts a list or map, and returns the meter for its items.
    fn enter<E: Error>(self) -> Result<Self, E> {
        if self.depth == MAX_DEPTH {
            return Err(E::custom(Exceeded::Depth));
        }
        self.count(0).map(|()| Meter { depth: self.depth + 1, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Meter<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! visit_numbers {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E: Error>(self, _: $type) -> Result<(), E> {
            self.count(self.longest_number)
        }
    )*};
}

impl<'de> Visitor<'de> for Meter<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    visit_numbers!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128, visit_f64: f64);

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        self.count(text.len())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.count(0)
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        self.count(0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let inner = self.enter()?;
        while items.next_element_seed(inner)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let inner = self.enter()?;
        while entries.next_entry_seed(inner, inner)?.is_some() {}
        Ok(())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let ((), value) = tagged.variant_seed(self)?;
        value.newtype_variant_seed(self)
    }
}
