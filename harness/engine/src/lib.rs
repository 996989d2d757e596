//! Runs, hunts, replays and checks as functions. The command line and the `duress` library both call this crate.
//!
//! Nothing here parses arguments, prints or exits. The plugins and the sink for warnings arrive in an [`Engine`] value,
//! so several engines with different targets can work in one process at the same time.
//!
//! | step | module |
//! |---|---|
//! | read a scenario | [`scenario`], [`project`], `maelstrom` (feature `run`) |
//! | choose its generator, client policy and checkers | [`assemble`] |
//! | execute it | [`simulation`], [`hunt`], [`replay`], `real` (feature `run`), `model_check` (feature `model-check`) |
//! | store and check the run | [`run_dir`], [`check`], [`node_logs`], [`event_stream`], [`program_sim`] |
//! | decide whether a stored result still applies | [`fingerprint`] |

pub mod assemble;
pub mod check;
mod controller_failure;
pub mod counterexample;
mod engine;
mod error;
pub mod event_stream;
pub mod exit;
pub mod files;
pub mod fingerprint;
mod frontend;
pub mod hunt;
#[cfg(feature = "run")]
mod image_resolver;
mod interrupt;
#[cfg(feature = "run")]
pub mod maelstrom;
#[cfg(feature = "model-check")]
pub mod model_check;
pub mod node_logs;
pub mod output;
pub mod process_group;
pub mod program;
pub mod program_sim;
pub mod project;
#[cfg(feature = "run")]
pub mod real;
mod registry;
pub mod replay;
pub mod run_dir;
pub mod scenario;
#[cfg(feature = "run")]
pub mod script;
#[cfg(feature = "run")]
pub mod signals;
pub mod simulation;
mod steps;
pub mod versioned;

pub use check::RunResults;
pub use controller_failure::ControllerFailure;
pub use engine::Engine;
pub use error::Failure;
pub use frontend::Frontend;
pub use interrupt::{Interrupt, Interruption};
pub use registry::{Registry, SIM};
pub use run_dir::RunDir;
