//! A YAML tree in which every value knows its file and line.
//!
//! Aliases are expanded and merge keys (`<<`) applied while reading.

use std::cell::Cell;
use std::collections::HashSet;
use std::fmt;
use std::rc::Rc;

use duress_yaml::Limits;
use serde::de::{self, DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

const LIMITS: Limits = Limits { values: 50_000, text_mib: 2 };

/// An error message that starts with its location.
pub(crate) type Result<T> = std::result::Result<T, String>;

#[derive(Debug)]
struct Source {
    name: String,
    text: String,
}

/// A YAML value and its origin.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) value: Value,
    pub(crate) tag: Option<Tag>,
    source: Rc<Source>,
    /// The value's position in reading order. The parser reveals lines only in errors; see [`Node::location`].
    ordinal: usize,
}

/// Numbers and booleans are kept as text, because any of them may also come from a variable.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    Null,
    Text(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// The tags that control how files are merged.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Tag {
    Reset,
    Override,
}

/// Parses the documents of a file. `name` is used in messages.
pub(crate) fn parse(name: &str, text: &str) -> Result<Vec<Node>> {
    let text = text.trim_start_matches('\u{feff}');
    let source = Rc::new(Source { name: name.into(), text: text.into() });
    duress_yaml::check(text, LIMITS).and_then(|()| read(&source, None)).map_err(|error| match error.location() {
        Some(location) => format!("{name}:{}: invalid YAML: {}", location.line(), shorten(&error.to_string(), 300)),
        None => format!("{name}: invalid YAML: {error}"),
    })
}

fn read(source: &Rc<Source>, fail_at: Option<usize>) -> serde_yaml::Result<Vec<Node>> {
    let state = State { source, fail_at, values: Cell::new(0) };
    let documents = serde_yaml::Deserializer::from_str(&source.text);
    documents.map(|document| Reader { state: &state, ordinal: 0 }.deserialize(document)).collect()
}

/// Makes the user's text safe for a message: at most `limit` characters, none of them a control character.
pub(crate) fn shorten(text: &str, limit: usize) -> String {
    let mut short: String = text.chars().take(limit).map(|c| if c.is_control() { ' ' } else { c }).collect();
    short.extend(text.chars().nth(limit).map(|_| '…'));
    short
}

impl Node {
    /// A new value with the same origin.
    pub(crate) fn with(&self, value: Value) -> Node {
        Node { value, tag: None, source: self.source.clone(), ordinal: self.ordinal }
    }

    pub(crate) fn with_text(&self, text: impl Into<String>) -> Node {
        self.with(Value::Text(text.into()))
    }

    /// `file:line`. Parses the file again, failing on purpose at this value.
    pub(crate) fn location(&self) -> String {
        match read(&self.source, Some(self.ordinal)).err().and_then(|error| error.location()) {
            Some(location) => format!("{}:{}", self.source.name, location.line()),
            None => self.source.name.clone(),
        }
    }

    /// An error about this value, which is at the dotted `path`.
    pub(crate) fn error(&self, path: &str, message: impl fmt::Display) -> String {
        let path = if path.is_empty() { String::new() } else { shorten(path, 150) + ": " };
        format!("{}: {path}{}", self.location(), shorten(&message.to_string(), 400))
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(crate) fn as_text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// The items of a list; empty for any other value.
    pub(crate) fn items(&self) -> &[Node] {
        if let Value::List(items) = &self.value { items } else { &[] }
    }

    pub(crate) fn items_mut(&mut self) -> &mut [Node] {
        if let Value::List(items) = &mut self.value { items } else { &mut [] }
    }

    /// The entries of a map; empty for any other value.
    pub(crate) fn entries(&self) -> &[(String, Node)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    pub(crate) fn entries_mut(&mut self) -> &mut [(String, Node)] {
        if let Value::Map(entries) = &mut self.value { entries } else { &mut [] }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Node> {
        self.entries().iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(crate) fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.entries_mut().iter_mut().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    pub(crate) fn text_at(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_text()
    }

    pub(crate) fn remove(&mut self, key: &str) -> Option<Node> {
        let Value::Map(entries) = &mut self.value else { return None };
        let index = entries.iter().position(|(name, _)| name == key)?;
        Some(entries.remove(index).1)
    }

    /// Sets an entry of a map. Null becomes a map; other values are left for the model to reject.
    pub(crate) fn set(&mut self, key: &str, node: Node) {
        if let Some(known) = self.get_mut(key) {
            *known = node;
        } else if let Value::Map(entries) = &mut self.value {
            entries.push((key.into(), node));
        } else if self.is_null() {
            self.value = Value::Map(vec![(key.into(), node)]);
        }
    }

    /// The approximate size of the value in bytes, written out.
    pub(crate) fn size(&self) -> usize {
        let entries = self.entries().iter().map(|(key, node)| key.len() + node.size());
        8 + self.as_text().map_or(0, str::len) + entries.chain(self.items().iter().map(Node::size)).sum::<usize>()
    }

    /// The value for writing, with `$` escaped so that interpolation restores it.
    pub(crate) fn to_yaml(&self) -> serde_yaml::Value {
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
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    state: &'a State<'a>,
    ordinal: usize,
}

type Visited<E> = std::result::Result<Node, E>;

impl Reader<'_> {
    /// Returns a null with the origin of the value that starts here.
    fn begin<E: de::Error>(self) -> Visited<E> {
        match self.state.fail_at == Some(self.ordinal) {
            true => Err(E::custom("located")),
            false => {
                Ok(Node { value: Value::Null, tag: None, source: self.state.source.clone(), ordinal: self.ordinal })
            }
        }
    }

    fn scalar<E: de::Error>(self, value: impl ToString) -> Visited<E> {
        Ok(self.begin()?.with_text(value.to_string()))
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
        self.begin()
    }

    fn visit_none<E: de::Error>(self) -> Visited<E> {
        self.begin()
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        let (node, mut items) = (self.begin()?, Vec::new());
        while let Some(item) = access.next_element_seed(self)? {
            items.push(item);
        }
        Ok(node.with(Value::List(items)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        let (node, mut entries) = (self.begin()?, Vec::new());
        let (mut keys, mut merged) = (HashSet::new(), Vec::new());
        while let Some((key, value)) = access.next_entry_seed(self, self)? {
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
        Ok(Node { tag: Some(tag), ..content.newtype_variant_seed(self)? })
    }
}
