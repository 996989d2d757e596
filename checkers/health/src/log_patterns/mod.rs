//! The `log-patterns` checker: searches the logs of nodes and their sidecars for crashes that no client saw.
//!
//! Jepsen's `log-file-pattern` checker does the same with one expression that the test supplies. Logs are not part of a
//! history, so the caller opens them and passes them to a [`Search`].

mod context;
mod expected;
mod incarnations;
mod python;
mod scan;
mod signatures;
mod site;

use std::io::{self, Read};
use std::time::Duration;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Deadline, FaultSpan, Limit, Obligation, Report, Run, text};
use duress_core::history::admin::{LogPosition, ProvokedCrash};
use regex_lite::Regex;

use self::expected::Causes;
use self::incarnations::Incarnations;
use self::scan::{Match, Progress};
use self::site::Site;
use crate::quoting::printable;

/// The name of the checker.
pub const NAME: &str = "log-patterns";

/// At most this many lines of each category are quoted in a report.
const MAX_QUOTED: usize = 10;
/// Only the first failures of a log get their own signatures. A loop can log millions.
const MAX_IDENTIFIED: usize = 200;
/// How much of the end of a log has the crash with which its node last exited, in bytes.
const LAST_CRASH_BYTES: usize = 32 << 10;

/// One log to search.
#[derive(Debug)]
pub struct Log<'a, R> {
    /// The node that the log belongs to.
    pub node: &'a str,
    /// The name of the log in the report, such as `n1` or `n1/sentinel.log`.
    pub name: &'a str,
    /// Its size in bytes.
    pub size: u64,
    /// Its contents, or the reason why it cannot be opened.
    pub contents: io::Result<R>,
}

/// A pattern is not a regular expression.
#[derive(Debug, thiserror::Error)]
#[error("`{pattern}`: {source}")]
pub struct PatternError {
    pattern: String,
    source: regex_lite::Error,
}

/// A search through all logs of a run. It takes time linear in their size, and constant memory.
#[derive(Debug)]
pub struct Search<'a> {
    added: Vec<Regex>,
    ignored: Vec<Regex>,
    faults: &'a [FaultSpan],
    provoked: Vec<ProvokedCrash>,
    positions: Vec<LogPosition>,
    incarnations: Incarnations,
    deadline: Deadline,
    tally: Tally,
}

impl<'a> Search<'a> {
    /// Starts a search for the built-in crash signatures and the regular expressions in `add`. Lines that match one in
    /// `ignore` do not count, nor do aborts that one of `faults` explains. The search gives up after `time`.
    ///
    /// # Errors
    /// If a pattern is not a regular expression.
    pub fn new(
        add: &[String],
        ignore: &[String],
        faults: &'a [FaultSpan],
        time: Duration,
    ) -> Result<Self, PatternError> {
        let compile = |patterns: &[String]| -> Result<Vec<Regex>, PatternError> {
            patterns
                .iter()
                .map(|text| Regex::new(text).map_err(|source| PatternError { pattern: text.clone(), source }))
                .collect()
        };
        let added = compile(add)?;
        let ignored = compile(ignore)?;
        Ok(Search {
            added,
            ignored,
            faults,
            provoked: Vec::new(),
            positions: Vec::new(),
            incarnations: Incarnations::default(),
            deadline: Deadline::after(time),
            tally: Tally::default(),
        })
    }

    /// Expects the messages of crashes that actions provoked. Messages elsewhere in the same logs still count.
    pub fn expect_crashes(&mut self, provoked: Vec<ProvokedCrash>) {
        self.provoked = provoked;
    }

    /// Limits each fault's explanations to the part of a node's log between its injection and the node's recovery.
    pub fn locate_faults(&mut self, positions: Vec<LogPosition>) {
        self.positions = positions;
    }

    /// Relates failures to the starts and the exits of the run's nodes.
    pub fn follow_processes(&mut self, run: &Run<'_>) {
        self.incarnations = Incarnations::of(run);
    }

    /// Searches one log from its first byte to its last.
    pub fn search(&mut self, log: Log<'_, impl Read>) {
        self.search_from(0, log);
    }

    /// Searches the rest of a log. Its contents start at the byte `start`, and its line numbers count from there.
    pub fn search_from(&mut self, start: u64, log: Log<'_, impl Read>) {
        let Search { added, ignored, faults, provoked, positions, incarnations, deadline, tally } = self;
        // The logs of sidecars have no recorded positions.
        let causes = Causes::on(log.node, faults, if log.name == log.node { positions } else { &[] });
        let mut progress = Progress::default();
        let mut failures = 0;
        let found = |found: Match<'_>| {
            let found = Match { start, ..found };
            let line = found.context.line;
            let message = found.context.message();
            let quoted = || quote(log.name, found.line.number, &format!("{} {message}", line.trim()));
            if ignored.iter().any(|pattern| is_ignored(&found, pattern)) {
                tally.ignored += 1;
            } else if let Some(crash) =
                provoked.iter().find(|crash| crash.node == log.name && crash.log.contains(&found.offset()))
            {
                tally.expected.push(|| format!("Expected under the action {}: {}", crash.action, quoted()));
            } else if let Some(fault) = causes.explain(&found) {
                tally.expected.push(|| format!("Expected under {fault}: {}", quoted()));
            } else if incarnations.is_excused(log.name, &found) {
                tally.expected.push(|| format!("Expected under the restart policy: {}", quoted()));
            } else if incarnations.is_handled(log.name, &found) {
                tally.expected.push(|| format!("Handled, because the program went on: {}", quoted()));
            } else {
                failures += 1;
                incarnations.note_failure(log.name, &found);
                let site = (failures <= MAX_IDENTIFIED).then(|| found.site());
                let site = site.filter(|site| found.is_added || failures == 1 || site.is_located());
                tally.fail(site, quoted);
            }
        };
        let scanned = log.contents.and_then(|contents| scan::scan(contents, added, *deadline, &mut progress, found));
        match scanned {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::TimedOut && deadline.passed() => tally.out_of_time = true,
            Err(error) => tally.unreadable.push(|| format!("The log of {} cannot be read: {error}.", log.name)),
        }
        tally.logs += 1;
        tally.lines += progress.lines;
        tally.searched += progress.bytes;
        tally.size += progress.bytes.max(usize::try_from(log.size).unwrap_or(usize::MAX));
    }

    /// The verdict: invalid if a line matched, otherwise unknown if any part of a log was not searched.
    pub fn report(self) -> Report {
        self.examination()
    }

    /// The signature of each distinct failure: its message and its place in the program. The report's summary quotes the
    /// first, and its explanation begins with the others.
    pub fn signatures(&self) -> Vec<String> {
        self.tally.signatures.clone()
    }

    /// The [report](Self::report), with the signature of the first match and the evidence for [`Obligation::Logs`].
    pub fn examination(self) -> Report {
        let links = self.incarnations.links(&self.tally.signatures);
        links.into_iter().fold(self.tally.examination(), Report::with_link)
    }
}

/// Whether an `ignore` pattern matches the line, its error message, or several lines of its record. One frame is not
/// enough, so that a pattern for one error does not hide every crash that passes through similar code.
fn is_ignored(found: &Match<'_>, pattern: &Regex) -> bool {
    let own = found.line.forms().chain([found.context.line, found.context.message()]);
    let spans_lines = |text: String| pattern.find_iter(&text).any(|hit| hit.as_str().trim().contains('\n'));
    // An empty match, as of `(reset)?`, occurs in every line.
    own.flat_map(|text| pattern.find_iter(text)).any(|hit| !hit.is_empty())
        || found.record.multiline_text().is_some_and(spans_lines)
}

/// A count of lines, and the first few of them.
#[derive(Debug, Default)]
struct Quotes {
    count: usize,
    first: Vec<String>,
}

impl Quotes {
    fn push(&mut self, quote: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < MAX_QUOTED {
            self.first.push(quote());
        }
    }

    fn lines(self) -> impl Iterator<Item = String> {
        let more = (self.count > MAX_QUOTED).then(|| format!("… and {} more", self.count - MAX_QUOTED));
        self.first.into_iter().chain(more)
    }
}

/// A log line with its location.
fn quote(log: &str, number: usize, line: &str) -> String {
    format!("{log}, line {number}: {}", printable(line))
}

/// The findings of a search so far.
#[derive(Debug, Default)]
struct Tally {
    logs: usize,
    lines: usize,
    /// Bytes searched, and bytes in all logs.
    searched: usize,
    size: usize,
    failures: Quotes,
    /// The signatures of the first quotes in `failures`, which all differ.
    signatures: Vec<String>,
    /// Aborts that an injected fault explains.
    expected: Quotes,
    ignored: usize,
    unreadable: Quotes,
    out_of_time: bool,
}

impl Tally {
    fn fail(&mut self, site: Option<Site>, quote: impl FnOnce() -> String) {
        match site.map(|site| site.signature()) {
            Some(signature) if self.signatures.len() < MAX_QUOTED && !self.signatures.contains(&signature) => {
                self.failures.count += 1;
                self.failures.first.insert(self.signatures.len(), quote());
                self.failures.first.truncate(MAX_QUOTED);
                self.signatures.push(signature);
            }
            _ => self.failures.push(quote),
        }
    }

    fn examination(self) -> Report {
        let failures = self.failures.count;
        let expected = self.expected.count;
        let late = || format!("The time budget ran out after {} of {} log bytes.", self.searched, self.size);
        let shortfall = self.unreadable.first.first().cloned().or_else(|| self.out_of_time.then(late));
        let mut problems = self.failures.lines().chain(self.unreadable.lines());
        let first = problems.next();
        let mut report = match &first {
            Some(first) if failures > 0 => {
                Report::invalid(NAME, format!("{} with a crash or failure: {first}", text::count(failures, "log line")))
            }
            _ => {
                let crash = if expected + self.ignored > 0 { "unexpected crash" } else { "known crash message" };
                Report::valid(NAME, format!("No {crash} in {}.", text::count(self.logs, "log")))
            }
        };
        if self.out_of_time && first.is_none() {
            report.give_up(Limit::Time);
        }
        report.explanation = problems.chain(self.expected.lines()).collect();
        for (name, count) in
            [("lines", self.lines), ("failures", failures), ("expected", expected), ("ignored", self.ignored)]
        {
            report.set_metric(name, count as f64);
        }
        let evidence = Evidence::new(Obligation::Logs, shortfall).with_counts(self.searched, self.size);
        report.with(evidence).with_signatures(self.signatures)
    }
}

/// The signature of the last crash in a log.
pub fn last_crash(log: &str) -> Option<String> {
    let end = &log.as_bytes()[log.len().saturating_sub(LAST_CRASH_BYTES)..];
    let mut last = None::<Site>;
    let found = |found: Match<'_>| {
        let site = Site::of(&found.context);
        if site.is_located() || !last.as_ref().is_some_and(Site::is_located) {
            last = Some(site);
        }
    };
    scan::scan(end, &[], Deadline::after(Duration::from_secs(60)), &mut Progress::default(), found).ok()?;
    last.map(|site| site.signature())
}

/// A short list of crash messages for [`check`]. A [`Search`] knows many more.
pub const FAILURES: &[&str] = &[
    "panicked at",
    "fatal runtime error",
    "has overflowed its stack",
    "memory allocation of",
    "AddressSanitizer",
    "ThreadSanitizer",
    "UndefinedBehaviorSanitizer",
    "Segmentation fault",
    "java.lang.OutOfMemoryError",
    "fatal error: ",
];

/// The messages among [`FAILURES`] that a program prints when it runs out of memory.
pub const OUT_OF_MEMORY: &[&str] =
    &["memory allocation of", "java.lang.OutOfMemoryError", "fatal error: runtime: out of memory"];

/// Blanks the lines of a log that contain one of the patterns. The other lines keep their numbers.
pub fn without(log: &str, patterns: &[&str]) -> String {
    let keep = |line: &str| !patterns.iter().any(|pattern| line.contains(pattern));
    log.split('\n').map(|line| if keep(line) { line } else { "" }).collect::<Vec<_>>().join("\n")
}

/// Searches logs that are in memory, each with the name of its node, for literal `patterns` only.
pub fn check<'a>(logs: impl IntoIterator<Item = (&'a str, &'a str)>, patterns: &[&str]) -> Report {
    let mut tally = Tally::default();
    for (node, log) in logs {
        for line in duress_logs::lines(log.as_bytes()) {
            tally.lines += 1;
            if let Some(text) = line.forms().find(|text| patterns.iter().any(|pattern| text.contains(pattern))) {
                tally.fail(Some(Site::of_line(text)), || quote(node, line.number, text));
            }
        }
        tally.logs += 1;
        tally.size += log.len();
    }
    tally.searched = tally.size;
    tally.examination()
}
