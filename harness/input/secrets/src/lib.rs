//! Finds the credentials in a scenario and its files, and masks them.
//!
//! 1. `files` finds the files that a scenario refers to, and `detect` the credentials in a text.
//! 2. `inventory` collects them as `secrets`, and `occurrences` finds their values again, in any spelling.
//! 3. A [`PortableScenario`] is masked reversibly, because a bundle must run again.
//! 4. A [`Mask`] is applied to everything that is only read: results, reports, traces and the records in a bundle.

mod detect;
pub mod files;
mod inventory;
mod mask;
mod occurrences;
pub mod portable;
pub mod secrets;

pub use detect::{is_secret_variable, shows_credential};
pub use mask::{HostDetails, Mask};
pub use portable::PortableScenario;
