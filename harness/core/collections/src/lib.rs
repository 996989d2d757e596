//! An ordered map, an ordered set and a stable sort that add little machine code per element type.
//!
//! Each instance of the standard library's B-tree or sort takes 5 to 20 KB, and the checkers and bundled targets use
//! hundreds of element types. [`SortedMap`] and [`SortedSet`] order, hash, print and serialize exactly as `BTreeMap`
//! and `BTreeSet` do, so one can replace the other without changing a trace hash or a stored format.
//!
//! This crate is internal: its types must not appear in the released API.

mod contents;
mod map;
mod set;
mod sort;

pub use map::SortedMap;
pub use set::SortedSet;
pub use sort::SharedSort;
