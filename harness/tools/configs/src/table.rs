//! Tables that give a label to a name.
//!
//! A table is a text file of `[sections]` with rows of the form `label: patterns`, and the first row that matches
//! decides. Patterns are separated by spaces, or by commas if the row has any, and `*` matches any text. A pattern with
//! `=` is matched against `name=value`.

use std::collections::BTreeMap;

pub(crate) struct Table<L>(BTreeMap<&'static str, Vec<(&'static str, L)>>);

impl<L: Copy> Table<L> {
    /// Parses an embedded table. Panics if a row is malformed.
    pub(crate) fn parse(text: &'static str, labels: &[(&str, L)]) -> Table<L> {
        let mut sections = BTreeMap::<_, Vec<_>>::new();
        let mut section = "";
        for row in text.lines().filter(|row| !row.is_empty() && !row.starts_with('#')) {
            if let Some(name) = row.strip_prefix('[') {
                section = name.trim_end_matches(']');
                continue;
            }
            let parsed =
                labels.iter().find_map(|(name, label)| Some((row.strip_prefix(name)?.strip_prefix(": ")?, label)));
            let (patterns, label) = parsed.unwrap_or_else(|| panic!("malformed row: {row}"));
            let patterns = patterns.split(if patterns.contains(", ") { ", " } else { " " });
            sections.entry(section).or_default().extend(patterns.map(|pattern| (pattern, *label)));
        }
        Table(sections)
    }

    pub(crate) fn label(&self, section: &str, name: &str, value: &str) -> Option<L> {
        let is_match = |pattern: &str| match pattern.split_once('=') {
            Some((names, values)) => matches(names, name) && matches(values, value),
            None => matches(pattern, name),
        };
        self.0.get(section)?.iter().find(|(pattern, _)| is_match(pattern)).map(|(_, label)| *label)
    }
}

/// Whether `text` matches a pattern in which `*` stands for any text. Takes linear time.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    inner.and_then(|inner| middle.split('*').try_fold(inner, |rest, part| Some(rest.split_once(part)?.1))).is_some()
}
