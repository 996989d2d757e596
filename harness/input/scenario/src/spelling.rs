//! Keys with two spellings, and the parts of a scenario in which each pair applies.

use duress_core::plugin::{Opt, OptionKind, PluginCatalog, spelling};

/// The standard and the released spelling of a key. They are equal if the key was never renamed.
pub(crate) type Alias = (&'static str, &'static str);

pub(crate) const RUN_DURATION: Alias = ("duration", "time");
pub(crate) const FAULT_DURATION: Alias = ("duration", "lasts");
pub(crate) const FAULT_HOSTS: Alias = ("hosts", "who");
pub(crate) const KILL: Alias = ("kill", "crash");

/// Every alias, with the part of a scenario in which it applies.
pub(crate) fn all() -> impl Iterator<Item = (Alias, &'static str)> {
    let faults = [FAULT_DURATION, FAULT_HOSTS].into_iter().chain(duress_fault::RENAMED.iter().copied());
    std::iter::once((RUN_DURATION, "top level"))
        .chain(faults.map(|alias| (alias, "faults")))
        .chain(spelling::renamed().map(|alias| (alias, "target or workload option")))
}

/// A position in a scenario. It lets a dotted path find a key in its other spelling, while user-defined names such as
/// environment variables are matched exactly.
#[derive(Clone, Copy)]
pub(crate) enum Scope {
    Root,
    Target,
    Workload,
    Checkers,
    /// `faults` and everything below it.
    Faults,
    /// A map of declared options.
    Options(&'static [Opt]),
    /// A list or a map with user-defined keys, whose values have these options.
    Each(&'static [Opt]),
    /// A value without aliases.
    Verbatim,
}

impl Scope {
    /// Resolves a map that selects a plugin by `kind` to that plugin's options.
    pub(crate) fn with_plugin(self, kind: Option<&str>, plugins: &PluginCatalog<'_>) -> Scope {
        let is_selected = |name: &str| kind.is_none_or(|kind| kind == name);
        let options = match self {
            Scope::Target => plugins.targets.iter().find(|one| is_selected(one.name())).map(|one| one.options()),
            Scope::Workload => plugins.workloads.iter().find(|one| is_selected(one.name())).map(|one| one.options()),
            Scope::Checkers => plugins.judges.iter().find(|one| is_selected(one.name)).map(|one| one.options),
            other => return other,
        };
        options.map_or(Scope::Verbatim, Scope::Options)
    }

    /// Both spellings of `key`, if it has two.
    fn alias(self, key: &str) -> Option<Alias> {
        let matches = |(standard, released): &Alias| key == *standard || key == *released;
        match self {
            Scope::Root => Some(RUN_DURATION).filter(matches),
            Scope::Faults => [FAULT_DURATION, FAULT_HOSTS, KILL].into_iter().find(matches),
            Scope::Options(options) => options.iter().map(|option| of_option(option, options)).find(matches),
            _ => None,
        }
    }

    /// The other spelling of `key`, or `key` itself if it has only one.
    pub(crate) fn other_spelling(self, key: &str) -> &str {
        self.alias(key).map_or(key, |(standard, released)| if key == standard { released } else { standard })
    }

    pub(crate) fn standard_spelling(self, key: &str) -> &str {
        self.alias(key).map_or(key, |(standard, _)| standard)
    }

    /// The scope of the value at a key or a list index.
    pub(crate) fn enter(self, key: &str) -> Scope {
        match (self, key) {
            (Scope::Root, "target") => Scope::Target,
            (Scope::Root, "workload") | (Scope::Workload, _) => Scope::Workload,
            (Scope::Root, "checkers") | (Scope::Checkers, _) => Scope::Checkers,
            (Scope::Root, "faults") | (Scope::Faults, _) => Scope::Faults,
            (Scope::Each(options), _) => Scope::Options(options),
            (Scope::Options(options), _) => match spelling::find(options, key).map(|option| option.kind) {
                Some(OptionKind::Group(inner)) => Scope::Options(inner),
                Some(OptionKind::Groups(inner) | OptionKind::List(inner)) => Scope::Each(inner),
                _ => Scope::Verbatim,
            },
            _ => Scope::Verbatim,
        }
    }
}

/// The spellings of a plugin option.
pub(crate) fn of_option(option: &Opt, siblings: &[Opt]) -> Alias {
    (spelling::standard_name(option, siblings), option.name)
}
