//! Model inference: chooses the models to check a history against when the user names none.

pub mod ambiguity;
mod capabilities;
mod declared;
mod features;
mod inference;

pub use capabilities::{checks_levels, has_option};
pub use declared::declare_model;
pub use inference::{ModelInference, NoModel};
