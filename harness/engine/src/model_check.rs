//! Explores every reachable state of a small cluster.

mod driver;
mod options;
mod report;

pub use driver::{ModelCheck, Proof, tiny};
pub use options::ModelCheckOptions;
pub use report::ModelCheckReport;
