//! Reads the options of an external target, replacing placeholders and reporting errors with their option path.

use duress_core::plugin::{OptionError, Opts};

use crate::placeholders::NodePlaceholders;

/// The result of reading an option. An error carries the option's path.
pub type SettingResult<T> = Result<T, OptionError>;

/// Attributes an error to the option at `path`, relative to `target`.
pub fn at_option<T>(path: impl Into<String>, result: Result<T, impl std::fmt::Display>) -> SettingResult<T> {
    result.map_err(|message| {
        let path = path.into();
        OptionError::at(path.clone(), format!("target.{path}: {message}"))
    })
}

/// The list option `name`, with its placeholders replaced. Errors refer to `path`.
pub fn expand_list(
    placeholders: &NodePlaceholders<'_>,
    options: &Opts,
    name: &str,
    path: &str,
) -> SettingResult<Vec<String>> {
    let each = options.words(name).iter().enumerate();
    each.map(|(number, word)| at_option(format!("{path}.{number}"), placeholders.fill(word))).collect()
}

/// The map option `name`, with the placeholders in its values replaced. Errors refer to `path`.
pub fn expand_map(
    placeholders: &NodePlaceholders<'_>,
    options: &Opts,
    name: &str,
    path: &str,
) -> SettingResult<Vec<(String, String)>> {
    let each = options.pairs(name).iter();
    each.map(|(key, text)| Ok((key.to_string(), at_option(format!("{path}.{key}"), placeholders.fill(text))?)))
        .collect()
}

/// The option `port`, if it is set.
pub fn port(options: &Opts) -> Option<u16> {
    options.maybe_integer("port").map(|port| port as u16)
}

/// Requires a port for the option at `path`.
pub fn require_port(port: Option<u16>, path: &str) -> SettingResult<u16> {
    port.ok_or_else(|| OptionError::at(path, format!("target.{path} needs a port")).suggest("set `target.port`"))
}
