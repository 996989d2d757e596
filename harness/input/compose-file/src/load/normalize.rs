//! Rewrites short syntax into long syntax and relative paths into absolute ones, and merges definitions.
//!
//! Values of an unexpected type are left as they are, for the model to reject with their location.

use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

use crate::yaml::{Entry, Node, RESET, Result, Value};

/// The directories that paths in a file start from.
#[derive(Clone, Copy)]
pub(super) struct Directories<'a> {
    pub(super) base: &'a Path,
    pub(super) home: Option<&'a str>,
}

impl Directories<'_> {
    /// An absolute path without `.` and `..`.
    pub(super) fn resolve(self, path: &str) -> PathBuf {
        let joined = match (Path::new(path).strip_prefix("~"), self.home) {
            (Ok(rest), Some(home)) => Path::new(home).join(rest),
            _ => self.base.join(path),
        };
        let mut clean = PathBuf::new();
        for component in joined.components() {
            if component == Component::ParentDir {
                clean.pop();
            } else {
                clean.push(component);
            }
        }
        clean
    }

    fn make_absolute(self, node: Option<&mut Node>) {
        if let Some(node) = node
            && let Some(path) = node.as_text()
        {
            node.value = Value::string(self.resolve(path).to_string_lossy());
        }
    }

    /// Like `make_absolute`, for a build context, which may also be a URL or an image.
    fn make_context_absolute(self, node: Option<&mut Node>) {
        let remote = |text: &str| text.contains("://") || text.starts_with("git@") || text.starts_with("service:");
        self.make_absolute(node.filter(|node| !node.as_text().is_some_and(remote)));
    }
}

/// Normalizes one Compose document.
pub(super) fn document(root: &mut Node, directories: Directories<'_>) -> Result<()> {
    for (section, resources) in root.entries_mut() {
        for (name, node) in resources.entries_mut() {
            match section.as_str() {
                "services" => service(node, &format!("services.{name}"), directories)?,
                "configs" | "secrets" => directories.make_absolute(node.get_mut("file")),
                "volumes" => {
                    let bind = |options: &&mut Node| options.text_at("o").is_some_and(|o| o.contains("bind"));
                    let options = node.get_mut("driver_opts").filter(bind);
                    directories.make_absolute(options.and_then(|options| options.get_mut("device")));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

fn service(service: &mut Node, path: &str, directories: Directories<'_>) -> Result<()> {
    for (key, node) in service.entries_mut() {
        match key.as_str() {
            "environment" | "sysctls" | "depends_on" | "networks" => list_to_map(node),
            "post_start" => {
                node.items_mut().iter_mut().filter_map(|hook| hook.get_mut("environment")).for_each(list_to_map)
            }
            "dns" | "dns_search" | "tmpfs" => text_to_list(node),
            "image" => {
                if let Some(name) = node.as_text() {
                    node.value =
                        Value::string(duress_deploy_api::image_name::with_path(name, |path| directories.resolve(path)));
                }
            }
            "extra_hosts" => extra_hosts(node),
            "extends" => {
                text_to_map(node, "service");
                directories.make_absolute(node.get_mut("file"));
            }
            "build" => build(node, directories),
            "env_file" => {
                text_to_list(node);
                for file in node.items_mut() {
                    text_to_map(file, "path");
                    directories.make_absolute(file.get_mut("path"));
                }
            }
            "configs" | "secrets" => node.items_mut().iter_mut().for_each(|item| text_to_map(item, "source")),
            "volumes" => {
                for item in node.items_mut() {
                    if let Some(text) = item.as_text() {
                        let long = volume(item, text);
                        item.value =
                            long.map_err(|message| item.location.error(&format!("{path}.volumes"), message))?;
                    }
                    if item.text_at("type") == Some("bind") {
                        directories.make_absolute(item.get_mut("source"));
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn build(node: &mut Node, directories: Directories<'_>) {
    text_to_map(node, "context");
    directories.make_context_absolute(node.get_mut("context"));
    for (key, value) in node.entries_mut() {
        match key.as_str() {
            "args" | "labels" | "ssh" => list_to_map(value),
            "extra_hosts" => extra_hosts(value),
            "additional_contexts" => {
                list_to_map(value);
                value.entries_mut().for_each(|(_, path)| directories.make_context_absolute(Some(path)));
            }
            _ => {}
        }
    }
}

/// Turns `[NAME=value, NAME]` into a map. The last value of a name wins.
fn list_to_map(node: &mut Node) {
    let Value::List(items) = &node.value else { return };
    let mut entries = Vec::new();
    for item in items {
        let Some(text) = item.as_text() else { return };
        entries.push(match text.split_once('=') {
            Some((name, value)) => Entry::new(name, item.with_text(value)),
            None => Entry::new(text, item.with(Value::NULL)),
        });
    }
    let last: HashMap<String, usize> = entries.iter().enumerate().map(|(at, entry)| (entry.key.clone(), at)).collect();
    let unique = entries.into_iter().enumerate().filter(|(at, entry)| last[&entry.key] == *at);
    node.value = Value::Map(unique.map(|(_, entry)| entry).collect());
}

/// Turns `[host=address, host:address]` into a map from hosts to lists of addresses.
fn extra_hosts(node: &mut Node) {
    let Value::List(items) = &node.value else {
        return node.entries_mut().for_each(|(_, addresses)| text_to_list(addresses));
    };
    let mut hosts = std::collections::BTreeMap::<String, Node>::new();
    for item in items {
        let pair = item.as_text().and_then(|text| text.split_once('=').or_else(|| text.split_once(':')));
        let Some((host, address)) = pair else { return };
        let addresses = hosts.entry(host.into()).or_insert_with(|| item.with(Value::List(Vec::new())));
        if let Value::List(addresses) = &mut addresses.value {
            addresses.push(item.with_text(address));
        }
    }
    node.value = Value::Map(hosts.into_iter().map(|(host, addresses)| Entry::new(host, addresses)).collect());
}

pub(super) fn text_to_list(node: &mut Node) {
    if let Some(text) = node.as_text() {
        node.value = Value::List(vec![node.with_text(text)]);
    }
}

pub(super) fn text_to_map(node: &mut Node, key: &str) {
    if let Some(text) = node.as_text() {
        node.value = Value::Map(vec![Entry::new(key, node.with_text(text))]);
    }
}

/// The long form of `[SOURCE:]TARGET[:OPTIONS]`.
fn volume(node: &Node, text: &str) -> Result<Value> {
    let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
        [target] => (None, target, ""),
        [source, target] if !source.is_empty() => (Some(source), target, ""),
        [source, target, options] if !source.is_empty() => (Some(source), target, options),
        _ => return Err(format!("`{text}` is not of the form SOURCE:TARGET[:OPTIONS]")),
    };
    let bind = source.is_some_and(|source| source.starts_with(['.', '/', '~']));
    let flag = |name: &str| node.with(Value::Map(vec![Entry::new(name, node.with_text("true"))]));
    let mut long = node.with(Value::NULL);
    long.set("type", node.with_text(if bind { "bind" } else { "volume" }));
    if let Some(source) = source {
        long.set("source", node.with_text(source));
    }
    long.set("target", node.with_text(target));
    if bind {
        long.set("bind", flag("create_host_path"));
    }
    for option in options.split(',') {
        match option {
            "ro" => long.set("read_only", node.with_text("true")),
            "nocopy" => long.set("volume", flag("nocopy")),
            // SELinux labels, propagation and caching concern the host directory, which is copied rather than mounted.
            "" | "rw" | "z" | "Z" | "cached" | "delegated" | "consistent" => {}
            "shared" | "rshared" | "slave" | "rslave" | "private" | "rprivate" => {}
            _ => return Err(format!("unknown volume option `{option}`")),
        }
    }
    Ok(long.value)
}

/// Merges `over` into `base`, by the rules for override files and `extends`. `key` is the key that both are under.
pub(super) fn merge(base: &mut Node, over: Node, key: &str) {
    let replaces = over.tag.is_some() || matches!(key, "command" | "entrypoint" | "test");
    match (&mut base.value, &over.value) {
        _ if base.tag.as_deref() == Some(RESET) => *base = over,
        (Value::Map(entries), Value::Map(more)) if over.tag.is_none() => {
            let known: HashMap<String, usize> =
                entries.iter().enumerate().map(|(at, entry)| (entry.key.clone(), at)).collect();
            for Entry { key: name, value: node, .. } in more {
                match known.get(name) {
                    // A variable without a value is taken from the environment, even if the base has one.
                    Some(at) if matches!(key, "environment" | "args") => entries[*at].value = node.clone(),
                    Some(at) => merge(&mut entries[*at].value, node.clone(), name),
                    None => entries.push(Entry::new(name, node.clone())),
                }
            }
        }
        (Value::List(items), Value::List(more)) if !replaces => {
            let known: HashMap<String, usize> =
                items.iter().enumerate().filter_map(|(at, item)| Some((identity(item, key)?.into(), at))).collect();
            for item in more {
                match identity(item, key).and_then(|identity| known.get(identity)) {
                    Some(at) => items[*at] = item.clone(),
                    None => items.push(item.clone()),
                }
            }
        }
        _ if over.is_null() && !replaces => {}
        _ => *base = over,
    }
}

/// The part of a list item that must be unique in a merged list.
fn identity<'a>(item: &'a Node, key: &str) -> Option<&'a str> {
    match key {
        "volumes" | "configs" | "secrets" => item.text_at("target").or_else(|| item.text_at("source")),
        _ => item.as_text(),
    }
}

/// Removes the values tagged `!reset`. To be called when all merging is done.
pub(super) fn drop_resets(node: &mut Node) {
    match &mut node.value {
        Value::List(items) => items.retain(|item| item.tag.as_deref() != Some(RESET)),
        Value::Map(entries) => entries.retain(|entry| entry.value.tag.as_deref() != Some(RESET)),
        _ => {}
    }
    node.tag = None;
    node.items_mut().iter_mut().for_each(drop_resets);
    node.entries_mut().for_each(|(_, value)| drop_resets(value));
}
