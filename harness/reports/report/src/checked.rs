//! The report of a checked history file: its input, models and results.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{AnomalyRecord, Budget, Report, Results, Verdict};
use duress_core::history::packed::CompactHistory;
use duress_core::history::{FailureSemantics, Format, Imported, NilRead, Operation};

use crate::terminal::{self, Options, Summary};
use crate::timeline::{self, Timeline};

/// The maximum number of process names listed below a counterexample.
const MAX_NAMES: usize = 16;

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
    pub results: &'a Results,
    /// The anomalies of the history's transactions.
    pub anomalies: &'a [AnomalyRecord],
}

/// The choice and the cost of one model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSummary {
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
    fn describe(self) -> String {
        let Counts { ok, failed, indeterminate, .. } = self;
        let operations = count(self.operations, "operation");
        let processes = count(self.processes, "process");
        let keys = if self.keys > 0 { format!(" on {}", count(self.keys, "key")) } else { String::new() };
        let others =
            if self.others > 0 { format!("; {} skipped", count(self.others, "nemesis event")) } else { String::new() };
        format!("{operations} ({ok} ok, {failed} failed, {indeterminate} indeterminate) by {processes}{keys}{others}")
    }

    fn from_history(history: &CompactHistory) -> Counts {
        let counts = history.counts();
        let sample = history.sample();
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

    /// Renders the report as text. `explain` implies verbose output, and adds a timeline and the metrics.
    pub fn text(&self, explain: bool, options: Options) -> String {
        let options = Options { verbose: options.verbose || explain, ..options };
        let details = |report: &Report| {
            let mut lines = self.names(report);
            if explain && !report.core.is_empty() {
                lines.extend(self.timeline(report).text());
                for (order, impossible) in timeline::orders(|at| self.operation(at), self.history.conventions, report) {
                    lines.extend([format!("after {order}"), format!("  impossible: {impossible}")]);
                }
            }
            lines.extend(
                crate::order::metrics(report)
                    .iter()
                    .filter(|_| explain)
                    .map(|(name, value)| format!("{name:<28} {value}")),
            );
            lines
        };
        let facts = self.facts(options.verbose).into_iter();
        let footer = facts.map(|(label, text)| format!("{:<9} {text}", format!("{label}:"))).collect();
        let headline = match self.results.verdict {
            Verdict::Valid => self.verdict(),
            _ => terminal::headline(self.results),
        };
        Summary { results: self.results, unmet: &[], headline, opening: &[], caveat: None, details: &details, footer }
            .render(options)
    }

    /// The timeline of a report's counterexample.
    pub fn timeline(&self, report: &Report) -> Timeline {
        Timeline::new(&self.history.operations, self.history.conventions, &self.core(report))
    }

    /// The indices of a report's core operations in `history`.
    fn core(&self, report: &Report) -> Vec<usize> {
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
    fn names(&self, report: &Report) -> Vec<String> {
        let mut processes: Vec<_> =
            self.core(report).into_iter().filter_map(|at| self.history.operations.get(at)).collect();
        processes.sort_by_key(|operation| operation.process);
        processes.dedup_by_key(|operation| operation.process);
        let name = |operation: &&Operation| Some((operation.process.0, self.history.account.name(operation.process)?));
        let named = processes.iter().filter_map(name).take(MAX_NAMES);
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

    /// Labelled lines that describe the input and the model. `verbose` adds conventions, timings and limits.
    pub fn facts(&self, verbose: bool) -> Vec<(&'static str, String)> {
        let limits = ("Limits", format!("{:?} and {}", self.budget.time, size(self.budget.memory_bytes as f64)));
        let mut facts = vec![("History", self.name.to_owned())];
        if self.whole.is_none() {
            facts.extend([("Content", "not read completely".into()), limits]);
            return facts;
        }
        let counts = self.counts();
        facts.push(("Content", format!("{}, {}", self.history.format.name(), counts.describe())));
        for remark in &self.history.account.remarks {
            facts.push(("Note", format!("{}: {}, the first on line {}", remark.what, remark.count, remark.line)));
        }
        let discarded = self.results.reports.iter().filter_map(|report| report.metrics.get("discarded_reads"));
        if let Some(discarded) = discarded.map(|reads| *reads as usize).max() {
            let reads = count(discarded, "read");
            facts.push(("Note", format!("{reads} of nil not checked; use --nil-read unset if nil means \"unset\"")));
        }
        let per_second = |amount: f64, elapsed: Duration| amount / elapsed.as_secs_f64().max(1e-9);
        let rate = |elapsed| format!("{} operations/s", metric(per_second(counts.operations as f64, elapsed)));
        for ModelSummary { model, guess, elapsed } in self.model_summaries {
            let reason = guess.as_ref().map_or(String::new(), |reason| format!(", because {reason}"));
            let time = if verbose { format!("; checked in {elapsed:.1?} ({})", rate(*elapsed)) } else { String::new() };
            facts.push(("Model", format!("{model}{reason}{time}")));
        }
        if verbose {
            let speed =
                self.bytes.map_or(String::new(), |bytes| format!(", {}/s", size(per_second(bytes as f64, self.read))));
            let nil_read = match self.history.conventions.nil_read {
                NilRead::Unset => "a nil read means \"unset\"",
                NilRead::Unknown => "a nil read matches any value",
            };
            let failed = match self.history.conventions.failed {
                FailureSemantics::Drop => "failed operations are ignored",
                FailureSemantics::Assert => "a failed cas observed a different value",
            };
            let parsed = format!("in {:.1?} ({}{speed})", self.read, rate(self.read));
            facts.extend([("Assumed", format!("{nil_read}; {failed}")), ("Parsed", parsed), limits]);
        }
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
