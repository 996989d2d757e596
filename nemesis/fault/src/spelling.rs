//! Chooses between the standard and the released spelling of a name.

use std::fmt;

pub use duress_core::history::fault_names::{RENAMED, standard_description};
pub(crate) use duress_core::history::fault_names::{released, standard};

/// The standard spelling for `{:#}`, and the released one for `{}`.
pub(crate) fn for_formatter<'a>(name: &'a str, f: &fmt::Formatter<'_>) -> &'a str {
    if f.alternate() { standard(name) } else { name }
}
