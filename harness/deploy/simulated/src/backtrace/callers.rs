//! Finds the functions that have led a thread to its current call.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::fault_details::StackFrame;
use duress_supervisor::{Context, Host, Tid};

use super::binary::has_name;
use super::unwind::Unwinder;

/// The starts of the names of the libraries and functions through which C, C++, Rust and Go programs reach a file.
const RUNTIME_LIBRARIES: [&str; 4] = ["libc.so", "libc-", "libpthread", "libstdc++"];
#[rustfmt::skip]
const RUNTIME_PREFIXES: [&str; 14] = [
    "_", "std::", "core::", "alloc::", "<std::", "<&std::", "<core::", "syscall.", "runtime.", "runtime/", "internal/",
    "os.", "io.", "bufio.",
];
/// GCC appends these to the name of a function that it has split or specialized.
const COMPILER_SUFFIXES: [&str; 5] = [".part.", ".constprop.", ".isra.", ".cold", ".lto_priv."];

/// The unwinder of each host. Two containers can have different programs at the same path.
#[derive(Default)]
pub(crate) struct Callers(BTreeMap<Host, Unwinder>);

impl Callers {
    fn stack(&mut self, cx: &Context, tid: Tid) -> Vec<StackFrame> {
        let unwinder = self.0.entry(cx.host(tid)).or_insert_with(Unwinder::with_frame_pointers);
        unwinder.stack(cx, tid, &BTreeSet::new())
    }

    /// Whether a stopped thread has this function on its stack.
    pub(crate) fn contain(&mut self, cx: &Context, tid: Tid, function: &str) -> bool {
        self.stack(cx, tid).iter().any(|frame| has_name(source_name(&frame.function), function))
    }

    /// The innermost function of the program's own code, if it has a name.
    pub(crate) fn innermost(&mut self, cx: &Context, tid: Tid) -> Option<String> {
        let frame = self.stack(cx, tid).into_iter().find(|frame| !is_runtime(frame))?;
        let is_unnamed = frame.function.starts_with(&format!("{}+0x", frame.binary));
        if is_unnamed { None } else { Some(source_name(&frame.function).into()) }
    }
}

fn is_runtime(frame: &StackFrame) -> bool {
    RUNTIME_LIBRARIES.iter().any(|library| frame.binary.starts_with(library))
        || RUNTIME_PREFIXES.iter().any(|prefix| frame.function.starts_with(prefix))
}

/// The name that a function has at every optimization level.
fn source_name(symbol: &str) -> &str {
    let end = COMPILER_SUFFIXES.iter().filter_map(|suffix| symbol.find(suffix)).min();
    &symbol[..end.unwrap_or(symbol.len())]
}
