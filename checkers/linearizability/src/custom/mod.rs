//! User-defined models.

mod adapter;
mod check;
mod model;
mod plugin;

pub use self::check::{Call, Counterexample, Verdict, check};
pub use self::model::Model;
pub use self::plugin::ModelChecker;
