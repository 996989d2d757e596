//! The report of a checked history file: its input, models and results.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use duress_checker_api::{Budget, Results, Verdict};
use duress_core::history::packed::CompactHistory;
use duress_core::history::{FailureSemantics, Format, Imported, NilRead, Operation};

use crate::terminal::{self, Options};
use crate::timeline::{self, Timeline};

/// The number of leading lines shown of an abbreviated explanation.
const HEAD_LINES: usize = 16;
/// The number of trailing lines shown, which contain the operation that no order explains.
const TAIL_LINES: usize = 8;

/// A history and the results of checking it.
#[derive(Debug)]
pub struct HistoryReport<'a> {
    /// The name of the input.
    pub name: &'a str,
    /// The size of the input in bytes, if known.
    pub bytes: Option<u64>,
    /// The whole history; `None` if the time budget ended while it was being read.
    pub whole: Option<&'a CompactHistory>,
    /// The history, with at least the operations that reports cite.
    pub history: &'a Imported,
    /// The index in `history` of each cited operation, where it differs from that in `whole`.
    pub cited_indices: &'a BTreeMap<usize, usize>,
    /// The time spent reading.
    pub read: Duration,
    /// The model behind each report.
    pub model_summaries: &'a [ModelSummary],
    /// The limits that applied.
    pub budget: Budget,
    /// The reports.
    pub results: &'a Results,
}

/// The choice and the cost of one model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSummary {
    /// The model.
    pub model: String,
    /// The reason for choosing the model, if it was inferred.
    pub guess: Option<String>,
    /// The time spent checking.
    pub elapsed: Duration,
}

/// Counts of operations by outcome, and of processes and keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Counts {
    /// All operations.
    pub operations: usize,
    /// Successful operations.
    pub ok: usize,
    /// Failed operations.
    pub failed: usize,
    /// Indeterminate operations.
    pub indeterminate: usize,
    /// Processes.
    pub processes: usize,
    /// Keys; 0 in a history without them.
    pub keys: usize,
    /// Unchecked nemesis entries. Zero for a native run, whose faults are checked.
    pub others: usize,
}

impl Counts {
    fn from_history(history: &CompactHistory) -> Counts {
        let (counts, sample) = (history.counts(), history.sample());
        Counts {
            operations: counts.operations,
            ok: counts.ok,
            failed: counts.failed,
            indeterminate: counts.operations - counts.ok - counts.failed,
            processes: counts.processes,
            keys: counts.keys,
            others: if sample.format == Format::JsonLines { 0 } else { sample.nemesis.len() },
        }
    }
}

impl HistoryReport<'_> {
    /// The name of the history's format, or `unknown` if the history was not read to its end.
    pub fn format_name(&self) -> &'static str {
        self.whole.map_or("unknown", |_| self.history.format.name())
    }

    /// The totals of the history.
    pub fn counts(&self) -> Counts {
        self.whole.map(Counts::from_history).unwrap_or_default()
    }

    /// The results, with operations numbered as in [`HistoryReport::history`].
    pub(crate) fn renumbered_results(&self) -> Results {
        let mut results = self.results.clone();
        for report in &mut results.reports {
            let orders = report.orders.iter_mut().flat_map(|end| end.order.iter_mut().chain([&mut end.impossible]));
            report.core.iter_mut().chain(orders).for_each(|number| *number = self.cited_index(*number));
        }
        results
    }

    /// Renders the report as text. `explain` adds the full counterexample and a timeline.
    pub fn text(&self, explain: bool, options: Options) -> String {
        let mut text = String::new();
        for (label, description) in self.facts() {
            let _ = writeln!(text, "{label:<8} {description}");
        }
        text.push('\n');
        for report in &self.results.reports {
            let word = terminal::paint(report.verdict, &format!("{:<8}", report.verdict.to_string()), options);
            let _ = writeln!(text, "{word} {:<17} {}", report.checker, report.summary);
            if let Some(coverage) = terminal::coverage(report) {
                let _ = writeln!(text, "  Coverage: {coverage}.");
            }
            let folded = if explain { 0..0 } else { HEAD_LINES..report.explanation.len().saturating_sub(TAIL_LINES) };
            for (at, line) in report.explanation.iter().enumerate() {
                if folded.len() < 2 || !folded.contains(&at) {
                    let _ = writeln!(text, "  {line}");
                } else if at == folded.start {
                    let _ = writeln!(text, "  … {} lines more: --explain", folded.len());
                }
            }
            if explain && !report.core.is_empty() {
                text.push('\n');
                for line in self.timeline(report).text() {
                    let _ = writeln!(text, "  {line}");
                }
                for (order, impossible) in timeline::orders(|at| self.operation(at), self.history.conventions, report) {
                    let _ = writeln!(text, "  after {order}\n    impossible: {impossible}");
                }
            }
            for line in self.names(report) {
                let _ = writeln!(text, "  {line}");
            }
            if explain {
                for table in &report.tables {
                    terminal::push_table(&mut text, table, options);
                }
                for (name, value) in &report.figures {
                    let _ = writeln!(text, "  {name:<28} {value}");
                }
            }
        }
        let _ = writeln!(text, "\n{}", terminal::paint(self.results.verdict, &self.verdict(), options));
        text
    }

    /// The timeline of a report's counterexample.
    pub fn timeline(&self, report: &duress_checker_api::Report) -> Timeline {
        Timeline::new(&self.history.operations, self.history.conventions, &self.core(report))
    }

    /// The indices of a report's core operations in `history`.
    fn core(&self, report: &duress_checker_api::Report) -> Vec<usize> {
        report.core.iter().map(|at| self.cited_index(*at)).collect()
    }

    fn cited_index(&self, number: usize) -> usize {
        self.cited_indices.get(&number).copied().unwrap_or(number)
    }

    /// The operation that a report cites by `number`.
    fn operation(&self, number: usize) -> Option<&Operation> {
        self.history.operations.get(self.cited_index(number))
    }

    /// One line for each named process in a report's counterexample.
    fn names(&self, report: &duress_checker_api::Report) -> Vec<String> {
        let mut processes: Vec<_> =
            self.core(report).into_iter().filter_map(|at| self.history.operations.get(at)).collect();
        processes.sort_by_key(|operation| operation.process);
        processes.dedup_by_key(|operation| operation.process);
        let name = |operation: &&Operation| Some((operation.process.0, self.history.account.name(operation.process)?));
        let named = processes.iter().filter_map(name).take(HEAD_LINES);
        named.map(|(number, name)| format!("Process {number} is {name}.")).collect()
    }

    /// The verdict in a line.
    pub fn verdict(&self) -> String {
        let reasons: Vec<&str> = self
            .results
            .reports
            .iter()
            .filter(|report| report.verdict == self.results.verdict)
            .map(|report| report.summary.as_str())
            .collect();
        let word = match self.results.verdict {
            Verdict::Valid => "VALID",
            Verdict::Invalid => "INVALID",
            Verdict::Unknown => "UNKNOWN",
        };
        format!("{word}: {}", reasons.join(" "))
    }

    /// Labelled lines that describe the input and how it was checked.
    pub fn facts(&self) -> Vec<(&'static str, String)> {
        let budget = ("budget", format!("{:?} and {}", self.budget.time, size(self.budget.memory_bytes as f64)));
        if self.whole.is_none() {
            return vec![("history", format!("{}: not read to its end", self.name)), budget];
        }
        let counts = self.counts();
        let keys = match counts.keys {
            0 => String::new(),
            keys => format!(" on {}", count(keys, "key")),
        };
        let others = match counts.others {
            0 => String::new(),
            1 => "; 1 entry of the nemesis left out".into(),
            others => format!("; {others} entries of the nemesis left out"),
        };
        let mut facts = vec![(
            "history",
            format!(
                "{}: {}, {} ({} ok, {} failed, {} indeterminate) by {}{keys}{others}",
                self.name,
                self.history.format.name(),
                count(counts.operations, "operation"),
                counts.ok,
                counts.failed,
                counts.indeterminate,
                count(counts.processes, "process"),
            ),
        )];
        let speed = match self.bytes {
            Some(bytes) => format!(", {}/s", size(bytes as f64 / self.read.as_secs_f64().max(1e-9))),
            None => String::new(),
        };
        let rate = |elapsed: Duration| {
            format!("{} operations/s", metric(counts.operations as f64 / elapsed.as_secs_f64().max(1e-9)))
        };
        facts.push(("read", format!("in {:.1?} ({}{speed})", self.read, rate(self.read))));
        let conventions = self.history.conventions;
        facts.push((
            "taken",
            format!(
                "{}, {}",
                match conventions.nil_read {
                    NilRead::Unset => "a read of nil as \"unset\"",
                    NilRead::Unknown => "a read of nil as telling nothing",
                },
                match conventions.failed {
                    FailureSemantics::Drop => "a failed operation as telling nothing",
                    FailureSemantics::Assert => "a failed cas as having seen another value",
                }
            ),
        ));
        for remark in &self.history.account.remarks {
            facts.push(("note", format!("{}: {}, the first on line {}", remark.what, remark.count, remark.line)));
        }
        for summary in self.model_summaries {
            let reason = summary.guess.as_ref().map_or(String::new(), |reason| format!(", because {reason}"));
            facts.push((
                "model",
                format!("{}{reason}; judged in {:.1?} ({})", summary.model, summary.elapsed, rate(summary.elapsed)),
            ));
        }
        facts.push(budget);
        facts
    }
}

/// Formats a count with its noun: `1 key`, `2 keys`.
fn count(n: usize, label: &str) -> String {
    match (n, label.ends_with('s')) {
        (1, _) => format!("1 {label}"),
        (n, false) => format!("{n} {label}s"),
        (n, true) => format!("{n} {label}es"),
    }
}

/// A number with a prefix: `1.25 M`.
fn metric(value: f64) -> String {
    match value {
        v if v >= 1e9 => format!("{:.2} G", v / 1e9),
        v if v >= 1e6 => format!("{:.2} M", v / 1e6),
        v if v >= 1e3 => format!("{:.0} k", v / 1e3),
        v => format!("{v:.0} "),
    }
    .trim_end()
    .to_string()
}

/// Formats a size in bytes.
fn size(bytes: f64) -> String {
    match bytes {
        b if b >= (1u64 << 30) as f64 => format!("{:.1} GiB", b / (1u64 << 30) as f64),
        b if b >= (1u64 << 20) as f64 => format!("{:.1} MiB", b / (1u64 << 20) as f64),
        b => format!("{:.1} KiB", b / 1024.0),
    }
}
