//! Reads the options of an external target, replacing placeholders and reporting errors with their option path.

use duress_core::plugin::{Opts, Problem};

use crate::placeholders::Around;

/// The result of reading an option. An error carries the option's path.
pub type Filled<T> = Result<T, Problem>;

/// Attributes an error to the option at `path`, relative to `target`.
pub fn at<T>(path: impl Into<String>, found: Result<T, String>) -> Filled<T> {
    found.map_err(|message| {
        let path = path.into();
        Problem::at(path.clone(), format!("target.{path}: {message}"))
    })
}

/// The list option `name`, with its placeholders replaced. Errors refer to `path`.
pub fn words(around: &Around<'_>, options: &Opts, name: &str, path: &str) -> Filled<Vec<String>> {
    let each = options.words(name).iter().enumerate();
    each.map(|(number, word)| at(format!("{path}.{number}"), around.fill(word))).collect()
}

/// The map option `name`, with the placeholders in its values replaced. Errors refer to `path`.
pub fn pairs(around: &Around<'_>, options: &Opts, name: &str, path: &str) -> Filled<Vec<(String, String)>> {
    let each = options.pairs(name).iter();
    each.map(|(key, text)| Ok((key.to_string(), at(format!("{path}.{key}"), around.fill(text))?))).collect()
}

/// The option `port`, if it is set.
pub fn port(options: &Opts) -> Option<u16> {
    options.maybe_integer("port").map(|port| port as u16)
}

/// Requires a port for the option at `path`.
pub fn needed(port: Option<u16>, path: &str) -> Filled<u16> {
    port.ok_or_else(|| Problem::at(path, format!("target.{path} needs a port")).suggest("give `target.port`"))
}
