//! Streams the records of a log of any size past the signatures and the user's patterns.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use duress_checker_api::Deadline;
use duress_logs::{Line, Record, Records};
use regex_lite::Regex;

use super::context::Context;
use super::signatures::{SIGNATURES, Severity};
use super::site::Site;

/// How many bytes on each side of a match are available as its context. Longer lines are cut there.
const MARGIN: usize = 8 << 10;

static LITERALS: LazyLock<AhoCorasick> = LazyLock::new(|| {
    AhoCorasick::new(SIGNATURES.iter().map(|signature| signature.literal)).expect("the literals are few and short")
});

/// A line that matched.
pub(super) struct Match<'a> {
    pub(super) record: &'a Record,
    pub(super) line: &'a Line,
    pub(super) severity: Severity,
    /// Whether a pattern of the user matched, and not a signature.
    pub(super) is_added: bool,
    /// The part of the line's decoded text that matched, and the text around it.
    pub(super) context: Context<'a>,
    /// The position in the log at which the scan has started.
    pub(super) start: u64,
}

impl Match<'_> {
    pub(super) fn site(&self) -> Site {
        if self.is_added { Site::of_line(self.context.line) } else { Site::of(&self.context) }
    }

    /// The position of the line's last byte. A killed incarnation may have written its first ones.
    pub(super) fn offset(&self) -> u64 {
        self.start + self.line.end.saturating_sub(1)
    }
}

/// How far a scan got.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) bytes: usize,
    pub(super) lines: usize,
}

/// Searches `log` for the built-in signatures and for `added`, and calls `found` once for each line that matches.
///
/// # Errors
/// If reading fails, or with [`io::ErrorKind::TimedOut`] once `deadline` has passed.
pub(super) fn scan(
    log: impl Read,
    added: &[Regex],
    deadline: Deadline,
    progress: &mut Progress,
    mut found: impl FnMut(Match<'_>),
) -> io::Result<()> {
    // Other threads may write into the middle of a report, so the context of a record includes its neighbours.
    let mut records = Records::new(log);
    let mut before = VecDeque::new();
    let mut after = VecDeque::new();
    let mut last_reported = 0;
    let mut outcome = Ok(());
    loop {
        while !fills_margin(&after) {
            match records.next() {
                Some(Ok(record)) => after.push_back(record),
                Some(Err(error)) => outcome = Err(error),
                None => break,
            }
        }
        let Some(record) = after.pop_front() else { return outcome };
        let mut report = |one: Match<'_>| {
            if std::mem::replace(&mut last_reported, one.line.number) != one.line.number {
                found(one);
            }
        };
        Window { before: &before, record: &record, after: &after }.search(added, deadline, &mut report)?;
        let last = record.lines().last().unwrap_or(record.first());
        (progress.bytes, progress.lines) = (last.end as usize, last.number);
        before.push_back(record);
        while before.len() > 2 && fills_margin(&before) {
            before.pop_front();
        }
    }
}

/// Whether the records between the first and the last have at least [`MARGIN`] bytes.
fn fills_margin(records: &VecDeque<Record>) -> bool {
    let ends = records.get(1).zip(records.back());
    ends.is_some_and(|(second, last)| last.first().end - second.first().end >= MARGIN as u64)
}

/// A record and its neighbours.
struct Window<'a> {
    before: &'a VecDeque<Record>,
    record: &'a Record,
    after: &'a VecDeque<Record>,
}

impl Window<'_> {
    fn search(&self, added: &[Regex], deadline: Deadline, found: &mut impl FnMut(Match<'_>)) -> io::Result<()> {
        let record = self.record;
        let lines = self.record.lines();
        let in_time = || if deadline.passed() { Err(io::Error::from(io::ErrorKind::TimedOut)) } else { Ok(()) };
        let is_added = |text: &str| added.iter().any(|pattern| pattern.is_match(text));
        let mut added_lines: Vec<bool> =
            lines.iter().map(|line| !added.is_empty() && line.forms().any(is_added)).collect();
        if !added.is_empty() && !added_lines.contains(&true) {
            added_lines[0] = record.multiline_text().is_some_and(|text| is_added(&text));
        }
        for (index, (line, is_added)) in lines.iter().zip(added_lines).enumerate() {
            in_time()?;
            // Decoding a line without escapes reveals no new literal, and most lines need none.
            if !is_added && !LITERALS.is_match(if line.plain().contains('\\') { line.text() } else { line.plain() }) {
                continue;
            }
            let (text, start) = self.text_around(index);
            let context = |at: usize| Context::at(&text, start + at, MARGIN, line.is_structured().then_some(start));
            if is_added {
                let at = added.iter().find_map(|pattern| pattern.find(line.text())).map_or(0, |hit| hit.start());
                found(Match { record, line, severity: Severity::Defect, is_added, context: context(at), start: 0 });
                continue;
            }
            for hit in LITERALS.find_overlapping_iter(line.text()) {
                in_time()?;
                let context = context(hit.start());
                if SIGNATURES[hit.pattern().as_usize()].severity(&context).is_some() {
                    // The worst of all signatures, because `panic: runtime error:` is more than a `panic:`.
                    found(Match { record, line, severity: worst(&context), is_added, context, start: 0 });
                    break;
                }
            }
        }
        Ok(())
    }

    /// The decoded text around the record's line `index`, and the position of that line in it.
    fn text_around(&self, index: usize) -> (String, usize) {
        let (earlier, rest) = self.record.lines().split_at(index);
        let before = within_margin(self.before.iter().flat_map(Record::lines).chain(earlier).rev());
        let after = within_margin(rest[1..].iter().chain(self.after.iter().flat_map(Record::lines)));
        let start = before.iter().map(|text| text.len() + 1).sum();
        let all: Vec<&str> = before.into_iter().rev().chain([rest[0].text()]).chain(after).collect();
        (all.join("\n") + "\n", start)
    }
}

/// The texts of as many lines as it takes to fill [`MARGIN`].
fn within_margin<'a>(lines: impl Iterator<Item = &'a Line>) -> Vec<&'a str> {
    let mut bytes = 0;
    let has_room = |text: &&str| {
        bytes += text.len() + 1;
        bytes - text.len() <= MARGIN
    };
    lines.map(Line::text).take_while(has_room).collect()
}

fn worst(context: &Context<'_>) -> Severity {
    let present = SIGNATURES.iter().filter(|signature| context.line.contains(signature.literal));
    present.filter_map(|signature| signature.severity(context)).max().unwrap_or(Severity::Abort)
}
