//! Streams a log of any size through a fixed-size window and finds the lines that match.

use std::io::{self, Read};
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use duress_checker_api::Deadline;
use duress_collections::SharedSort;
use regex_lite::Regex;

use super::signatures::{Context, SIGNATURES, Severity};

/// How many bytes are searched at a time.
pub const BLOCK: usize = 256 << 10;
/// How many bytes on each side of a match are available as its context. Longer lines are cut there.
const MARGIN: usize = 8 << 10;

/// A line that matched.
pub(super) struct Match<'a> {
    /// The line number, from 1.
    pub(super) number: usize,
    /// The position of the match in the log, in bytes.
    pub(super) offset: u64,
    pub(super) severity: Severity,
    pub(super) context: Context<'a>,
}

/// How far a scan got.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) bytes: usize,
    /// Line breaks in those bytes.
    pub(super) lines: usize,
}

/// Searches `log` for the built-in signatures and for `added`, and calls `found` once for each line that matches.
///
/// # Errors
/// If reading fails, or with [`io::ErrorKind::TimedOut`] once `deadline` has passed.
pub(super) fn scan(
    mut log: impl Read,
    added: &[Regex],
    deadline: Deadline,
    progress: &mut Progress,
    mut found: impl FnMut(Match<'_>),
) -> io::Result<()> {
    // The window holds context that was already searched, the block at `start..end`, and context after the block.
    let (mut window, mut start) = (Vec::new(), 0);
    let mut last_reported = 0;
    loop {
        let wanted = start + BLOCK + MARGIN;
        log.by_ref().take((wanted - window.len()) as u64).read_to_end(&mut window)?;
        if start == window.len() {
            return Ok(());
        }
        let end = if window.len() < wanted { window.len() } else { block_end(&window, start) };
        let (mut counted, mut number) = (start, progress.lines + 1);
        for (at, signature) in candidates(&window, start, end, added, deadline)? {
            if deadline.passed() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            number += line_breaks(&window[counted..at]);
            counted = at;
            if number == last_reported {
                continue;
            }
            let [before, line, after] = split_at_line(&window, at).map(String::from_utf8_lossy);
            let context = Context { before: &before, line: line.trim_end(), after: &after };
            let severity = match signature {
                _ if added.iter().any(|pattern| pattern.is_match(context.line)) => Severity::Defect,
                // The worst of all signatures, because `panic: runtime error:` is more than a `panic:`.
                Some(index) if SIGNATURES[index].severity(&context).is_some() => worst(&context),
                Some(_) => continue,
                None => Severity::Defect,
            };
            last_reported = number;
            found(Match { number, offset: (progress.bytes + at - start) as u64, severity, context });
        }
        progress.bytes += end - start;
        progress.lines += line_breaks(&window[start..end]);
        start = end.min(MARGIN);
        window.drain(..end - start);
    }
}

fn worst(context: &Context<'_>) -> Severity {
    let present = SIGNATURES.iter().filter(|signature| context.line.contains(signature.literal));
    present.filter_map(|signature| signature.severity(context)).max().unwrap_or(Severity::Abort)
}

/// The end of a full block: after its last line break, unless one line fills all of it.
fn block_end(window: &[u8], start: usize) -> usize {
    start + memchr::memrchr(b'\n', &window[start..start + BLOCK]).map_or(BLOCK, |at| at + 1)
}

fn line_breaks(bytes: &[u8]) -> usize {
    memchr::memchr_iter(b'\n', bytes).count()
}

/// The positions in `start..end` at which an added pattern (`None`) or the literal of a signature (its index) begins,
/// in ascending order.
fn candidates(
    window: &[u8],
    start: usize,
    end: usize,
    added: &[Regex],
    deadline: Deadline,
) -> io::Result<Vec<(usize, Option<usize>)>> {
    static LITERALS: LazyLock<AhoCorasick> = LazyLock::new(|| {
        AhoCorasick::new(SIGNATURES.iter().map(|signature| signature.literal)).expect("the literals are few and short")
    });
    if deadline.passed() {
        return Err(io::ErrorKind::TimedOut.into());
    }
    let literals = LITERALS.find_overlapping_iter(&window[start..]);
    let mut found: Vec<_> = literals.map(|hit| (start + hit.start(), Some(hit.pattern().as_usize()))).collect();
    found.retain(|(at, _)| *at < end);
    let mut at = start;
    while at < end && !added.is_empty() {
        let length = memchr::memchr(b'\n', &window[at..]).unwrap_or(window.len() - at);
        let line = String::from_utf8_lossy(&window[at..at + length]);
        if let Some(hit) = added.iter().find_map(|pattern| pattern.find(line.trim_end_matches('\r'))) {
            // Replacement characters can make the decoded line longer than its bytes.
            found.push(((at + hit.start().min(length)).min(end - 1), None));
        }
        at += length + 1;
    }
    found.shared_sort();
    Ok(found)
}

/// The text before the line that contains position `at`, that line, and the text after it.
fn split_at_line(window: &[u8], at: usize) -> [&[u8]; 3] {
    let (from, to) = (at.saturating_sub(MARGIN), window.len().min(at + MARGIN));
    let line_start = memchr::memrchr(b'\n', &window[from..at]).map_or(from, |found| from + found + 1);
    let line_end = memchr::memchr(b'\n', &window[at..to]).map_or(to, |found| at + found);
    [&window[from..line_start], &window[line_start..line_end], &window[to.min(line_end + 1)..to]]
}
