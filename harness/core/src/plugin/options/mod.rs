//! Option declarations.

mod values;

use std::ops::RangeInclusive;
use std::time::Duration;

pub use self::values::{Draft, Opts, Value};
use crate::plugin::NO_BUG;

/// The declaration of a plugin option.
///
/// Create one with the constructor for its type, and refine it with [`or`](Opt::or), [`optional`](Opt::optional),
/// [`unset`](Opt::unset) and [`shrunk`](Opt::shrunk).
#[derive(Clone, Copy, Debug)]
pub struct Opt {
    /// The name used in scenarios.
    pub name: &'static str,
    /// The type and bounds.
    pub kind: OptionKind,
    /// Whether the value may be `null`.
    pub optional: bool,
    /// The default.
    pub usual: OptionDefault,
    /// A one-sentence description.
    pub doc: &'static str,
    /// The shrinking strategy for hunts.
    pub shrink: Shrink,
    /// The range that hunts sample while the option has its default value, in milliseconds for durations. The target's
    /// guarantees must hold over the whole range.
    pub hunted: Option<(u64, u64)>,
}

/// The type and bounds of an option.
#[derive(Clone, Copy, Debug)]
pub enum OptionKind {
    /// A whole number.
    Integer {
        /// The inclusive minimum.
        least: u64,
        /// The inclusive maximum.
        most: u64,
    },
    /// A number.
    Number {
        /// The inclusive minimum.
        least: f64,
        /// The inclusive maximum.
        most: f64,
    },
    /// A number from 0 to 100, with or without `%`.
    Percent,
    /// A duration.
    Duration {
        /// The inclusive minimum.
        least: Duration,
        /// The inclusive maximum.
        most: Duration,
    },
    /// `true` or `false`.
    Flag,
    /// One of a list of `(name, description)` choices.
    Choice(&'static [(&'static str, &'static str)]),
    /// A string.
    Text {
        /// A description of valid values.
        wanted: &'static str,
        /// The validator.
        fits: fn(&str) -> bool,
        /// Prefixes reserved for the harness.
        reserved: &'static [&'static str],
    },
    /// A weight for each name. Omitted names have weight zero.
    Weights {
        /// The only keys that the map may have.
        names: &'static [&'static str],
        /// The maximum weight.
        most: u64,
    },
    /// A planted bug's name, or [`NO_BUG`].
    Bug,
    /// A list of strings, such as a command and its arguments.
    Words,
    /// A map from arbitrary names to strings, such as environment variables.
    Pairs,
    /// A directory. Relative paths start at the scenario file's directory.
    Folder,
    /// File contents, given as a path or inline as a multi-line string.
    File,
    /// A group of nested options.
    Group(&'static [Opt]),
    /// A map from arbitrary names to groups of nested options.
    Groups(&'static [Opt]),
    /// A list of groups of nested options.
    List(&'static [Opt]),
}

/// The default of an option.
#[derive(Clone, Copy, Debug)]
pub enum OptionDefault {
    /// This whole number.
    Integer(u64),
    /// This number.
    Number(f64),
    /// This duration.
    Duration(Duration),
    /// This flag.
    Flag(bool),
    /// This choice, text or bug.
    Name(&'static str),
    /// These weights, in the order of the names.
    Weights(&'static [u64]),
    /// No value.
    Nothing,
    /// Computed from explicit values, earlier options or the target.
    From {
        /// A description of the computation.
        words: &'static str,
        /// Computes the default.
        value: fn(&Draft<'_>) -> Value,
    },
}

/// The strategy by which a hunt shrinks an option.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shrink {
    /// The option is never shrunk.
    #[default]
    Never,
    /// A count for which small values suffice: hunts use at most four, and shrinking tries one and two. The sum of
    /// these counts is reported as a violation's number of keys.
    Few,
    /// An interval between events. Smaller values give shorter counterexamples.
    Less,
    /// Capped at the value of the named option.
    AtMost(&'static str),
}

/// The name of [`Opt::concurrency`].
pub const CONCURRENCY: &str = "concurrency";
/// Operations per second: the name of [`Opt::rate`].
pub const RATE: &str = "rate";
/// The name of [`Opt::ops`].
pub const OPS: &str = "ops";
/// The name of [`Opt::value_size`].
pub const VALUE_SIZE: &str = "value_size";

impl Opt {
    const fn new(name: &'static str, kind: OptionKind, default_value: OptionDefault, doc: &'static str) -> Opt {
        Opt { name, kind, optional: false, usual: default_value, doc, shrink: Shrink::Never, hunted: None }
    }

    /// A whole number within bounds.
    pub const fn integer(
        name: &'static str,
        bounds: RangeInclusive<u64>,
        default_value: u64,
        doc: &'static str,
    ) -> Opt {
        let kind = OptionKind::Integer { least: *bounds.start(), most: *bounds.end() };
        Opt::new(name, kind, OptionDefault::Integer(default_value), doc)
    }

    /// A number within bounds.
    pub const fn number(name: &'static str, bounds: RangeInclusive<f64>, default_value: f64, doc: &'static str) -> Opt {
        let kind = OptionKind::Number { least: *bounds.start(), most: *bounds.end() };
        Opt::new(name, kind, OptionDefault::Number(default_value), doc)
    }

    /// A share, in percent.
    pub const fn percent(name: &'static str, default_value: f64, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Percent, OptionDefault::Number(default_value), doc)
    }

    /// A duration within bounds, all in milliseconds.
    pub const fn millis(name: &'static str, bounds: RangeInclusive<u64>, default_value: u64, doc: &'static str) -> Opt {
        let min = Duration::from_millis(*bounds.start());
        let max = Duration::from_millis(*bounds.end());
        Opt::new(
            name,
            OptionKind::Duration { least: min, most: max },
            OptionDefault::Duration(Duration::from_millis(default_value)),
            doc,
        )
    }

    /// `true` or `false`.
    pub const fn flag(name: &'static str, default_value: bool, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Flag, OptionDefault::Flag(default_value), doc)
    }

    /// One of a list of `(name, description)` choices. The first is the default.
    pub const fn choice(
        name: &'static str,
        choices: &'static [(&'static str, &'static str)],
        doc: &'static str,
    ) -> Opt {
        Opt::new(name, OptionKind::Choice(choices), OptionDefault::Name(choices[0].0), doc)
    }

    /// A string with a validator and a description of valid values.
    pub const fn text(
        name: &'static str,
        wanted: &'static str,
        fits: fn(&str) -> bool,
        default_value: &'static str,
        doc: &'static str,
    ) -> Opt {
        Opt::new(name, OptionKind::Text { wanted, fits, reserved: &[] }, OptionDefault::Name(default_value), doc)
    }

    /// A weight for each of a few names.
    pub const fn weights(
        name: &'static str,
        names: &'static [&'static str],
        max: u64,
        default_value: &'static [u64],
        doc: &'static str,
    ) -> Opt {
        Opt::new(name, OptionKind::Weights { names, most: max }, OptionDefault::Weights(default_value), doc)
    }

    /// One of the target's planted bugs; none unless it is given.
    pub const fn bug() -> Opt {
        Opt::new(
            "bug",
            OptionKind::Bug,
            OptionDefault::Name(NO_BUG),
            "A planted bug to enable, for testing that Duress detects it.",
        )
    }

    /// An optional string.
    pub const fn phrase(name: &'static str, doc: &'static str) -> Opt {
        Opt::new(
            name,
            OptionKind::Text { wanted: "a string", fits: |_| true, reserved: &[] },
            OptionDefault::Nothing,
            doc,
        )
        .optional()
    }

    /// An optional list of strings.
    pub const fn words(name: &'static str, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Words, OptionDefault::Nothing, doc).optional()
    }

    /// An optional map from names to strings.
    pub const fn pairs(name: &'static str, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Pairs, OptionDefault::Nothing, doc).optional()
    }

    /// A directory, by default that of the scenario file.
    pub const fn folder(name: &'static str, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Folder, OptionDefault::Name("."), doc)
    }

    /// The contents of an optional file.
    pub const fn file(name: &'static str, doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::File, OptionDefault::Nothing, doc).optional()
    }

    /// An optional group of nested options.
    pub const fn group(name: &'static str, options: &'static [Opt], doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Group(options), OptionDefault::Nothing, doc).optional()
    }

    /// An optional map from names to groups of nested options.
    pub const fn groups(name: &'static str, options: &'static [Opt], doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::Groups(options), OptionDefault::Nothing, doc).optional()
    }

    /// An optional list of groups of nested options.
    pub const fn list(name: &'static str, options: &'static [Opt], doc: &'static str) -> Opt {
        Opt::new(name, OptionKind::List(options), OptionDefault::Nothing, doc).optional()
    }

    /// The number of nodes in [`Group::servers`](crate::plugin::Group::servers).
    pub const fn nodes(bounds: RangeInclusive<u64>, default_value: u64) -> Opt {
        Opt::integer("nodes", bounds, default_value, "Number of nodes.")
    }

    /// The timeout in milliseconds after which a client tries another node.
    pub const fn attempt_timeout(default_value: u64) -> Opt {
        let doc = "Time that a client waits for a response before it tries another node.";
        Opt::millis("attempt_timeout", 1..=60_000, default_value, doc)
    }

    /// The number of concurrent clients. Every workload has this option.
    pub const fn concurrency() -> Opt {
        Opt::integer(CONCURRENCY, 1..=1_000, 10, "Number of concurrent clients.")
    }

    /// The total operations per second, unlimited by default. A workload without this option paces itself.
    pub const fn rate() -> Opt {
        let doc = "Total operations per second; unlimited if empty.";
        Opt::number(RATE, 0.01..=1_000_000.0, 1.0, doc).unset()
    }

    /// The total number of operations, by default limited only by time.
    pub const fn ops() -> Opt {
        Opt::integer(OPS, 1..=50_000_000, 1, "Total number of operations; unlimited if empty.").unset()
    }

    /// The size to which the clients of external programs pad values.
    pub const fn value_size() -> Opt {
        let doc = "Size in bytes to which clients pad each value; reads verify every byte.";
        Opt::integer(VALUE_SIZE, 32..=8 << 20, 32, doc).unset()
    }

    /// Sets a computed default. `value` can read the target's facts, all explicit values and all options declared
    /// earlier.
    pub const fn or(mut self, description: &'static str, value: fn(&Draft<'_>) -> Value) -> Opt {
        self.usual = OptionDefault::From { words: description, value };
        self
    }

    /// Allows `null`.
    pub const fn optional(mut self) -> Opt {
        self.optional = true;
        self
    }

    /// Makes `null` the default.
    pub const fn unset(mut self) -> Opt {
        self.usual = OptionDefault::Nothing;
        self.optional()
    }

    /// Lets hunts sample this range while the option has its default value. Small magnitudes are as likely as large
    /// ones. Durations are in milliseconds.
    pub const fn hunted(mut self, from: u64, to: u64) -> Opt {
        self.hunted = Some((from, to));
        self
    }

    /// Sets the shrinking strategy.
    pub const fn shrunk(mut self, strategy: Shrink) -> Opt {
        self.shrink = strategy;
        self
    }

    /// Rejects strings with these prefixes, which the harness reserves.
    pub const fn reserving(mut self, reserved: &'static [&'static str]) -> Opt {
        if let OptionKind::Text { wanted, fits, .. } = self.kind {
            self.kind = OptionKind::Text { wanted, fits, reserved };
        }
        self
    }

    /// Whether `value` is valid for this option. Bug names are not validated here.
    pub fn accepts(&self, value: &Value) -> bool {
        match (&self.kind, value) {
            (_, Value::Nothing) => self.optional,
            (OptionKind::Integer { least: min, most: max }, Value::Integer(number)) => (min..=max).contains(&number),
            (OptionKind::Percent, Value::Number(number)) => (0.0..=100.0).contains(number),
            (OptionKind::Number { least: min, most: max }, Value::Number(number)) => (min..=max).contains(&number),
            (OptionKind::Duration { least: min, most: max }, Value::Duration(time)) => (min..=max).contains(&time),
            (OptionKind::Flag, Value::Flag(_)) | (OptionKind::Bug, Value::Name(_)) => true,
            (OptionKind::Choice(choices), Value::Name(name)) => choices.iter().any(|(other, _)| other == name),
            (OptionKind::Text { fits, .. }, Value::Text(text)) => fits(text) && self.reserved(text).is_none(),
            (OptionKind::Weights { names, most: max }, Value::Weights(weights)) => {
                weights.len() == names.len() && weights.iter().all(|weight| weight <= max)
            }
            // The contents were validated on construction.
            (OptionKind::Words, Value::Words(_))
            | (OptionKind::Pairs, Value::Pairs(_))
            | (OptionKind::Folder | OptionKind::File, Value::Text(_))
            | (OptionKind::Group(_), Value::Group(_))
            | (OptionKind::Groups(_), Value::Groups(_))
            | (OptionKind::List(_), Value::List(_)) => true,
            _ => false,
        }
    }

    /// The reserved prefix that `text` starts with, if any.
    pub fn reserved(&self, text: &str) -> Option<&'static str> {
        let OptionKind::Text { reserved, .. } = self.kind else { return None };
        reserved.iter().copied().find(|reserved| text.starts_with(reserved))
    }

    /// The default, unless it is computed.
    pub fn fixed_default(&self) -> Option<Value> {
        match (self.usual, self.kind) {
            (OptionDefault::Integer(number), _) => Some(Value::Integer(number)),
            (OptionDefault::Number(number), _) => Some(Value::Number(number)),
            (OptionDefault::Duration(time), _) => Some(Value::Duration(time)),
            (OptionDefault::Flag(flag), _) => Some(Value::Flag(flag)),
            (OptionDefault::Name(text), OptionKind::Text { .. } | OptionKind::Folder) => Some(Value::Text(text.into())),
            (OptionDefault::Name(name), _) => Some(Value::Name(name)),
            (OptionDefault::Weights(weights), _) => Some(Value::Weights(weights.to_vec())),
            (OptionDefault::Nothing, _) => Some(Value::Nothing),
            (OptionDefault::From { .. }, _) => None,
        }
    }

    pub(crate) fn default_value(&self, draft: &Draft<'_>) -> Value {
        match self.usual {
            OptionDefault::From { value, .. } => value(draft),
            _ => self.fixed_default().unwrap_or(Value::Nothing),
        }
    }
}
