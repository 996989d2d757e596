//! Decides whether an injected fault explains a crash message.
//!
//! A database that cannot sync its log is right to abort. Log lines have no reliable timestamps, so a message is
//! attributed to a fault by the node that the fault hit, by its position in the log and by the error that the log names.

use std::ops::Range;
use std::sync::LazyLock;

use duress_checker_api::FaultSpan;
use duress_core::history::admin::LogPosition;
use regex_lite::Regex;

use super::context::regex;
use super::scan::Match;
use super::signatures::Severity;

/// Faults that make calls on the disk fail.
const DISK_ERRORS: [&str; 5] = ["full-disk", "read-only-disk", "sync-fails", "read-error", "write-error"];
/// Faults that silently damage stored data. A program can detect the damage at any later time, and abort with any
/// message.
const DISK_DAMAGE: [&str; 3] = ["bit-flip", "sync-lies", "damage"];
/// Faults that replace all stored data. A program can refuse that data with any message, until it has recovered.
const DATA_LOSS: [&str; 2] = ["wipe", "restore"];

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
static LOOKUP_ERROR: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"(?i)failure in name resolution|name or service not known|gaierror|\b(EAI_AGAIN|ENOTFOUND)\b",
        r"|(UnknownHost|UnresolvedAddress)Exception|no such host|server misbehaving|failed to lookup address",
        r"|(resolve|translate|unknown MySQL server) host",
    ))
});

/// A fault that can make a node abort.
struct Cause<'a> {
    kind: &'a str,
    /// The error that the log must name. `None` if any abort is expected.
    error: Option<&'static Regex>,
    /// The bytes of the log in which the abort is expected.
    log: Range<u64>,
}

/// The faults that hit one node and can make it abort.
pub(super) struct Causes<'a>(Vec<Cause<'a>>);

impl<'a> Causes<'a> {
    /// A fault without a recorded position applies to the whole log.
    pub(super) fn on(node: &str, faults: &'a [FaultSpan], positions: &[LogPosition]) -> Causes<'a> {
        let on_node = faults.iter().filter(|fault| fault.start.is_some() && fault.hosts.iter().any(|hit| hit == node));
        let mut causes = Vec::new();
        for fault in on_node.clone() {
            let mut later =
                positions.iter().filter(|at| at.node == node).skip_while(|at| at.fault != Some(fault.fault));
            let from = later.next().map_or(0, |injected| injected.bytes);
            let recovered = later.find(|at| at.fault.is_none()).map_or(u64::MAX, |at| at.bytes);
            let kind = fault.kind.as_str();
            let mut expect = |error, to| causes.push(Cause { kind, error, log: from..to });
            match kind {
                "memory" => expect(Some(&*MEMORY_ERROR), u64::MAX),
                "descriptors" => expect(Some(&*DESCRIPTOR_ERROR), u64::MAX),
                "dns-failure" => expect(Some(&*LOOKUP_ERROR), u64::MAX),
                _ if DISK_ERRORS.contains(&kind) => {
                    expect(Some(&*DISK_ERROR), u64::MAX);
                    // The harness records a `halt` when a node exits after its disk has failed a call.
                    if on_node
                        .clone()
                        .any(|other| other.kind == "halt" && other.end.is_none_or(|end| Some(end) >= fault.start))
                    {
                        expect(None, recovered);
                    }
                }
                _ if DISK_DAMAGE.contains(&kind) => expect(None, u64::MAX),
                _ if DATA_LOSS.contains(&kind) => expect(None, recovered),
                _ => {}
            }
        }
        Causes(causes)
    }

    /// The kind of fault that explains the match, if one does.
    pub(super) fn explain(&self, found: &Match<'_>) -> Option<&'a str> {
        let nearby = [found.context.line, found.context.after, found.context.before];
        let is_named = |error: &Regex| nearby.iter().any(|text| error.is_match(text));
        let mut causes =
            self.0.iter().filter(|cause| found.severity <= Severity::Abort && cause.log.contains(&found.offset()));
        causes.find(|cause| cause.error.is_none_or(is_named)).map(|cause| cause.kind)
    }
}
