//! Tables of the settings that a product knows, with the type of each.
//!
//! A table is a text file with one setting per line: its name in lower case, then one of the forms in [`Kind`].

use std::collections::BTreeMap;
use std::ops::Bound;

/// The type of a setting. Each product has its own syntax for values of these types.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    /// `bool`
    Bool,
    /// `integer MIN MAX [UNIT]` or `real MIN MAX [UNIT]`. The bounds are inclusive.
    Number { integer: bool, min: f64, max: f64, unit: &'static str },
    /// `memory`: a number of bytes with an optional suffix.
    Memory,
    /// `enum A|B|C`
    Enum(&'static str),
    /// `text`: a single value that is not checked.
    Text,
    /// `list`: any number of values that are not checked.
    List,
    /// `alias NAME`: another name for a setting.
    Alias(&'static str),
    /// `read-only`: shown by the server, but not settable.
    ReadOnly,
}

pub(crate) struct Catalog(BTreeMap<&'static str, Kind>);

impl Catalog {
    /// Parses an embedded table. Panics if a row is malformed.
    pub(crate) fn parse(table: &'static str) -> Catalog {
        let rows = table.lines().filter(|row| !row.starts_with('#'));
        Catalog(rows.map(|row| parse_row(row).unwrap_or_else(|| panic!("malformed catalog row: {row}"))).collect())
    }

    /// The canonical name and the type of a setting.
    pub(crate) fn get(&self, name: &str) -> Option<(&'static str, Kind)> {
        match self.0.get_key_value(name)? {
            (_, Kind::Alias(target)) => self.get(target),
            (name, kind) => Some((name, *kind)),
        }
    }

    #[cfg(test)]
    pub(crate) fn names(&self) -> Vec<&'static str> {
        self.0.keys().copied().collect()
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(crate) fn starting_with<'a>(&'a self, start: &'a str) -> impl Iterator<Item = &'static str> + 'a {
        let later = self.0.range::<str, _>((Bound::Included(start), Bound::Unbounded));
        later.map(|(name, _)| *name).take_while(move |name| name.starts_with(start))
    }

    /// The known name that `name` is probably a misspelling of.
    pub(crate) fn suggest(&self, name: &str) -> Option<&'static str> {
        closest(name, self.0.keys().copied())
    }
}

/// The candidate that differs from `name` by at most two edits, apart from case and from `-` against `_`.
pub(crate) fn closest(name: &str, candidates: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let normalize = |name: &str| name.to_lowercase().replace('_', "-");
    let name = normalize(name);
    candidates
        .filter(|candidate| candidate.len().abs_diff(name.len()) <= 2)
        .map(|candidate| (strsim::osa_distance(&name, &normalize(candidate)), candidate))
        .filter(|(distance, _)| *distance <= 2 && distance * 3 < name.len())
        .min()
        .map(|(_, candidate)| candidate)
}

/// The member of an `enum` that equals `value` apart from case, or a description of the members.
pub(crate) fn choose(members: &'static str, value: &str) -> Result<String, String> {
    let member = members.split('|').find(|member| member.eq_ignore_ascii_case(value));
    member.map(String::from).ok_or_else(|| format!("one of {}", members.replace('|', ", ")))
}

fn parse_row(row: &'static str) -> Option<(&'static str, Kind)> {
    let (name, rest) = row.split_once(' ')?;
    Some((name, parse_kind(rest)?))
}

pub(crate) fn parse_kind(text: &'static str) -> Option<Kind> {
    let (kind, arguments) = text.split_once(' ').unwrap_or((text, ""));
    Some(match kind {
        "bool" => Kind::Bool,
        "integer" | "real" => {
            let mut words = arguments.split(' ');
            let min = words.next()?.parse().ok()?;
            let max = words.next()?.parse().ok()?;
            Kind::Number { integer: kind == "integer", min, max, unit: words.next().unwrap_or_default() }
        }
        "memory" => Kind::Memory,
        "enum" => Kind::Enum(arguments),
        "text" => Kind::Text,
        "list" => Kind::List,
        "alias" => Kind::Alias(arguments),
        "read-only" => Kind::ReadOnly,
        _ => return None,
    })
}
