//! Packed in-memory histories, which the fast path of `duress-formats` builds and checkers consume.
//!
//! A long history on whole numbers is held in arrays of numbers, from which any operation can be rebuilt exactly.
//! Any other history is held as `Operation`s. [`CompactHistory`] hides the difference from everything but the checkers that
//! work on the arrays.

mod compact;
mod counts;
mod entries;
mod numeric;
mod run;
mod table;

pub use compact::{CompactHistory, OperationOutline, PackedForm};
pub use counts::Counts;
pub use entries::{Entries, MAX_ENTRIES};
pub use numeric::{HistorySubset, NumericHistory, NumericOperations};
#[doc(hidden)]
pub use run::PackedRun;
pub use table::{Row, Table, Verb};
