//! Results as text, for a terminal or a pipe.

mod excerpt;
mod layout;
mod results;

pub use excerpt::excerpt;
pub use layout::{Options, fold, rendered};
pub use results::{Fact, decisive, explained_summary, headline, summary};
pub(crate) use results::{Summary, coverage, is_featured};
