//! Isolation levels and anomaly names: the vocabulary of [`Settings::isolation`](crate::Settings::isolation).

mod level;
mod levels;
mod phenomenon;
pub mod rules;

use duress_core::plugin::Opt;

pub use self::level::{Level, Order};
pub use self::levels::Levels;
pub use self::phenomenon::Phenomenon;
use self::rules::MODELS;
pub use self::rules::{AnomalyName, KeyOrder, UnknownAnomaly, model_names};

/// Every level, the strongest first, then SQL's name for one of them, and then Elle's further models.
const LEVELS: [(&str, &str); Level::ALL.len() + 1 + MODELS.len()] = {
    let mut levels = [("repeatable-read", "the same as serializable, because no transaction reads a predicate"); _];
    let mut at = 0;
    while at < Level::ALL.len() {
        let level = Level::ALL[Level::ALL.len() - 1 - at];
        levels[at] = (level.name(), level.description());
        at += 1;
    }
    let mut model = 0;
    while model < MODELS.len() {
        levels[at + 1 + model] = (MODELS[model].names[0], "Elle's model of this name");
        model += 1;
    }
    levels
};

/// The scenario option for the guaranteed level. Defaults to the strongest.
pub const ISOLATION: Opt = Opt::choice("isolation", &LEVELS, "The isolation level that transactions must satisfy.");
