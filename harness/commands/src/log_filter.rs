//! `DURESS_LOG`, which selects the lines of the controller's log, and of a hunt's.

use std::env;

use tracing::Metadata;
use tracing_subscriber::filter::{LevelFilter, Targets, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

const VARIABLE: &str = "DURESS_LOG";
const SEARCH_MODULES: [&str; 3] = ["duress_hunt", "duress_engine::hunt", "duress_engine::real::prepared"];

/// The requested filter, or `info` if there is none that can be parsed.
pub(crate) fn current() -> Targets {
    if let Ok(text) = env::var(VARIABLE)
        && let Ok(filter) = text.parse()
    {
        return filter;
    }
    Targets::new().with_default(LevelFilter::INFO)
}

/// Prints the requested lines about a search's choices on standard error.
pub(crate) fn print_search_log() {
    if env::var_os(VARIABLE).is_none() {
        return;
    }
    let is_of_search = |line: &Metadata<'_>| SEARCH_MODULES.iter().any(|module| line.target().starts_with(module));
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_ansi(false).without_time();
    // A program that embeds the commands may have its own subscriber.
    _ = tracing_subscriber::registry().with(lines).with(filter_fn(is_of_search)).with(current()).try_init();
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
