//! The released names of `duress-plug`. New code uses `duress_core::plugin`.

pub use duress_core::plugin::{
    Bug, CONCURRENCY, Draft, Facts, Group, Judge, Kind, NO_BUG, OPS, Opt, Opts, Plugs, Problem, RATE, Rule, Shrink,
    Target, Usual, Value, Workload,
};

/// Reference documentation of plugins, in Markdown.
pub mod docs {
    pub use duress_core::plugin::docs::{all, filled, possible, reference, table, target, typed, usual, workload};
}

/// Parsing and formatting of durations.
pub mod duration {
    pub use duress_core::plugin::duration::{exact, format, parse, read};
}
