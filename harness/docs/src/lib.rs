//! The documentation pages, embedded for `duress explain`.
//!
//! The facade passes them to the commands at startup, so that editing a page does not rebuild `duress-commands`.

/// The name and the Markdown text of each page in `docs/` and `docs/faults/`.
pub static PAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));
