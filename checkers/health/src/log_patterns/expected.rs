//! Decides whether an injected fault explains a crash message.
//!
//! A database that cannot sync its log is right to abort. Log lines have no reliable timestamps, so a message is
//! attributed to a fault by the node that the fault hit and by the error that the log names.

use std::sync::LazyLock;

use duress_checker_api::FaultSpan;
use regex_lite::Regex;

use super::scan::Match;
use super::signatures::{Severity, regex};

/// Faults that make calls on the disk fail.
const DISK_ERRORS: [&str; 4] = ["full-disk", "read-only-disk", "sync-fails", "read-error"];
/// Faults that silently damage stored data. A program that detects the damage can abort with any message.
const DISK_DAMAGE: [&str; 5] = ["bit-flip", "sync-lies", "damage", "wipe", "restore"];

static DISK_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?i)no space left|read-only file system|input/output error|i/o error|bus error|signal:? 7\b",
        r"|\b(ENOSPC|EROFS|EIO|SIGBUS)\b|(errno|error|error number|returned)[ :=]+(5|28|30)\b",
    ))
});
static MEMORY_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?i)out of memory|MemoryError|cannot allocate|memory allocation of|insufficient memory|bad_alloc",
        r"|\bENOMEM\b|failed to (allocate|spawn thread|create new OS thread)|pthread_create failed",
        r"|can't start new thread",
    ))
});
static DESCRIPTOR_ERROR: LazyLock<Regex> =
    LazyLock::new(|| regex(r"(?i)too many open files|out of file descriptors|\bEMFILE\b"));

/// The faults that hit one node and can make it abort.
pub(super) struct Causes<'a> {
    /// Each kind of fault, with the error that the log must name. `None` if any abort is expected.
    kinds: Vec<(&'a str, Option<&'static Regex>)>,
}

impl<'a> Causes<'a> {
    pub(super) fn on(node: &str, faults: &'a [FaultSpan]) -> Causes<'a> {
        let on_node = faults.iter().filter(|fault| fault.start.is_some() && fault.hosts.iter().any(|hit| hit == node));
        let mut kinds: Vec<&str> = on_node.map(|fault| fault.kind.as_str()).collect();
        kinds.sort_unstable();
        kinds.dedup();
        // The harness records a `halt` when a node exits after its disk has failed a call.
        let halted = kinds.contains(&"halt");
        let cause = |kind: &'a str| match kind {
            "memory" => Some((kind, Some(&*MEMORY_ERROR))),
            "descriptors" => Some((kind, Some(&*DESCRIPTOR_ERROR))),
            _ if DISK_ERRORS.contains(&kind) => Some((kind, (!halted).then(|| &*DISK_ERROR))),
            _ if DISK_DAMAGE.contains(&kind) => Some((kind, None)),
            _ => None,
        };
        Causes { kinds: kinds.into_iter().filter_map(cause).collect() }
    }

    /// The kind of fault that explains the match, if one does.
    pub(super) fn explain(&self, found: &Match<'_>) -> Option<&'a str> {
        let nearby = [found.context.line, found.context.after, found.context.before];
        let is_named = |error: &Regex| nearby.iter().any(|text| error.is_match(text));
        let mut kinds = self.kinds.iter().filter(|_| found.severity == Severity::Abort);
        kinds.find(|(_, error)| error.is_none_or(is_named)).map(|(kind, _)| *kind)
    }
}
