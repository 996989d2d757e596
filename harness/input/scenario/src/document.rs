//! A YAML document with source locations, and the application of command-line overrides.
//!
//! Only the subset that scenarios need is accepted: one document of maps, lists and scalars, without anchors, aliases
//! or tags.

use std::sync::Arc;

use duress_core::migration::scenario::Scope;
use duress_core::plugin::PluginCatalog;
use duress_yaml::{Dialect, ErrorKind, Limits, MAX_DEPTH, Reader, Span};

use crate::error::{Problem, SourceLocation, excerpt};

/// The maximum size of a scenario file, in bytes.
pub(crate) const MAX_BYTES: usize = 1 << 20;
const LIMITS: Limits = Limits { values: 20_000, text_mib: 1 };

pub(crate) type Located = duress_yaml::Node<SourceLocation>;
pub(crate) type Value = duress_yaml::Value<SourceLocation>;
pub(crate) type Entry = duress_yaml::Entry<SourceLocation>;

/// Describes a value for error messages.
pub(crate) fn describe(node: &Located) -> String {
    match &node.value {
        _ if node.is_null() => "null".into(),
        Value::Scalar { text, plain: true } => format!("`{}`", excerpt(text)),
        Value::Scalar { text, plain: false } => format!("the string \"{}\"", excerpt(text)),
        Value::List(_) => "a list".into(),
        Value::Map(_) => "a map".into(),
    }
}

/// An implicit map that holds the override at this location.
fn empty_map(location: &SourceLocation) -> Located {
    let location = match location {
        SourceLocation::Option(option) => SourceLocation::Implicit(option.clone()),
        other => other.clone(),
    };
    Located::new(Value::Map(Vec::new()), location)
}

/// Parses a document. If `option` is given, all values are attributed to that command-line option instead of their
/// positions in the text.
pub(crate) fn parse(text: &str, option: Option<&Arc<str>>) -> Result<Located, Problem> {
    let whole = option.map_or(SourceLocation::Whole, |option| SourceLocation::Option(option.clone()));
    if text.len() > MAX_BYTES {
        let size = text.len();
        return Err(Problem::new(&whole, format!("the scenario has {size} bytes; at most {MAX_BYTES} are allowed")));
    }
    let locate = |span| if option.is_some() { whole.clone() } else { location(span) };
    let invalid = |error: duress_yaml::Error| problem(&error.kind, &locate(error.span));
    let mut reader = Reader::new(text, Dialect::Scenario, LIMITS);
    let root = reader.document(&locate).map_err(invalid)?;
    match reader.peek().map_err(invalid)? {
        Some(second) => Err(Problem::new(&locate(second), "a second document cannot be used in a scenario")),
        None => Ok(root.unwrap_or(Located::new(Value::NULL, whole))),
    }
}

/// The problem to report for a text that is not a valid scenario. A misplaced space is the likely cause of any other.
pub(crate) fn root_cause(found: Problem, text: &str) -> Problem {
    let is_in_file = matches!(found.location, SourceLocation::Text { .. }) && text.len() <= MAX_BYTES;
    let space = is_in_file.then(|| duress_yaml::misplaced_space(text, Dialect::Scenario)).flatten();
    space.map_or(found, |error| problem(&error.kind, &location(error.span)))
}

fn problem(kind: &ErrorKind, location: &SourceLocation) -> Problem {
    let (message, suggestion) = match kind {
        ErrorKind::Syntax(info) => explain(info),
        ErrorKind::Space(_) => (kind.to_string(), "delete the character and type a space"),
        ErrorKind::Anchor => ("anchors (`&name`) cannot be used in a scenario".into(), "remove the anchor"),
        ErrorKind::Tag => ("tags (`!name`) cannot be used in a scenario".into(), "remove the tag"),
        ErrorKind::TooDeep => {
            (format!("lists and maps are nested deeper than {MAX_DEPTH}"), "a scenario needs no more than six levels")
        }
        ErrorKind::TooLarge(_) => {
            return Problem::new(location, format!("the scenario has more than {} values", LIMITS.values));
        }
        ErrorKind::DuplicateKey(key, line) => {
            return Problem::new(location, ErrorKind::DuplicateKey(excerpt(key), *line).to_string());
        }
        _ => return Problem::new(location, kind.to_string()),
    };
    Problem::new(location, message).suggest(suggestion)
}

/// Turns a YAML parser error into a readable message and a suggestion.
fn explain(info: &str) -> (String, &'static str) {
    let has = |part: &str| info.contains(part);
    let (message, suggestion) = if has("simple key expect") {
        ("missing `:` after a key", "add the `:`, or check whether the file is truncated")
    } else if has("quoted scalar") && has("end of stream") {
        ("unterminated string", "add the closing quote, or check whether the file is truncated")
    } else if has("flow mapping") || has("flow sequence") {
        ("missing `,` or closing bracket", "check the brackets, and whether the file is truncated")
    } else if has("tabs disallowed") {
        ("tabs are not allowed here", "indent with spaces")
    } else if has("block mapping") || has("block collection") {
        ("inconsistent indentation", "align this line with the entries above")
    } else {
        (info, "check the brackets, quotation marks and indentation up to here")
    };
    (format!("invalid YAML: {message}"), suggestion)
}

fn location(Span { start, end }: Span) -> SourceLocation {
    let width = if start.line == end.line { end.column.saturating_sub(start.column) } else { 1 };
    SourceLocation::Text { line: start.line, column: start.column, width }
}

/// Sets the value at a dotted path, creating missing maps. A name in place of a map (`target: paxos`) becomes that
/// map's `kind`. Numeric segments index lists. A segment may be a key's old name.
pub(crate) fn set(root: &mut Located, path: &str, value: Located, plugins: &PluginCatalog<'_>) -> Result<(), Problem> {
    let location = value.location.clone();
    let bad = |message: String| Problem::new(&location, message);
    let mut at = root;
    let mut scope = Scope::Root;
    let mut walked = String::new();
    let segments: Vec<&str> = path.split('.').collect();
    if segments.len() > MAX_DEPTH || segments.iter().any(|segment| segment.is_empty()) {
        return Err(bad(format!("`{}` is not a valid key path", excerpt(path)))
            .suggest("use a dotted path such as target.nodes"));
    }
    for segment in segments {
        if at.as_text().is_some() && matches!(walked.as_str(), "target" | "workload") {
            at.value = Value::Map(vec![Entry::new("kind", at.clone())]);
        } else if at.is_null() {
            *at = empty_map(&location);
        }
        if at.is_map() {
            scope = scope.with_plugin(at.text_at("kind"), plugins);
        }
        let segment = scope.current(segment);
        at = match &mut at.value {
            Value::Map(entries) => {
                let index = entries.iter().position(|entry| entry.key == segment).unwrap_or_else(|| {
                    let value = empty_map(&location);
                    entries.push(Entry { key: segment.to_string(), location: location.clone(), value });
                    entries.len() - 1
                });
                &mut entries[index].value
            }
            Value::List(items) => {
                let count = items.len();
                let item = segment.parse().ok().and_then(|index: usize| items.get_mut(index));
                item.ok_or_else(|| {
                    bad(format!("`{}` has no item `{}`", walked, excerpt(segment))).suggest(
                        match count.checked_sub(1) {
                            None => "the list is empty".to_owned(),
                            Some(0) => "the only valid index is 0".to_owned(),
                            Some(last) => format!("valid indexes are 0 to {last}"),
                        },
                    )
                })?
            }
            Value::Scalar { .. } => {
                return Err(bad(format!("`{}` is not a map or a list, so `{}` cannot be set", walked, excerpt(path))));
            }
        };
        scope = scope.enter(segment);
        if !walked.is_empty() {
            walked.push('.');
        }
        walked.push_str(segment);
    }
    *at = value;
    Ok(())
}
