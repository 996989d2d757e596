//! The one reader of programs' logs. Roles, invariants, triggers, marks, patterns and crash signatures all use it.
//!
//! - A [`Splitter`] turns bytes into [`Line`]s as they arrive.
//! - A [`Line`] has no terminal escapes, and decodes itself if it is JSON or logfmt.
//! - [`Records`] joins the lines of a stack trace into one [`Record`].
//! - [`one_line`] and [`tail`] quote a program's text in a message.
//! - [`has_no_tests`] recognizes a test runner that has found nothing to run.
//! - [`buffering`] deals with output that a program holds back.
//! - [`assertions`] names the files to which Antithesis SDKs write.

pub mod assertions;
pub mod buffering;
mod escapes;
mod line;
mod quote;
mod record;
mod splitter;
mod structured;
mod test_runners;
mod trace;

pub use escapes::without_escapes;
pub use line::Line;
pub use quote::{one_line, tail};
pub use record::{Record, Records};
pub use splitter::{MAX_LINE_BYTES, Splitter, lines};
pub use test_runners::has_no_tests;
pub use trace::{PYTHON_TRACEBACK, TraceTracker};
