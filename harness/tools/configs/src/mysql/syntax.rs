//! The grammar of option files, and of the names and values of options. Source: `my_default.cc` and `my_getopt.cc`.

use super::OPTIONS;
use crate::Product;
use crate::catalog::Kind;
use crate::release::Release;

/// The lines around the text of an included file, where that stands in place of its directive.
pub(crate) const BEGIN_INCLUDE: &str = "!begin";
pub(crate) const END_INCLUDE: &str = "!end";

#[derive(Debug, PartialEq)]
pub(crate) enum Entry<'a> {
    Nothing,
    /// A heading, in lower case.
    Group(String),
    UnclosedGroup,
    Include(&'a str),
    IncludeDirectory(&'a str),
    Option {
        name: &'a str,
        value: Option<String>,
    },
}

pub(crate) fn parse_line(line: &str) -> Entry<'_> {
    let line = line.trim_ascii();
    if let Some(directive) = line.strip_prefix('!') {
        return match directive.trim_ascii().split_once([' ', '\t']) {
            Some(("include", path)) => Entry::Include(path.trim_ascii()),
            Some(("includedir", path)) => Entry::IncludeDirectory(path.trim_ascii()),
            _ => Entry::Nothing,
        };
    }
    if let Some(heading) = line.strip_prefix('[') {
        let group = |(name, _): (&str, &str)| Entry::Group(name.trim_ascii_end().to_ascii_lowercase());
        return heading.split_once(']').map_or(Entry::UnclosedGroup, group);
    }
    if line.is_empty() || line.starts_with(['#', ';']) {
        return Entry::Nothing;
    }
    let line = without_comment(line);
    match line.split_once('=') {
        Some((name, value)) => Entry::Option { name: name.trim_ascii(), value: Some(unquote(value.trim_ascii())) },
        None => Entry::Option { name: line.trim_ascii(), value: None },
    }
}

fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut is_escaped = false;
    for (at, c) in line.char_indices() {
        match c {
            '\'' | '"' if !is_escaped && quote.is_none() => quote = Some(c),
            '\'' | '"' if !is_escaped && quote == Some(c) => quote = None,
            '#' if quote.is_none() => return &line[..at],
            _ => {}
        }
        is_escaped = quote.is_some() && c == '\\' && !is_escaped;
    }
    line
}

fn unquote(value: &str) -> String {
    let inner = ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
    let mut chars = inner.unwrap_or(value).chars();
    let mut text = String::new();
    while let Some(c) = chars.next() {
        match (c == '\\').then(|| chars.next()).flatten() {
            None => text.push(c),
            Some('n') => text.push('\n'),
            Some('t') => text.push('\t'),
            Some('r') => text.push('\r'),
            Some('b') => text.push('\u{8}'),
            Some('s') => text.push(' '),
            Some(escaped @ ('"' | '\'' | '\\')) => text.push(escaped),
            Some(other) => text.extend([c, other]),
        }
    }
    text
}

/// The effect of a prefix on an option's value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Modifier {
    None,
    Disable,
    Enable,
    /// The value limits what sessions may choose, or the server chooses it.
    Limit,
}

/// The meaning of an option's name.
#[derive(Debug, PartialEq)]
pub(crate) struct Name {
    /// The name in the catalog if it is there, and otherwise the name without `loose`.
    pub(crate) key: String,
    pub(crate) kind: Option<Kind>,
    pub(crate) modifier: Modifier,
    /// Whether the server ignores the option if it does not know it.
    pub(crate) is_loose: bool,
}

impl Name {
    pub(crate) fn resolve(product: Product, release: Option<Release>, spelling: &str) -> Name {
        const PREFIXES: [(&str, Modifier); 7] = [
            ("", Modifier::None),
            ("skip_", Modifier::Disable),
            ("disable_", Modifier::Disable),
            ("enable_", Modifier::Enable),
            ("maximum_", Modifier::Limit),
            ("autoset_", Modifier::Limit),
            ("plugin_", Modifier::None),
        ];
        let is_mariadb = product == Product::MariaDb;
        let name = if is_mariadb { spelling.to_ascii_lowercase() } else { spelling.into() }.replace('-', "_");
        let (name, is_loose) = name.strip_prefix("loose_").map_or((&*name, false), |rest| (rest, true));
        let is_present = |key: &&str| release.is_none_or(|release| release.has(key));
        let mut rests = PREFIXES.iter().filter_map(|(prefix, modifier)| Some((name.strip_prefix(prefix)?, *modifier)));
        let exact = rests.clone().filter_map(|(rest, modifier)| Some((OPTIONS.get(rest)?.0, modifier)));
        // MariaDB accepts any beginning of a name that fits no other.
        let completed = rests.by_ref().filter(|_| is_mariadb).find_map(|(rest, modifier)| {
            let mut keys = OPTIONS.starting_with(rest).filter(is_present);
            Some((keys.next().filter(|_| keys.next().is_none())?, modifier))
        });
        let found = exact.min_by_key(|(key, _)| !is_present(key)).or(completed);
        let (key, modifier) = found.unwrap_or((name, Modifier::None));
        Name { key: key.into(), kind: OPTIONS.get(key).map(|(_, kind)| kind), modifier, is_loose }
    }
}

/// Any other value is false.
pub(crate) fn is_true(value: &str) -> bool {
    ["1", "on", "true"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

/// An integer with an optional suffix, of which only the first letter counts.
pub(crate) fn number(text: &str) -> Option<i128> {
    let text = text.trim_ascii_start();
    let sign = usize::from(text.starts_with(['+', '-']));
    let (digits, suffix) = text.split_at(sign + text[sign..].bytes().take_while(u8::is_ascii_digit).count());
    let power = suffix.chars().next().map_or(Some(0), |c| Some("kmgtpe".find(c.to_ascii_lowercase())? + 1))?;
    let number = if digits.is_empty() && power > 0 { 0 } else { digits.parse::<i128>().ok()? };
    number.checked_mul(1 << (10 * power)).filter(|number| number.abs() <= u64::MAX.into())
}
