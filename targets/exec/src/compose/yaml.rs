//! A bounded YAML tree in which every value knows its file and line.
//!
//! Aliases are expanded and merge keys (`<<`) applied while reading. Depth, value count and text size are limited after
//! expansion, so neither deep nesting nor an alias bomb can hang the reader.

use std::cell::Cell;
use std::collections::HashSet;
use std::fmt;
use std::rc::Rc;

use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

/// Limits on one file, with its aliases expanded.
const MAX_DEPTH: usize = 64;
const MAX_VALUES: usize = 50_000;
const MAX_TEXT_BYTES: usize = 2 << 20;
/// A text with more `[` and `{` than this has its nesting checked before it is parsed.
const MAX_UNCHECKED_BRACKETS: usize = 1_000;

/// An error message that starts with its location.
pub(super) type Result<T> = std::result::Result<T, String>;

#[derive(Debug)]
struct Source {
    name: String,
    text: String,
}

/// A YAML value and its origin.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) value: Value,
    pub(super) tag: Option<Tag>,
    source: Rc<Source>,
    /// The value's position in reading order. The parser reveals lines only in errors; see [`Node::location`].
    ordinal: usize,
}

/// Numbers and booleans are kept as text, because any of them may also come from a variable.
#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// The tags that control how files are merged.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Tag {
    Reset,
    Override,
}

/// Parses the documents of a file. `name` is used in messages.
pub(super) fn parse(name: &str, text: &str) -> Result<Vec<Node>> {
    let text = text.trim_start_matches('\u{feff}');
    // libyaml takes time quadratic in the depth of brackets; this parser gives up at 256 levels.
    if text.matches(['[', '{']).nth(MAX_UNCHECKED_BRACKETS).is_some()
        && let Some(error) = saphyr_parser::Parser::new_from_str(text).find_map(std::result::Result::err)
    {
        let reason = if error.info().contains("recursion") { &too_deep() } else { error.info() };
        return Err(format!("{name}:{}: invalid YAML: {reason}", error.marker().line()));
    }
    let source = Rc::new(Source { name: name.into(), text: text.into() });
    read(&source, None).map_err(|error| match error.location() {
        Some(location) => format!("{name}:{}: invalid YAML: {}", location.line(), shorten(&error.to_string(), 300)),
        None => format!("{name}: invalid YAML: {error}"),
    })
}

fn read(source: &Rc<Source>, fail_at: Option<usize>) -> serde_yaml::Result<Vec<Node>> {
    let state = State { source, fail_at, values: Cell::new(0), bytes: Cell::new(0) };
    let documents = serde_yaml::Deserializer::from_str(&source.text);
    documents.map(|document| Reader { state: &state, depth: 0, ordinal: 0 }.deserialize(document)).collect()
}

fn too_deep() -> String {
    format!("lists and maps are nested more than {MAX_DEPTH} levels deep")
}

/// Makes the user's text safe for a message: at most `limit` characters, none of them a control character.
pub(super) fn shorten(text: &str, limit: usize) -> String {
    let mut short: String = text.chars().take(limit).map(|c| if c.is_control() { ' ' } else { c }).collect();
    short.extend(text.chars().nth(limit).map(|_| '…'));
    short
}

impl Node {
    /// A new value with the same origin.
    pub(super) fn with(&self, value: Value) -> Node {
        Node { value, tag: None, source: self.source.clone(), ordinal: self.ordinal }
    }

    pub(super) fn with_text(&self, text: impl Into<String>) -> Node {
        self.with(Value::Text(text.into()))
    }

    /// `file:line`. Parses the file again, failing on purpose at this value.
    pub(super) fn location(&self) -> String {
        match read(&self.source, Some(self.ordinal)).err().and_then(|error| error.location()) {
            Some(location) => format!("{}:{}", self.source.name, location.line()),
            None => self.source.name.clone(),
        }
    }

    /// An error about this value, which is at the dotted `path`.
    pub(super) fn error(&self, path: &str, message: impl fmt::Display) -> String {
        let path = if path.is_empty() { String::new() } else { shorten(path, 150) + ": " };
        format!("{}: {path}{}", self.location(), shorten(&message.to_string(), 400))
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// The items of a list; empty for any other value.
    pub(super) fn items(&self) -> &[Node] {
        if let Value::List(items) = &self.value { items } else { &[] }
    }

    pub(super) fn items_mut(&mut self) -> &mut [Node] {
        if let Value::List(items) = &mut self.value { items } else { &mut [] }
    }

    /// The entries of a map; empty for any other value.
    pub(super) fn entries(&self) -> &[(String, Node)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    pub(super) fn entries_mut(&mut self) -> &mut [(String, Node)] {
        if let Value::Map(entries) = &mut self.value { entries } else { &mut [] }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(super) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.entries_mut().iter_mut().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(super) fn text_at(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_text()
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<Node> {
        let Value::Map(entries) = &mut self.value else { return None };
        let index = entries.iter().position(|(name, _)| name == key)?;
        Some(entries.remove(index).1)
    }

    /// Sets an entry of a map. Null becomes a map; other values are left for the model to reject.
    pub(super) fn set(&mut self, key: &str, node: Node) {
        if let Some(known) = self.get_mut(key) {
            *known = node;
        } else if let Value::Map(entries) = &mut self.value {
            entries.push((key.into(), node));
        } else if self.is_null() {
            self.value = Value::Map(vec![(key.into(), node)]);
        }
    }

    /// The approximate size of the value in bytes, written out.
    pub(super) fn size(&self) -> usize {
        let entries = self.entries().iter().map(|(key, node)| key.len() + node.size());
        8 + self.as_text().map_or(0, str::len) + entries.chain(self.items().iter().map(Node::size)).sum::<usize>()
    }

    /// The value for writing, with `$` escaped so that interpolation restores it.
    pub(super) fn to_yaml(&self) -> serde_yaml::Value {
        match &self.value {
            Value::Null => serde_yaml::Value::Null,
            Value::Text(text) => text.replace('$', "$$").into(),
            Value::List(items) => items.iter().map(Node::to_yaml).collect(),
            Value::Map(entries) => {
                serde_yaml::Value::Mapping(entries.iter().map(|(key, node)| ((**key).into(), node.to_yaml())).collect())
            }
        }
    }
}

struct State<'a> {
    source: &'a Rc<Source>,
    fail_at: Option<usize>,
    values: Cell<usize>,
    bytes: Cell<usize>,
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    state: &'a State<'a>,
    depth: usize,
    ordinal: usize,
}

type Visited<E> = std::result::Result<Node, E>;

impl Reader<'_> {
    /// Checks the limits at the start of a value, and returns a null with its origin.
    fn begin<E: de::Error>(self, bytes: usize) -> Visited<E> {
        let total = self.state.bytes.get() + bytes;
        self.state.bytes.set(total);
        if self.state.fail_at == Some(self.ordinal) {
            Err(E::custom("located"))
        } else if self.depth > MAX_DEPTH {
            Err(E::custom(too_deep()))
        } else if self.ordinal > MAX_VALUES || total > MAX_TEXT_BYTES {
            let limit = format!("{MAX_VALUES} values or {} MiB", MAX_TEXT_BYTES >> 20);
            Err(E::custom(format!("the file has more than {limit} with its aliases expanded")))
        } else {
            Ok(Node { value: Value::Null, tag: None, source: self.state.source.clone(), ordinal: self.ordinal })
        }
    }

    fn scalar<E: de::Error>(self, value: impl ToString) -> Visited<E> {
        let text = value.to_string();
        Ok(self.begin(text.len())?.with_text(text))
    }

    fn child(self) -> Self {
        Reader { depth: self.depth + 1, ..self }
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Node;

    fn deserialize<D: de::Deserializer<'de>>(self, deserializer: D) -> Visited<D::Error> {
        let ordinal = self.state.values.replace(self.state.values.get() + 1);
        deserializer.deserialize_any(Reader { ordinal, ..self })
    }
}

macro_rules! visit_scalars {
    ($($method:ident: $type:ty),*) => {$(
        fn $method<E: de::Error>(self, value: $type) -> Visited<E> {
            self.scalar(value)
        }
    )*};
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a YAML value")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_i128: i128, visit_u128: u128);
    visit_scalars!(visit_f64: f64, visit_str: &str);

    fn visit_unit<E: de::Error>(self) -> Visited<E> {
        self.begin(0)
    }

    fn visit_none<E: de::Error>(self) -> Visited<E> {
        self.begin(0)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        let (node, mut items) = (self.begin(0)?, Vec::new());
        while let Some(item) = access.next_element_seed(self.child())? {
            items.push(item);
        }
        Ok(node.with(Value::List(items)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        let (node, mut entries) = (self.begin(0)?, Vec::new());
        let (mut keys, mut merged) = (HashSet::new(), Vec::new());
        while let Some((key, value)) = access.next_entry_seed(self.child(), self.child())? {
            let Value::Text(name) = key.value else { return Err(de::Error::custom("a key must be a string")) };
            if name == "<<" {
                merged.extend(if let Value::List(maps) = value.value { maps } else { vec![value] });
            } else if keys.insert(name.clone()) {
                // The key's line is the better location: a block value starts on a later one.
                entries.push((name, Node { ordinal: key.ordinal, ..value }));
            } else {
                return Err(de::Error::custom(format!("duplicate key `{name}` in the map")));
            }
        }
        for map in merged {
            let Value::Map(more) = map.value else {
                return Err(de::Error::custom("`<<` needs a map or a list of maps"));
            };
            entries.extend(more.into_iter().filter(|(name, _)| keys.insert(name.clone())));
        }
        Ok(node.with(Value::Map(entries)))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Visited<A::Error> {
        let (name, content) = access.variant::<String>()?;
        let tag = match name.as_str() {
            "reset" => Tag::Reset,
            "override" => Tag::Override,
            _ => return Err(de::Error::custom(format!("unknown tag `!{name}`"))),
        };
        Ok(Node { tag: Some(tag), ..content.newtype_variant_seed(self.child())? })
    }
}
