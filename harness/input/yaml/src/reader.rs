//! Builds the tree of each document from its events.

use std::collections::{HashMap, HashSet};
use std::iter::Peekable;

use crate::error::{Error, ErrorKind};
use crate::event::{Dialect, Event, EventKind, Limits, Span};
use crate::meter::{self, Events};
use crate::node::{Entry, Node, Value};
use crate::spaces::misplaced_space;

/// The prefix of YAML's own tags, which is written `!!`.
const CORE_TAGS: &str = "tag:yaml.org,2002:";

/// Reads the documents of a text in order. The limits apply to all of them together.
pub struct Reader<'a> {
    text: &'a str,
    dialect: Dialect,
    events: Peekable<Events<'a>>,
}

impl<'a> Reader<'a> {
    /// A reader before the first document. A byte order mark is skipped.
    pub fn new(text: &'a str, dialect: Dialect, limits: Limits) -> Reader<'a> {
        Reader { text, dialect, events: meter::events(text, dialect, limits).peekable() }
    }

    /// The start of the next document, if the text has one.
    ///
    /// # Errors
    /// If the rest of the text does not start a document.
    pub fn peek(&mut self) -> Result<Option<Span>, Error> {
        self.events.peek().map(|event| event.as_ref().map(|event| event.span).map_err(Error::clone)).transpose()
    }

    /// The next document, if the text has one. `locate` gives each node its location.
    ///
    /// # Errors
    /// If the document is not YAML of the dialect, or exceeds a limit.
    pub fn document<L: Clone>(&mut self, locate: &dyn Fn(Span) -> L) -> Result<Option<Node<L>>, Error> {
        let read = self.collect().and_then(|document| match document.events.is_empty() {
            true => Ok(None),
            false => document.node(&mut 0, locate).map(Some),
        });
        read.map_err(|error| misplaced_space(self.text, self.dialect).unwrap_or(error))
    }

    fn collect(&mut self) -> Result<Document, Error> {
        let mut document = Document { dialect: self.dialect, events: Vec::new(), aliases: HashMap::new() };
        let mut anchors = HashMap::new();
        let is_strict = self.dialect == Dialect::Scenario;
        for event in &mut self.events {
            let event = event?;
            let index = document.events.len();
            match &event.kind {
                EventKind::DocumentStart => continue,
                EventKind::DocumentEnd => break,
                EventKind::Alias(name) => document.aliases.extend(anchors.get(name).map(|anchor| (index, *anchor))),
                _ if is_strict && event.anchor.is_some() => return Err(Error::new(event.span, ErrorKind::Anchor)),
                _ if is_strict && event.tag.is_some() => return Err(Error::new(event.span, ErrorKind::Tag)),
                _ => anchors.extend(event.anchor.clone().map(|name| (name, index))),
            }
            document.events.push(event);
        }
        Ok(document)
    }
}

/// The events of one complete value, which is within the limits.
struct Document {
    dialect: Dialect,
    events: Vec<Event>,
    /// The index of each alias, and of the event that its anchor is on.
    aliases: HashMap<usize, usize>,
}

impl Document {
    /// Builds the value that starts at the event `next`, and advances past it.
    fn node<L: Clone>(&self, next: &mut usize, locate: &dyn Fn(Span) -> L) -> Result<Node<L>, Error> {
        let index = *next;
        *next += 1;
        let Event { kind, span, tag, .. } = &self.events[index];
        let core_tag = tag.as_ref().and_then(|tag| tag.strip_prefix(CORE_TAGS));
        let value = match kind {
            EventKind::Alias(_) => {
                let mut anchor = self.aliases[&index];
                return self.node(&mut anchor, locate);
            }
            EventKind::Scalar { text, plain } => {
                let plain = core_tag.map_or(*plain, |tag| matches!(tag, "null" | "bool" | "int" | "float"));
                Value::Scalar { text: text.clone(), plain }
            }
            EventKind::ListStart => {
                let mut items = Vec::new();
                while !self.ends(next) {
                    items.push(self.node(next, locate)?);
                }
                Value::List(items)
            }
            _ => Value::Map(self.entries(next, locate)?),
        };
        Ok(Node { value, tag: tag.clone().filter(|_| core_tag.is_none()), location: locate(*span) })
    }

    /// Advances past the end of a list or map, if that is the next event.
    fn ends(&self, next: &mut usize) -> bool {
        let is_end = self.events[*next].kind == EventKind::CollectionEnd;
        *next += usize::from(is_end);
        is_end
    }

    fn entries<L: Clone>(&self, next: &mut usize, locate: &dyn Fn(Span) -> L) -> Result<Vec<Entry<L>>, Error> {
        let mut own = Vec::new();
        let mut merged = Vec::new();
        let mut lines = HashMap::new();
        while !self.ends(next) {
            let span = self.events[*next].span;
            let fail = |kind| Err(Error::new(span, kind));
            let Node { value: Value::Scalar { text: key, plain }, location, .. } = self.node(next, locate)? else {
                return fail(ErrorKind::CollectionKey);
            };
            let value = self.node(next, locate)?;
            if key == "<<" && plain && self.dialect != Dialect::Scenario {
                for source in if let Value::List(sources) = value.value { sources } else { vec![value] } {
                    let Value::Map(entries) = source.value else {
                        return fail(ErrorKind::Syntax("`<<` needs a map or a list of maps".into()));
                    };
                    merged.push(entries);
                }
                continue;
            }
            match lines.insert(key.clone(), span.start.line) {
                Some(line) if self.dialect != Dialect::Config => return fail(ErrorKind::DuplicateKey(key, line)),
                _ => own.push(Entry { key, location, value }),
            }
        }
        // Order the entries by precedence: a map's own come first, and then those of earlier sources.
        let mut groups: Vec<_> = std::iter::once(own).chain(merged).collect();
        let last_wins = self.dialect == Dialect::Config;
        if last_wins {
            groups.iter_mut().for_each(|entries| entries.reverse());
        }
        let mut seen = HashSet::new();
        let mut entries: Vec<_> = groups.into_iter().flatten().filter(|one| seen.insert(one.key.clone())).collect();
        if last_wins {
            entries.reverse();
        }
        Ok(entries)
    }
}
