//! Standard spellings of plugin options that were released under another name.
//!
//! A declaration, [`Opts`](super::Opts) and stored files use the released name. Scenarios and `--set` accept both
//! names, and documentation and suggestions show the standard one. The names are in a table because plugins build
//! [`Opt`] with struct literals, which a new field would break.

use super::{Opt, OptionKind};

/// The released name, the standard name and a test of the option's type. The type keeps unrelated options of the same
/// name from being renamed.
type Rename = (&'static str, &'static str, fn(OptionKind) -> bool);

const RENAMES: &[Rename] = &[
    ("beside", "sidecars", |kind| matches!(kind, OptionKind::Groups(_))),
    ("promises", "guarantees", |kind| matches!(kind, OptionKind::Text { .. })),
    ("assumes", "assumptions", |kind| matches!(kind, OptionKind::Text { .. })),
    ("ends", "on_exit", |kind| matches!(kind, OptionKind::Choice(_))),
    ("leads", "leader_roles", |kind| matches!(kind, OptionKind::Words)),
    ("again", "every_start", |kind| matches!(kind, OptionKind::Flag)),
    ("asks", "client_services", |kind| matches!(kind, OptionKind::Words)),
    ("most", "max_amount", |kind| matches!(kind, OptionKind::Integer { .. })),
    ("patience", "timeout", |kind| matches!(kind, OptionKind::Duration { .. })),
    ("learns", "adaptive", |kind| matches!(kind, OptionKind::Flag)),
    ("repeats", "retry", |kind| matches!(kind, OptionKind::Flag)),
    ("remembers", "deduplication", |kind| matches!(kind, OptionKind::Choice(_))),
];

/// The documented name of `option`. An option keeps its declared name if one of its `siblings` has the standard one.
pub fn standard_name(option: &Opt, siblings: &[Opt]) -> &'static str {
    let applies = |(released, standard, has_type): &&Rename| {
        *released == option.name && has_type(option.kind) && siblings.iter().all(|other| other.name != *standard)
    };
    RENAMES.iter().find(applies).map_or(option.name, |(_, standard, _)| standard)
}

/// Finds an option by its declared or its standard name.
pub fn find<'a>(options: &'a [Opt], name: &str) -> Option<&'a Opt> {
    options.iter().find(|option| option.name == name || standard_name(option, options) == name)
}

/// Every renamed option, as `(standard, released)`.
pub fn renamed() -> impl Iterator<Item = (&'static str, &'static str)> {
    RENAMES.iter().map(|(released, standard, _)| (*standard, *released))
}
