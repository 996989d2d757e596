//! A YAML tree that keeps line numbers, for etcd and Patroni.
//!
//! Both products use YAML 1.1 libraries: `yes` and `off` are booleans, `010` is octal, `<<` merges mappings, and the
//! last of two equal keys wins.

use std::collections::HashMap;
use std::rc::Rc;

use duress_yaml::{Event, EventError, Limits, ScalarStyle};

use crate::Impact::Rejected;
use crate::source::Source;
use crate::{Analysis, Error};

const LIMITS: Limits = Limits { values: 250_000, text_mib: 2 };

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) value: Value,
    /// The line on which the node starts, from 1.
    pub(crate) line: usize,
}

#[derive(Debug)]
pub(crate) enum Value {
    /// An unquoted scalar, whose type depends on its spelling.
    Plain(String),
    /// A scalar that is a string regardless of its spelling.
    Quoted(String),
    Sequence(Vec<Rc<Node>>),
    /// Entries in file order, with merges applied and with unique keys.
    Mapping(Vec<Entry>),
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) key: String,
    /// The line of the key.
    pub(crate) line: usize,
    pub(crate) node: Rc<Node>,
}

impl Node {
    /// The entries of a mapping; none for any other node.
    pub(crate) fn entries(&self) -> &[Entry] {
        if let Value::Mapping(entries) = &self.value { entries } else { &[] }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Entry> {
        self.entries().iter().find(|entry| entry.key == key)
    }

    pub(crate) fn is_mapping(&self) -> bool {
        matches!(self.value, Value::Mapping(_))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.plain(), Some("" | "~" | "null" | "Null" | "NULL"))
    }

    pub(crate) fn plain(&self) -> Option<&str> {
        if let Value::Plain(text) = &self.value { Some(text) } else { None }
    }

    pub(crate) fn scalar(&self) -> Option<&str> {
        if let Value::Plain(text) | Value::Quoted(text) = &self.value { Some(text) } else { None }
    }

    /// The text of a scalar, or a placeholder for a collection.
    pub(crate) fn text(&self) -> &str {
        self.scalar().unwrap_or(if self.is_mapping() { "{...}" } else { "[...]" })
    }

    pub(crate) fn boolean(&self) -> Option<bool> {
        match self.plain()? {
            "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
            "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
            _ => None,
        }
    }

    pub(crate) fn number(&self) -> Option<f64> {
        let text = self.plain().filter(|text| text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)))?;
        let float = || text.replace('_', "").parse().ok().filter(|number: &f64| number.is_finite());
        prefixed_integer(text).map(|integer| integer as f64).or_else(float)
    }
}

/// An integer whose prefix selects the base, as in YAML 1.1 and in Go's flags.
pub(crate) fn prefixed_integer(text: &str) -> Option<i128> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text).replace('_', "").to_ascii_lowercase();
    let (radix, digits) = match digits.split_at_checked(2) {
        Some(("0x", rest)) => (16, rest),
        Some(("0o", rest)) => (8, rest),
        Some(("0b", rest)) => (2, rest),
        _ => (if digits.starts_with('0') { 8 } else { 10 }, digits.as_str()),
    };
    let magnitude = i128::from(u64::from_str_radix(digits, radix).ok()?);
    Some(if text.starts_with('-') { -magnitude } else { magnitude })
}

pub(crate) struct Document {
    pub(crate) root: Rc<Node>,
    /// The line on which a second document starts.
    pub(crate) next_document: Option<usize>,
}

/// Why a text could not be parsed, and on which line.
pub(crate) enum ParseError {
    Syntax(usize, String),
    Limit(usize, String),
}

/// Parses a file whose top level must be a mapping. Returns `None` after reporting a file that the product rejects.
pub(crate) fn load(file: &Source, analysis: &mut Analysis) -> Result<Option<Document>, Error> {
    let (line, message) = match parse(&file.text) {
        Ok(document) if document.root.is_mapping() || document.root.is_null() => return Ok(Some(document)),
        Ok(document) => (document.root.line, "The top level of the file is not a YAML mapping".into()),
        Err(ParseError::Syntax(line, message)) => (line, format!("Invalid YAML: {message}")),
        Err(ParseError::Limit(line, message)) => return Err(Error::new(&file.at(line), message)),
    };
    let advice = "Write `key: value` lines, indented with spaces; render a template before validating it";
    analysis.report_at(Rejected, "", &file.at(line), message, advice);
    Ok(None)
}

/// A collection whose end has not been read yet.
struct Open {
    line: usize,
    anchor: usize,
    children: Vec<Rc<Node>>,
}

/// Parses the first document of `text`.
pub(crate) fn parse(text: &str) -> Result<Document, ParseError> {
    let mut stack: Vec<Open> = Vec::new();
    let mut anchors: HashMap<usize, Rc<Node>> = HashMap::new();
    let mut root = None;
    let mut next_document = None;
    for event in duress_yaml::events(text, LIMITS) {
        let (event, span) = event.map_err(|error| match error {
            EventError::Syntax(span, message) => ParseError::Syntax(span.start.line(), message),
            EventError::Limit(span, exceeded) => ParseError::Limit(span.start.line(), exceeded.to_string()),
        })?;
        let line = span.start.line();
        let (node, anchor) = match event {
            Event::DocumentStart(_) if root.is_some() => {
                next_document = Some(line);
                break;
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                stack.push(Open { line, anchor, children: Vec::new() });
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                let Some(open) = stack.pop() else { continue };
                let anchor = open.anchor;
                (Rc::new(close(open, event == Event::MappingEnd)?), anchor)
            }
            Event::Scalar(text, style, anchor, tag) => {
                let plain = tag.map_or(style == ScalarStyle::Plain, |tag| tag.suffix != "str");
                (Rc::new(scalar(text.into_owned(), plain, line)), anchor)
            }
            Event::Alias(anchor) => {
                let Some(node) = anchors.get(&anchor) else { continue };
                (node.clone(), 0)
            }
            _ => continue,
        };
        if anchor != 0 {
            anchors.insert(anchor, node.clone());
        }
        match stack.last_mut() {
            Some(parent) => parent.children.push(node),
            None => root = Some(node),
        }
    }
    Ok(Document { root: root.unwrap_or_else(|| Rc::new(scalar(String::new(), true, 1))), next_document })
}

fn scalar(text: String, plain: bool, line: usize) -> Node {
    Node { value: if plain { Value::Plain(text) } else { Value::Quoted(text) }, line }
}

fn close(Open { line, children, .. }: Open, mapping: bool) -> Result<Node, ParseError> {
    let value = if mapping { Value::Mapping(entries(&children)?) } else { Value::Sequence(children) };
    Ok(Node { value, line })
}

/// Builds a mapping's entries from alternating keys and values.
fn entries(children: &[Rc<Node>]) -> Result<Vec<Entry>, ParseError> {
    let (mut merged, mut own) = (Vec::new(), Vec::new());
    for [key, node] in children.as_chunks().0 {
        let syntax = |message: &str| ParseError::Syntax(key.line, message.into());
        if key.plain() == Some("<<") {
            let sources = if let Value::Sequence(items) = &node.value { items } else { std::slice::from_ref(node) };
            if !sources.iter().all(|source| source.is_mapping()) {
                return Err(syntax("`<<` can only merge mappings"));
            }
            // Earlier sources take precedence, so they come last.
            merged.extend(sources.iter().rev().flat_map(|source| source.entries()).cloned());
        } else {
            let name = key.scalar().ok_or_else(|| syntax("a key is a collection, as in an unrendered `{{ name }}`"))?;
            own.push(Entry { key: name.into(), line: key.line, node: node.clone() });
        }
    }
    let mut seen = std::collections::HashSet::new();
    let mut entries: Vec<_> = merged.into_iter().chain(own).rev().filter(|one| seen.insert(one.key.clone())).collect();
    entries.reverse();
    Ok(entries)
}
