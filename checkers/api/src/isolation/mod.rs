//! Isolation levels and anomaly names: the vocabulary of [`Settings::isolation`](crate::Settings::isolation).

mod level;
mod levels;
mod phenomenon;
pub mod rules;

use duress_core::plugin::Opt;

pub use self::level::{Level, Order};
pub use self::levels::Levels;
pub use self::phenomenon::Phenomenon;
pub use self::rules::{AnomalyName, KeyOrder, model_names};

/// Every level, the strongest first, and then Elle's name for consistent view.
const LEVELS: [(&str, &str); Level::ALL.len() + 1] = {
    let mut levels = [("parallel-snapshot-isolation", "the same as consistent-view"); Level::ALL.len() + 1];
    let mut at = 0;
    while at < Level::ALL.len() {
        let level = Level::ALL[Level::ALL.len() - 1 - at];
        levels[at] = (level.name(), level.description());
        at += 1;
    }
    levels
};

/// The scenario option for the guaranteed level. Defaults to the strongest.
pub const ISOLATION: Opt = Opt::choice("isolation", &LEVELS, "The isolation level that transactions must satisfy.");
