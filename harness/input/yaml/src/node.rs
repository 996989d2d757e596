//! The tree of a document.

/// A value and its origin. Each reader chooses the type `L` of locations, because values can also come from a command
/// line or another file.
#[derive(Clone, Debug)]
pub struct Node<L> {
    /// With aliases expanded and merge keys applied.
    pub value: Value<L>,
    /// An application's tag, such as `!reset`. YAML's own tags only affect whether a scalar is plain.
    pub tag: Option<String>,
    /// The start of the value. An alias has the location of its anchor.
    pub location: L,
}

/// The contents of a [`Node`].
#[derive(Clone, Debug)]
pub enum Value<L> {
    /// A string, number, boolean or null. The reader knows which of them it expects.
    Scalar {
        /// With escapes resolved.
        text: String,
        /// Whether the type depends on the spelling. Any other scalar is a string.
        plain: bool,
    },
    /// In file order.
    List(Vec<Node<L>>),
    /// In file order, with unique keys.
    Map(Vec<Entry<L>>),
}

/// An entry of a map.
#[derive(Clone, Debug)]
pub struct Entry<L> {
    /// As it is spelled, even if it looks like a number.
    pub key: String,
    /// The location of the key.
    pub location: L,
    /// Null if only the key is written.
    pub value: Node<L>,
}

impl<L> Value<L> {
    /// An empty plain scalar.
    pub const NULL: Value<L> = Value::Scalar { text: String::new(), plain: true };

    /// A scalar that is a string, whatever its spelling.
    pub fn string(text: impl Into<String>) -> Value<L> {
        Value::Scalar { text: text.into(), plain: false }
    }
}

impl<L: Clone> Entry<L> {
    /// An entry whose key has the location of its value.
    pub fn new(key: impl Into<String>, value: Node<L>) -> Entry<L> {
        Entry { key: key.into(), location: value.location.clone(), value }
    }
}

impl<L: Clone> Node<L> {
    /// A node without a tag.
    pub fn new(value: Value<L>, location: L) -> Node<L> {
        Node { value, tag: None, location }
    }

    /// Another value at the same location.
    pub fn with(&self, value: Value<L>) -> Node<L> {
        Node::new(value, self.location.clone())
    }

    /// A string at the same location.
    pub fn with_text(&self, text: impl Into<String>) -> Node<L> {
        self.with(Value::string(text))
    }

    /// The spelling of any scalar, including null.
    pub fn scalar(&self) -> Option<&str> {
        if let Value::Scalar { text, .. } = &self.value { Some(text) } else { None }
    }

    /// The spelling of a scalar that is not quoted.
    pub fn plain(&self) -> Option<&str> {
        if let Value::Scalar { text, plain: true } = &self.value { Some(text) } else { None }
    }

    /// The spelling of a scalar other than null.
    pub fn as_text(&self) -> Option<&str> {
        self.scalar().filter(|_| !self.is_null())
    }

    /// Whether the value is empty, or any spelling of null.
    pub fn is_null(&self) -> bool {
        matches!(self.plain(), Some("" | "~" | "null" | "Null" | "NULL"))
    }

    /// A boolean in the spelling of YAML 1.2, or in one of the words of YAML 1.1.
    pub fn boolean(&self) -> Option<bool> {
        match self.plain()? {
            "true" | "True" | "TRUE" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
            "false" | "False" | "FALSE" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
            _ => None,
        }
    }

    /// Whether the value is a map, even an empty one.
    pub fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    /// The items of a list; empty for any other value.
    pub fn items(&self) -> &[Node<L>] {
        if let Value::List(items) = &self.value { items } else { &[] }
    }

    /// See [`Node::items`].
    pub fn items_mut(&mut self) -> &mut [Node<L>] {
        if let Value::List(items) = &mut self.value { items } else { &mut [] }
    }

    /// The entries of a map; empty for any other value.
    pub fn entries(&self) -> &[Entry<L>] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    /// The keys and values of a map; empty for any other value.
    pub fn entries_mut(&mut self) -> impl Iterator<Item = (&String, &mut Node<L>)> {
        let entries: &mut [Entry<L>] = if let Value::Map(entries) = &mut self.value { entries } else { &mut [] };
        entries.iter_mut().map(|entry| (&entry.key, &mut entry.value))
    }

    /// The value of a key, if this is a map that has it.
    pub fn get(&self, key: &str) -> Option<&Node<L>> {
        self.entries().iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    /// See [`Node::get`].
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Node<L>> {
        self.entries_mut().find(|(name, _)| *name == key).map(|(_, node)| node)
    }

    /// The value of a key, if it is a scalar other than null.
    pub fn text_at(&self, key: &str) -> Option<&str> {
        self.get(key)?.as_text()
    }

    /// Removes an entry of a map, and keeps the order of the others.
    pub fn remove(&mut self, key: &str) -> Option<Node<L>> {
        let Value::Map(entries) = &mut self.value else { return None };
        let index = entries.iter().position(|entry| entry.key == key)?;
        Some(entries.remove(index).value)
    }

    /// Sets an entry of a map. Null becomes a map, and any other value is left unchanged.
    pub fn set(&mut self, key: &str, node: Node<L>) {
        if let Some(known) = self.get_mut(key) {
            *known = node;
        } else if let Value::Map(entries) = &mut self.value {
            entries.push(Entry::new(key, node));
        } else if self.is_null() {
            self.value = Value::Map(vec![Entry::new(key, node)]);
        }
    }
}
