//! Finds the secrets of a scenario, masks them in outputs, and replaces them with references in stored scenarios.
//!
//! 1. `files` finds the files that a scenario names, `project` the `.env` files around it, and `detect` the
//!    credentials in a text.
//! 2. `inventory` collects them in one list of `secrets`, and `occurrences` finds their values again, in all `spellings`.
//! 3. A [`StoredScenario`] names the `source` of each secret in place of its value. `run` passes the values to a run.
//! 4. A [`PortableScenario`] is masked reversibly, because a bundle must run on another machine.
//! 5. A [`Mask`] is applied to everything that is only read: results, reports, traces and the records in a bundle.

mod detect;
pub mod files;
mod inventory;
mod mask;
mod occurrences;
mod passages;
pub mod portable;
mod project;
mod references;
pub mod run;
pub mod secrets;
mod source;
mod spellings;
pub mod stored;
pub mod variable_file;

pub use detect::{is_secret_variable, shows_credential};
pub use mask::{HostDetails, Mask, blank};
pub use portable::PortableScenario;
pub use stored::StoredScenario;
