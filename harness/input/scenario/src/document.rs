//! A YAML document with source locations, and the application of command-line overrides.
//!
//! Only the subset that scenarios need is accepted: one document of maps, lists and scalars, without anchors, aliases
//! or tags. Size, depth and the number of values are limited during parsing, so that no file can exhaust time or
//! memory.

use std::sync::Arc;

use duress_core::plugin::PluginCatalog;
use duress_yaml::{Event, EventError, Exceeded, Limits, MAX_DEPTH, ScalarStyle, Span};

use crate::error::{Problem, SourceLocation, excerpt};
use crate::spelling::Scope;

/// The maximum size of a scenario file, in bytes.
pub(crate) const MAX_BYTES: usize = 1 << 20;
const LIMITS: Limits = Limits { values: 20_000, text_mib: 1 };

/// A value with its source location.
#[derive(Clone, Debug)]
pub(crate) struct Located {
    pub(crate) location: SourceLocation,
    pub(crate) value: Value,
}

#[derive(Clone, Debug)]
pub(crate) enum Value {
    /// A number, string or similar, interpreted according to the expected type.
    Scalar {
        text: String,
        /// Without quotation marks.
        plain: bool,
    },
    List(Vec<Located>),
    Map(Vec<Entry>),
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) location: SourceLocation,
    pub(crate) value: Located,
}

impl Located {
    /// Whether the value is empty (`key:`) or `null`.
    pub(crate) fn is_null(&self) -> bool {
        matches!(&self.value, Value::Scalar { text, plain: true } if matches!(text.as_str(), "" | "~" | "null"))
    }

    /// Describes the value for error messages.
    pub(crate) fn describe(&self) -> String {
        match &self.value {
            _ if self.is_null() => "null".into(),
            Value::Scalar { text, plain: true } => format!("`{}`", excerpt(text)),
            Value::Scalar { text, plain: false } => format!("the string \"{}\"", excerpt(text)),
            Value::List(_) => "a list".into(),
            Value::Map(_) => "a map".into(),
        }
    }

    /// An implicit map that holds the override at this location.
    fn empty_map(location: SourceLocation) -> Located {
        let location =
            if let SourceLocation::Option(option) = location { SourceLocation::Implicit(option) } else { location };
        Located { location, value: Value::Map(Vec::new()) }
    }
}

/// A list or map that is being read.
struct OpenCollection {
    location: SourceLocation,
    kind: CollectionKind,
}

enum CollectionKind {
    List(Vec<Located>),
    Map { entries: Vec<Entry>, key: Option<(String, SourceLocation)> },
}

/// Parses a document. If `option` is given, all values are attributed to that command-line option instead of their
/// positions in the text.
pub(crate) fn parse(text: &str, option: Option<&Arc<str>>) -> Result<Located, Problem> {
    let location_of = |span: Span| match option {
        Some(option) => SourceLocation::Option(option.clone()),
        None => location(span),
    };
    if text.len() > MAX_BYTES {
        let size = text.len();
        let whole = option.map_or(SourceLocation::Whole, |option| SourceLocation::Option(option.clone()));
        return Err(Problem::new(&whole, format!("the scenario has {size} bytes; at most {MAX_BYTES} are allowed")));
    }
    let mut open: Vec<OpenCollection> = Vec::new();
    let mut root: Option<Located> = None;
    for event in duress_yaml::events(text, LIMITS) {
        let (event, span) = event.map_err(|error| match error {
            EventError::Syntax(span, info) => {
                let (message, suggestion) = explain(&info);
                Problem::new(&location_of(span), message).suggest(suggestion)
            }
            EventError::Limit(span, Exceeded::Size(_)) => {
                Problem::new(&location_of(span), format!("the scenario has more than {} values", LIMITS.values))
            }
            EventError::Limit(span, _) => {
                Problem::new(&location_of(span), format!("lists and maps are nested deeper than {MAX_DEPTH}"))
                    .suggest("a scenario needs no more than six levels")
            }
        })?;
        let location = location_of(span);
        let refuse = |feature: &str| Problem::new(&location, format!("{feature} cannot be used in a scenario"));
        let done = match event {
            Event::DocumentStart(_) if root.is_some() => return Err(refuse("a second document")),
            Event::Alias(_) => return Err(refuse("aliases (`*name`)").suggest("repeat the value instead")),
            Event::Scalar(_, _, anchor, _) | Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _)
                if anchor > 0 =>
            {
                return Err(refuse("anchors (`&name`)").suggest("remove the anchor"));
            }
            Event::Scalar(_, _, _, Some(_)) | Event::SequenceStart(_, Some(_)) | Event::MappingStart(_, Some(_)) => {
                return Err(refuse("tags (`!name`)").suggest("remove the tag"));
            }
            Event::Scalar(text, style, ..) => {
                let plain = style == ScalarStyle::Plain;
                Some(Located { location, value: Value::Scalar { text: text.into_owned(), plain } })
            }
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                let kind = match event {
                    Event::SequenceStart(..) => CollectionKind::List(Vec::new()),
                    _ => CollectionKind::Map { entries: Vec::new(), key: None },
                };
                open.push(OpenCollection { location, kind });
                None
            }
            Event::SequenceEnd | Event::MappingEnd => open.pop().map(|OpenCollection { location, kind }| {
                let value = match kind {
                    CollectionKind::List(items) => Value::List(items),
                    CollectionKind::Map { entries, .. } => Value::Map(entries),
                };
                Located { location, value }
            }),
            _ => None,
        };
        if let Some(value) = done {
            match open.last_mut() {
                None => root = Some(value),
                Some(parent) => add(parent, value)?,
            }
        }
    }
    let whole = option.map_or(SourceLocation::Whole, |option| SourceLocation::Option(option.clone()));
    Ok(root.unwrap_or(Located { location: whole, value: Value::Scalar { text: String::new(), plain: true } }))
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

/// Puts a value into the list or map that it belongs to.
fn add(parent: &mut OpenCollection, value: Located) -> Result<(), Problem> {
    match &mut parent.kind {
        CollectionKind::List(items) => items.push(value),
        CollectionKind::Map { entries, key } => match key.take() {
            Some((key, location)) => entries.push(Entry { key, location, value }),
            None => {
                let Value::Scalar { text, .. } = value.value else {
                    return Err(Problem::new(&value.location, "a key must be a name, not a list or a map"));
                };
                if let Some(earlier) = entries.iter().find(|entry| entry.key == text) {
                    let line = match earlier.location {
                        SourceLocation::Text { line, .. } => format!(", first defined on line {line}"),
                        _ => String::new(),
                    };
                    let message = format!("duplicate key `{}`{line}", excerpt(&text));
                    return Err(Problem::new(&value.location, message));
                }
                *key = Some((text, value.location));
            }
        },
    }
    Ok(())
}

fn location(span: Span) -> SourceLocation {
    let width = if span.start.line() == span.end.line() { span.len() } else { 1 };
    SourceLocation::Text { line: span.start.line(), column: span.start.col() + 1, width }
}

fn plugin_kind(entries: &[Entry]) -> Option<&str> {
    match &entries.iter().find(|entry| entry.key == "kind")?.value.value {
        Value::Scalar { text, .. } => Some(text),
        _ => None,
    }
}

/// Sets the value at a dotted path, creating missing maps. A name in place of a map (`target: paxos`) becomes that
/// map's `kind`. Numeric segments index lists. A segment also matches its key's other spelling.
pub(crate) fn set(root: &mut Located, path: &str, value: Located, plugins: &PluginCatalog<'_>) -> Result<(), Problem> {
    let location = value.location.clone();
    let bad = |message: String| Problem::new(&location, message);
    if root.is_null() {
        *root = Located::empty_map(location.clone());
    }
    let mut at = root;
    let mut scope = Scope::Root;
    let mut walked = String::new();
    let segments: Vec<&str> = path.split('.').collect();
    if segments.len() > MAX_DEPTH || segments.iter().any(|segment| segment.is_empty()) {
        return Err(bad(format!("`{}` is not a valid key path", excerpt(path)))
            .suggest("use a dotted path such as target.nodes"));
    }
    for segment in segments {
        if !at.is_null()
            && let Value::Scalar { .. } = at.value
            && matches!(walked.as_str(), "target" | "workload")
        {
            let kind = Entry { key: "kind".into(), location: at.location.clone(), value: at.clone() };
            at.value = Value::Map(vec![kind]);
        } else if at.is_null() {
            *at = Located::empty_map(location.clone());
        }
        at = match &mut at.value {
            Value::Map(entries) => {
                scope = scope.with_plugin(plugin_kind(entries), plugins);
                if entries.iter().all(|entry| entry.key != segment)
                    && let Some(entry) = entries.iter_mut().find(|entry| entry.key == scope.other_spelling(segment))
                {
                    // Adopt the override's spelling, so that errors name the key as it was typed.
                    (entry.key, entry.location) = (segment.to_owned(), location.clone());
                }
                let index = entries.iter().position(|entry| entry.key == segment).unwrap_or_else(|| {
                    let value = Located::empty_map(location.clone());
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
