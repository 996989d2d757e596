//! Reads and writes the YAML of Compose files. Every value knows its file and line.

use std::fmt;
use std::rc::Rc;

use duress_yaml::{Dialect, Limits, Reader, Span};

const LIMITS: Limits = Limits { values: 50_000, text_mib: 2 };

/// The tag that removes a value of an earlier file.
pub const RESET: &str = "!reset";
/// The tag that replaces a value of an earlier file instead of merging with it.
const OVERRIDE: &str = "!override";

/// An error message that starts with its location.
pub type Result<T> = std::result::Result<T, String>;

/// Numbers and booleans are kept as text, because any of them may also come from a variable.
pub type Node = duress_yaml::Node<Origin>;
pub type Value = duress_yaml::Value<Origin>;
pub type Entry = duress_yaml::Entry<Origin>;

/// The file and line of a value, displayed as `file:line`.
#[derive(Clone, Debug)]
pub struct Origin {
    file: Rc<File>,
    line: usize,
    /// The variables that were substituted into the value.
    pub(crate) variables: Rc<[Rc<Variable>]>,
}

/// A variable, as it was substituted into a value.
#[derive(Debug)]
pub struct Variable {
    pub name: String,
    pub value: String,
    /// Its file and line. `None` if it comes from the process's environment or from a default.
    pub definition: Option<(Rc<str>, usize)>,
}

#[derive(Debug)]
struct File {
    name: String,
    /// The likely cause of any error in the file.
    misplaced_space: Option<duress_yaml::Error>,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.name, self.line)
    }
}

impl Origin {
    /// The variables in the value, including those in the values of other variables.
    pub fn variables(&self) -> &[Rc<Variable>] {
        &self.variables
    }

    pub fn file(&self) -> &str {
        &self.file.name
    }

    pub fn line(&self) -> usize {
        self.line
    }

    /// An error about the value that is here, at the dotted `path`.
    pub fn error(&self, path: &str, message: impl fmt::Display) -> String {
        let path = if path.is_empty() { String::new() } else { shorten(path, 150) + ": " };
        let cause = self.file.misplaced_space.as_ref().map(|space| format!("; {space}")).unwrap_or_default();
        format!("{self}: {path}{}{cause}", shorten(&message.to_string(), 400))
    }
}

/// Parses the documents of a file. `name` is used in messages.
pub fn parse(name: &str, text: &str) -> Result<Vec<Node>> {
    let misplaced_space = duress_yaml::misplaced_space(text, Dialect::Compose);
    let file = Rc::new(File { name: name.into(), misplaced_space });
    let locate = |span: Span| Origin { file: file.clone(), line: span.start.line, variables: Rc::default() };
    let invalid = |error: duress_yaml::Error| {
        format!("{}: invalid YAML: {}", locate(error.span), shorten(&error.to_string(), 300))
    };
    let mut reader = Reader::new(text, Dialect::Compose, LIMITS);
    let mut documents = Vec::new();
    while let Some(mut document) = reader.document(&locate).map_err(invalid)? {
        prepare(&mut document)?;
        documents.push(document);
    }
    Ok(documents)
}

/// Checks the tags, spells numbers and booleans as Compose does, and locates each value of a map at its key.
fn prepare(node: &mut Node) -> Result<()> {
    if let Some(tag) = node.tag.as_deref().filter(|tag| ![RESET, OVERRIDE].contains(tag)) {
        return Err(node.location.error("", format!("invalid YAML: unknown tag `{tag}`")));
    }
    match &mut node.value {
        Value::Scalar { text, plain: true } => match text.parse::<serde_yaml::Number>() {
            Ok(number) => {
                *text = number.as_f64().filter(|_| number.is_f64()).map_or(number.to_string(), |n| n.to_string())
            }
            Err(_) if matches!(text.as_str(), "True" | "TRUE" | "False" | "FALSE") => text.make_ascii_lowercase(),
            Err(_) => {}
        },
        Value::Scalar { .. } => {}
        Value::List(items) => items.iter_mut().try_for_each(prepare)?,
        Value::Map(entries) => {
            for entry in entries {
                // A block value starts on a later line.
                entry.value.location = entry.location.clone();
                prepare(&mut entry.value)?;
            }
        }
    }
    Ok(())
}

/// Makes the user's text safe for a message: at most `limit` characters, none of them a control character.
pub fn shorten(text: &str, limit: usize) -> String {
    duress_core::text::shorten(text, limit).replace(char::is_control, " ")
}

/// The approximate size of a value in bytes, written out.
pub fn size(node: &Node) -> usize {
    let entries = node.entries().iter().map(|entry| entry.key.len() + size(&entry.value));
    8 + node.as_text().map_or(0, str::len) + entries.chain(node.items().iter().map(size)).sum::<usize>()
}

/// A value for writing, with `$` escaped so that interpolation restores it.
pub fn escaped(node: &Node) -> serde_yaml::Value {
    match &node.value {
        Value::Scalar { .. } => node.as_text().map_or(serde_yaml::Value::Null, |text| text.replace('$', "$$").into()),
        Value::List(items) => items.iter().map(escaped).collect(),
        Value::Map(entries) => {
            let entries = entries.iter().map(|entry| (entry.key.as_str().into(), escaped(&entry.value)));
            serde_yaml::Value::Mapping(entries.collect())
        }
    }
}
