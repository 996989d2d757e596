//! The Kubernetes objects in a stream of YAML documents, and the files that ConfigMaps and Secrets hold.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::input::files::{File, Files};
use crate::source::quote;
use crate::yaml::{self, Entry, Node};
use crate::{Error, Location};

/// A ConfigMap or a Secret.
pub(super) struct Store {
    pub(super) is_secret: bool,
    pub(super) name: String,
    pub(super) namespace: Option<String>,
    pub(super) files: Files,
}

pub(in crate::input) fn is_manifest(text: &str) -> bool {
    let has = |key: &str| text.split(['\n', '\r']).any(|line| line.starts_with(key));
    let is_json = text.trim_start().starts_with('{') && text.contains("\"apiVersion\"") && text.contains("\"kind\"");
    is_json || (has("apiVersion:") && has("kind:"))
}

/// Every object, with lists replaced by their items.
pub(super) fn parse(file: &Location, text: &str) -> Result<Vec<Node>, Error> {
    let mut pending = yaml::parse_all(text).map_err(|error| {
        let advice = if text.contains("{{") { "; render a chart with `helm template` first" } else { "" };
        Error::new(
            &file.on(error.span.start.line),
            format!("the Kubernetes manifest is not valid YAML: {}{advice}", error.kind),
        )
    })?;
    pending.reverse();
    let mut objects = Vec::new();
    while let Some(mut node) = pending.pop() {
        match node.remove("items") {
            Some(items) => pending.extend(items.items().iter().rev().cloned()),
            None => objects.push(node),
        }
    }
    Ok(objects)
}

/// The node at a path of keys.
pub(super) fn at<'a>(node: &'a Node, path: &[&str]) -> Option<&'a Node> {
    path.iter().try_fold(node, |node, key| node.get(key))
}

/// The items of the list under `key`.
pub(super) fn items<'a>(node: &'a Node, key: &str) -> &'a [Node] {
    node.get(key).map_or(&[], Node::items)
}

pub(super) fn metadata<'a>(object: &'a Node, key: &str) -> Option<&'a str> {
    object.get("metadata")?.text_at(key)
}

/// The ConfigMaps and Secrets among `objects`. `input` is the text that they were parsed from.
pub(super) fn stores(file: &Location, objects: &[Node], input: &str) -> Result<Vec<Store>, Error> {
    let input: Vec<&str> = input.lines().collect();
    let mut stores = Vec::new();
    for object in objects {
        let (is_secret, encoded, plain) = match object.text_at("kind") {
            Some("ConfigMap") => (false, "binaryData", "data"),
            Some("Secret") => (true, "data", "stringData"),
            _ => continue,
        };
        // As in Kubernetes, `stringData` replaces `data`.
        let mut files = Files::new();
        for section in [encoded, plain] {
            for Entry { key, location, value } in object.get(section).map_or(&[][..], Node::entries) {
                let mut text = value.as_text().unwrap_or_default().to_owned();
                if section == encoded {
                    let bytes = STANDARD.decode(text.replace(['\n', '\r'], ""));
                    let bytes = bytes.map_err(|_| {
                        Error::new(&file.on(*location), format!("the value of {} is not base64", quote(key)))
                    })?;
                    text = String::from_utf8_lossy(&bytes).into_owned();
                }
                files.insert(key.clone(), File::embedded(&file.on(*location), &text, &input));
            }
        }
        let name = metadata(object, "name").unwrap_or_default().into();
        let namespace = metadata(object, "namespace").map(String::from);
        stores.push(Store { is_secret, name, namespace, files });
    }
    Ok(stores)
}
