//! Settings of `target.client` that the configured kind of client does not use.

use duress_core::plugin::{OptionError, Opts};

use crate::operations;
use crate::settings::SettingResult;

const KINDS: [&str; 9] = ["command", "http", "redis", "postgres", "mysql", "mongodb", "zookeeper", "amqp", "nats"];

/// Options, with the kinds of client that use them.
type Users = &'static [(&'static str, &'static [&'static str])];

/// Options that change what is tested, so that ignoring them would mislead.
const ESSENTIAL: Users = &[("tls", &["http", "redis", "postgres", "mysql", "mongodb"]), ("sentinel", &["redis"])];
/// Options that cannot affect a verdict where they are not used.
const HARMLESS: Users = &[("environment", &["command"]), ("login", &["redis", "postgres", "mysql", "amqp", "nats"])];

fn is_given(client: &Opts, name: &str) -> bool {
    match name {
        "command" => !client.words(name).is_empty(),
        "http" | "mongodb" => !client.groups(name).is_empty(),
        "login" => client.maybe_text(name).is_some_and(|login| !login.is_empty()),
        "tls" | "sentinel" => client.group(name).is_some(),
        _ => !client.pairs(name).is_empty(),
    }
}

/// The kinds of client that are configured.
pub(crate) fn kinds(client: &Opts) -> impl Iterator<Item = &'static str> {
    KINDS.into_iter().filter(|kind| is_given(client, kind))
}

/// The names of the templates of one kind of client.
pub(crate) fn template_names<'a>(client: &'a Opts, kind: &str) -> Vec<&'a str> {
    match kind {
        "command" => Vec::new(),
        "http" | "mongodb" => client.groups(kind).iter().map(|(name, _)| name.as_str()).collect(),
        _ => client.pairs(kind).iter().map(|(name, _)| name.as_str()).collect(),
    }
}

/// The given options that no configured kind uses, each with a description and a remedy.
fn unused(client: &Opts, kind: &str, options: Users) -> impl Iterator<Item = (String, String, String)> {
    let is_used = move |users: &[&str]| kinds(client).any(|kind| users.contains(&kind));
    let unused = options.iter().filter(move |(option, users)| is_given(client, option) && !is_used(users));
    unused.map(move |(option, users)| {
        let description = format!("target.client.{option}: a `{kind}` client does not use this option");
        (format!("client.{option}"), description, format!("remove it; it applies to {}", users.join(", ")))
    })
}

/// Refuses an essential option that this kind of client would ignore.
pub(crate) fn refuse(client: &Opts, kind: &str) -> SettingResult<()> {
    match unused(client, kind, ESSENTIAL).next() {
        Some((path, description, remedy)) => Err(OptionError::at(path, description).suggest(remedy)),
        None => Ok(()),
    }
}

/// One line for each harmless setting of a target's client that has no effect.
pub fn warnings(options: &Opts) -> Vec<String> {
    let Some((client, kind)) = options.group("client").and_then(|client| Some((client, kinds(client).next()?))) else {
        return Vec::new();
    };
    let templates = kinds(client).flat_map(|kind| {
        let unused = template_names(client, kind).into_iter().filter(move |name| operations::is_unused(name, kind));
        unused.map(move |name| match operations::OWN_OPERATIONS.iter().find(|(_, own)| *own == name) {
            Some((owner, _)) => format!("target.client.{kind}.{name} is never sent; write `{owner}/{name}`"),
            None => format!("target.client.{kind}.{name}: no workload has this operation; remove it"),
        })
    });
    let options = unused(client, kind, HARMLESS).map(|(_, description, remedy)| format!("{description}; {remedy}"));
    options.chain(templates).collect()
}
