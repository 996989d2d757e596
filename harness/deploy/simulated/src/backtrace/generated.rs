//! Names the instructions that a program has generated, by their address.
//!
//! A breakpoint in code that its program moves would be copied, and crash the program. V8 moves code, so only the JVM's has
//! names. A name also matches only in a run that has generated the same code at the same address.

use duress_linux::procfs::Mapping;
use duress_supervisor::{Context, Tid};

use crate::place::{CHECKED_BYTES, Place};

/// Stands for the file in a [`Place`].
pub(super) const FILE: &str = "generated";

/// Whether a process with these mappings leaves its generated code in place.
pub(crate) fn is_stable(mappings: &[Mapping]) -> bool {
    mappings.iter().any(|mapping| mapping.path.ends_with("/libjvm.so"))
}

/// Whether an address is in generated code.
pub(crate) fn contains(mappings: &[Mapping], address: u64) -> bool {
    let mapping = mappings.iter().find(|mapping| mapping.range.contains(&address));
    mapping.is_some_and(|mapping| mapping.executable && mapping.path.is_empty())
}

/// The name of the instruction that is at an address now.
pub(crate) fn place(cx: &Context, tid: Tid, address: u64) -> Option<Place<'static>> {
    let mut code = [0; CHECKED_BYTES];
    cx.read_without_breakpoints(tid, address, &mut code).ok()?;
    Some(Place::new(FILE, address, &code))
}
