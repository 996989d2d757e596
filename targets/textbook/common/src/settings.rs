//! A system's configuration, which travels to real processes as the values of its options.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{NO_BUG, Opt, OptionKind, Opts, Target, Value};
use duress_core::seed::Seed;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::System;
use crate::description::{COMPACT_AFTER, DEFAULT_LOG_LENGTH};

/// The options of a system, with the configuration that it has built from them.
pub struct Settings<S: System> {
    pub(crate) options: Arc<Opts>,
    pub(crate) seed: Seed,
    pub(crate) config: Arc<S::Config>,
    /// Whether the nodes run in the model checker.
    pub(crate) is_model: bool,
}

#[derive(Serialize, Deserialize)]
struct Encoded {
    seed: u64,
    /// The values in the order of the target's options.
    values: Vec<Setting>,
}

#[derive(Serialize, Deserialize)]
enum Setting {
    Integer(u64),
    Number(f64),
    Duration(Duration),
    Flag(bool),
    Choice(String),
    Nothing,
}

impl Encoded {
    fn new(options: &Opts, seed: Seed) -> Encoded {
        let encode = |(option, value): (&Opt, &Value)| match value {
            Value::Integer(number) => Setting::Integer(*number),
            Value::Number(number) => Setting::Number(*number),
            Value::Duration(time) => Setting::Duration(*time),
            Value::Flag(flag) => Setting::Flag(*flag),
            Value::Name(name) => Setting::Choice((*name).into()),
            Value::Nothing => Setting::Nothing,
            _ => panic!("the option `{}` has a type that systems do not support", option.name),
        };
        Encoded { seed: seed.0, values: options.iter().map(encode).collect() }
    }

    fn decode(self, target: &dyn Target) -> Option<(Opts, Seed)> {
        let declared = target.options();
        let mut options = Opts::defaults(declared);
        (self.values.len() == declared.len()).then_some(())?;
        for (option, setting) in declared.iter().zip(self.values) {
            let value = match (setting, &option.kind) {
                (Setting::Integer(number), _) => Value::Integer(number),
                (Setting::Number(number), _) => Value::Number(number),
                (Setting::Duration(time), _) => Value::Duration(time),
                (Setting::Flag(flag), _) => Value::Flag(flag),
                (Setting::Choice(name), OptionKind::Choice(choices)) => {
                    Value::Name(choices.iter().find(|(choice, _)| *choice == name)?.0)
                }
                (Setting::Choice(name), OptionKind::Bug) => {
                    Value::Name(target.bugs().iter().map(|bug| bug.name).chain([NO_BUG]).find(|bug| *bug == name)?)
                }
                (Setting::Choice(_), _) => return None,
                (Setting::Nothing, _) => Value::Nothing,
            };
            options.set(option.name, value).ok()?;
        }
        Some((options, Seed(self.seed)))
    }
}

impl<S: System> Settings<S> {
    pub(crate) fn new(options: Opts, seed: Seed) -> Settings<S> {
        Settings { config: Arc::new(S::configure(&options, seed)), options: Arc::new(options), seed, is_model: false }
    }

    pub(crate) fn compact_after(&self) -> usize {
        let is_set = self.options.has(COMPACT_AFTER);
        (if is_set { self.options.integer(COMPACT_AFTER) } else { DEFAULT_LOG_LENGTH }) as usize
    }
}

impl<S: System> Clone for Settings<S> {
    fn clone(&self) -> Self {
        Settings { options: self.options.clone(), config: self.config.clone(), ..*self }
    }
}

impl<S: System> fmt::Debug for Settings<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.options.fmt(f)
    }
}

impl<S: System> Serialize for Settings<S> {
    fn serialize<W: Serializer>(&self, serializer: W) -> Result<W::Ok, W::Error> {
        Encoded::new(&self.options, self.seed).serialize(serializer)
    }
}

impl<'de, S: System> Deserialize<'de> for Settings<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let decoded = Encoded::deserialize(deserializer)?.decode(S::TARGET);
        let (options, seed) = decoded.ok_or_else(|| D::Error::custom("the values do not fit the target's options"))?;
        Ok(Settings::new(options, seed))
    }
}
