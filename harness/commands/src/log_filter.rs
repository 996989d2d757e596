//! `DURESS_LOG`, which selects the lines of the controller's log, and prints the decisions of other processes.

use std::env;

use tracing::{Metadata, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt;

const VARIABLE: &str = "DURESS_LOG";

/// The requested filter, or `info` if there is none that can be parsed.
pub(crate) fn current() -> Targets {
    if let Ok(text) = env::var(VARIABLE)
        && let Ok(filter) = text.parse()
    {
        return filter;
    }
    Targets::new().with_default(LevelFilter::INFO)
}

/// Prints the requested lines of Duress's own crates on standard error. `None` if no lines are requested.
pub(crate) fn stderr_subscriber() -> Option<impl Subscriber + Send + Sync> {
    env::var_os(VARIABLE)?;
    // Libraries log requests, which may hold credentials.
    let is_own = |line: &Metadata<'_>| line.target().starts_with("duress");
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(false).without_time();
    Some(tracing_subscriber::registry().with(lines).with(filter_fn(is_own)).with(current()))
}

/// The log cannot affect a verdict, so a mistake in its filter is not an error.
pub(crate) fn warn_about_mistakes() {
    let Some(text) = env::var_os(VARIABLE) else { return };
    let text = text.to_string_lossy();
    if let Err(error) = text.parse::<Targets>() {
        eprintln!("warning: {VARIABLE} is ignored: {error}");
        return;
    }
    for entry in text.split(',') {
        // The parser takes a misspelt level for a module, which silences all others.
        let names_module = entry.contains('=') || entry.starts_with("duress");
        if !names_module && entry.parse::<LevelFilter>().is_err() {
            eprintln!("warning: {VARIABLE}: `{entry}` is not a level such as `debug`, so it is read as a module name");
        }
    }
}
