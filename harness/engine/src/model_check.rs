//! Explores every reachable state of a small cluster.

mod driver;
mod options;
mod report;

pub use driver::{ModelCheck, SmallClusterResult, check_small_cluster};
pub use options::ModelCheckOptions;
pub use report::ModelCheckReport;
