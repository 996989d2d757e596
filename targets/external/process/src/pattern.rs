//! Regular expressions whose named groups are values.

use std::collections::BTreeMap;

use duress_logs::Line;
use regex_lite::{Captures, Regex};
use smol_str::SmolStr;

/// The values of one record, by name.
pub(crate) type Values = BTreeMap<SmolStr, SmolStr>;

/// A compiled pattern.
pub(crate) struct Pattern {
    regex: Regex,
    /// Every match starts with this text. Searching for it is much faster than the regular expression.
    prefix: String,
}

impl Pattern {
    pub(crate) fn new(regex: Regex) -> Pattern {
        Pattern { prefix: literal_prefix(regex.as_str()).into(), regex }
    }

    /// The names of the groups.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.regex.capture_names().flatten()
    }

    /// The values in the first form of a log line that matches.
    pub(crate) fn in_line(&self, line: &Line) -> Option<Values> {
        let values = line.forms().find_map(|text| self.first(text))?;
        // In an encoded line, a group such as `\S+` runs past the end of the message.
        let is_shortened = |decoded: &Values| {
            decoded.keys().eq(values.keys()) && values.iter().all(|(name, value)| value.starts_with(&*decoded[name]))
        };
        Some(line.message().and_then(|message| self.first(message)).filter(is_shortened).unwrap_or(values))
    }

    /// The values of the first match.
    fn first(&self, line: &str) -> Option<Values> {
        Some(self.values(&self.regex.captures_at(line, line.find(&self.prefix)?)?))
    }

    /// The values and the text of each match.
    pub(crate) fn all<'a>(&'a self, text: &'a str) -> impl Iterator<Item = (Values, &'a str)> {
        self.regex.captures_iter(text).map(|found| (self.values(&found), found.get(0).map_or("", |all| all.as_str())))
    }

    fn values(&self, found: &Captures<'_>) -> Values {
        self.names().filter_map(|name| Some((name.into(), found.name(name)?.as_str().into()))).collect()
    }
}

/// The plain text at the start of a pattern. Empty unless the pattern evidently has no alternative outside its groups.
fn literal_prefix(pattern: &str) -> &str {
    // A bracket may be a member of a class, and `#` may start a comment.
    if ["[]", "[^]", "[:", "#"].iter().any(|unclear| pattern.contains(unclear)) {
        return "";
    }
    let mut depth = 0;
    let mut in_class = false;
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => _ = chars.next(),
            '[' | ']' => in_class = c == '[',
            '(' if !in_class => depth += 1,
            ')' if !in_class => depth -= 1,
            '|' if !in_class && depth == 0 => return "",
            _ => {}
        }
    }
    let end = pattern.find(|c| r"\.+*?()[]{}^$|".contains(c)).unwrap_or(pattern.len());
    let (prefix, rest) = pattern.split_at(end);
    match prefix.char_indices().last() {
        Some((last, _)) if rest.starts_with(['?', '*', '{', '+']) => &prefix[..last],
        _ => prefix,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_come_from_the_decoded_or_the_raw_line() {
        let json = r#"{"level":"info","msg":"elected n1","term":3}"#;
        for (pattern, line, value) in [
            (r"elected (?<a>\S+)", json, "n1"),
            (r"^elected (?<a>\w+)$", json, "n1"),
            (r"^INFO elected .* term=(?<a>\d+)", json, "3"),
            (r#"elected.*"term":(?<a>\d+)"#, json, "3"),
            (r"term\D+(?<a>\d+)", "term \x1b[1m7\x1b[0m", "7"),
            (r"\x1b\[32m(?<a>\w+)", "now \x1b[32mleader", "leader"),
        ] {
            let values = Pattern::new(Regex::new(pattern).unwrap()).in_line(&Line::new(line));
            assert_eq!(values.unwrap()["a"], value, "{pattern}");
        }
    }

    #[test]
    fn the_prefix_never_hides_a_match() {
        for (pattern, prefix, line) in [
            (r"became (?<a>leader|follower)", "became ", "became x, became follower"),
            (r"terms? (?<a>\d+)", "term", "in term 3"),
            (r"up (?<a>\d)|down", "", "down"),
            (r"up[(](?<a>\d)|down", "", "down"),
            (r"up\((?<a>\d)|down", "", "down"),
            (r"up[](](?<a>\d)|down", "", "down"),
            (r"(?i)term (?<a>\d)", "", "TERM 3"),
            (r"^é*(?<a>\d)", "", "3"),
        ] {
            assert_eq!(literal_prefix(pattern), prefix);
            assert!(Pattern::new(Regex::new(pattern).unwrap()).first(line).is_some(), "{pattern}");
        }
    }
}
