//! The released names of `duress-plug`. New code uses `duress_core::plugin`.

pub use duress_core::plugin::{
    Bug, CONCURRENCY, CheckerDescriptor as Judge, Draft, Group, NO_BUG, OPS, Opt, OptionDefault as Usual,
    OptionError as Problem, OptionKind as Kind, Opts, PluginCatalog as Plugs, RATE, Rule, Shrink, Target,
    TargetFacts as Facts, Value, Workload,
};

/// Reference documentation of plugins, in Markdown.
pub mod docs {
    pub use duress_core::plugin::docs::{
        all, describe_default as usual, describe_kind as possible, format_value as typed, reference,
        replace_generated as filled, table, target, workload,
    };
}

/// Parsing and formatting of durations.
pub mod duration {
    pub use duress_core::plugin::duration::{exact, format, parse, read};
}
