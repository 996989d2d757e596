//! The old keys of scenarios and suites.
//!
//! A scenario without a `format` is a user's own, or was stored by release 0.2.1 or earlier. Both may have old keys.
//! `duress-scenario` renames them in its located tree, so that errors still point at the user's text.

use crate::plugin::{Opt, OptionKind, PluginCatalog};

/// A current key, and its old name.
pub type Renamed = (&'static str, &'static str);

const TOP_LEVEL: &[Renamed] = &[("duration", "time")];
const FAULTS: &[Renamed] = &[("duration", "lasts"), ("hosts", "who"), ("kill", "crash")];
const OPTIONS: &[Renamed] = &[
    ("sidecars", "beside"),
    ("guarantees", "promises"),
    ("assumptions", "assumes"),
    ("on_exit", "ends"),
    ("leader_roles", "leads"),
    ("every_start", "again"),
    ("client_services", "asks"),
    ("max_amount", "most"),
    ("timeout", "patience"),
    ("adaptive", "learns"),
    ("retry", "repeats"),
    ("deduplication", "remembers"),
];

/// The renamed keys of a suite's entry.
pub const SUITE_ENTRY: &[Renamed] = &[("backend", "world"), ("duration", "time")];

/// The renamed keys of each part of a scenario.
pub const RENAMED: [(&str, &[Renamed]); 3] =
    [("top level", TOP_LEVEL), ("faults", FAULTS), ("target or workload option", OPTIONS)];

/// A position in a scenario. It keeps the user's own names, such as those of environment variables, from being renamed.
#[derive(Clone, Copy)]
pub enum Scope {
    Root,
    Target,
    Workload,
    /// `faults` and everything below it.
    Faults,
    /// A map of declared options.
    Options(&'static [Opt]),
    /// A list or a map with user-defined keys, whose values have these options.
    Each(&'static [Opt]),
    /// A value without old keys.
    Verbatim,
}

impl Scope {
    /// Resolves a map that selects a plugin by `kind` to that plugin's options.
    pub fn with_plugin(self, kind: Option<&str>, plugins: &PluginCatalog<'_>) -> Scope {
        let is_selected = |name: &str| kind.is_none_or(|kind| kind == name);
        let options = match self {
            Scope::Target => plugins.targets.iter().find(|one| is_selected(one.name())).map(|one| one.options()),
            Scope::Workload => plugins.workloads.iter().find(|one| is_selected(one.name())).map(|one| one.options()),
            other => return other,
        };
        options.map_or(Scope::Verbatim, Scope::Options)
    }

    /// The current name of a key.
    pub fn current(self, key: &str) -> &str {
        let find = |table: &[Renamed]| table.iter().find(|(_, old)| *old == key).map(|(current, _)| *current);
        let current = match self {
            Scope::Root => find(TOP_LEVEL),
            Scope::Faults => find(FAULTS),
            // Another plugin may use an old name for an option of its own.
            Scope::Options(options) if declared(options, key).is_none() => {
                find(OPTIONS).filter(|current| declared(options, current).is_some())
            }
            _ => None,
        };
        current.unwrap_or(key)
    }

    /// The scope of the value at a current key or a list index.
    pub fn enter(self, key: &str) -> Scope {
        match (self, key) {
            (Scope::Root, "target") => Scope::Target,
            (Scope::Root, "workload") | (Scope::Workload, _) => Scope::Workload,
            (Scope::Root, "faults") | (Scope::Faults, _) => Scope::Faults,
            (Scope::Each(options), _) => Scope::Options(options),
            (Scope::Options(options), _) => match declared(options, key).map(|option| option.kind) {
                Some(OptionKind::Group(inner)) => Scope::Options(inner),
                Some(OptionKind::Groups(inner) | OptionKind::List(inner)) => Scope::Each(inner),
                _ => Scope::Verbatim,
            },
            _ => Scope::Verbatim,
        }
    }
}

fn declared<'a>(options: &'a [Opt], name: &str) -> Option<&'a Opt> {
    options.iter().find(|option| option.name == name)
}

/// A path of keys with the current name of each.
pub fn upgrade_path(path: &[String], mut scope: Scope) -> Vec<String> {
    let mut upgraded = Vec::new();
    for key in path {
        let key = scope.current(key);
        upgraded.push(key.to_owned());
        scope = scope.enter(key);
    }
    upgraded
}
