//! The one front end for linearizability: search the partitions of a history, minimize the failures, and report.
//!
//! A history is linearizable if and only if each of its objects is (Herlihy and Wing, *Linearizability*, TOPLAS 1990,
//! §3.3), so partitions are searched separately and in parallel. [`Partitions`] supplies the steps that depend on the
//! model. Long register histories in compact form are searched by the engine, and join here at [`PartitionTotals`].

use std::time::Duration;

use duress_checker_api::{AnomalyKind, Class, DeadEnd, Deadline, Limit, Report, Settings, Verdict, coverage, text};
use rayon::prelude::*;

use crate::search::Outcome;

/// The kind of a violation about which nothing more is known.
pub(crate) const NO_ORDER: AnomalyKind = AnomalyKind::named("no_order");

/// The number of invalid partitions that get a counterexample. The others are only named.
const MAX_EXPLAINED: usize = 3;

/// The number of partitions that a report names.
const MAX_NAMED: usize = 10;

/// A parallel search gets this share of the memory budget, and is repeated alone if it needs more. The share is fixed
/// so that results don't depend on the number of threads.
const MEMORY_SHARES: usize = 32;

/// Up to this many calls, using other threads costs more than it saves.
const MAX_SERIAL_CALLS: usize = 1000;

/// How long explaining may continue after the searches have used up the time budget.
const MAX_GRACE: Duration = Duration::from_millis(300);

/// The resources of one search.
#[derive(Clone, Copy)]
pub(crate) struct PartitionLimits {
    pub(crate) deadline: Deadline,
    pub(crate) memory: usize,
    /// Whether an independent verifier must confirm the result.
    pub(crate) certify: bool,
}

/// The result for one partition. Calls are indices into it.
pub(crate) enum PartitionVerdict {
    Valid,
    /// Valid according to a monitor, but the search for an order to certify ran out of budget.
    Uncertified,
    Invalid {
        /// Calls that break a rule, if a monitor found them.
        core: Option<(Vec<usize>, &'static str)>,
        /// The call at whose return every order fails, if a search found it.
        stuck: Option<usize>,
    },
    Unknown {
        valid_up_to: usize,
        limit: Limit,
    },
    /// Invalid from the default initial state, and undecidable from an unknown one.
    NeedsInitialState,
    /// Two methods disagree, which is a bug in the checker.
    Conflict(String),
}

impl PartitionVerdict {
    /// The answer of a search. With `certify`, `flaw` says why an order is not a linearization.
    pub(crate) fn from_outcome(
        outcome: Outcome,
        certify: bool,
        flaw: impl FnOnce(&[usize]) -> Option<&'static str>,
    ) -> PartitionVerdict {
        match outcome {
            Outcome::Linearizable { order } => match certify.then(|| flaw(&order)).flatten() {
                Some(flaw) => PartitionVerdict::Conflict(format!("the verifier rejected the linearization: {flaw}")),
                None => PartitionVerdict::Valid,
            },
            Outcome::NotLinearizable { stuck } => PartitionVerdict::Invalid { core: None, stuck: Some(stuck) },
            Outcome::Unknown { valid_up_to, limit } => PartitionVerdict::Unknown { valid_up_to, limit },
        }
    }
}

/// A minimized violation, ready for the report.
pub(crate) struct RenderedViolation {
    pub(crate) sentence: String,
    pub(crate) lines: Vec<String>,
    /// The operations, as ascending indices into the history.
    pub(crate) operations: Vec<usize>,
    pub(crate) orders: Vec<DeadEnd>,
    /// Whether the verifier finds an order for these operations; `None` if it didn't run or finish.
    pub(crate) has_order: Option<bool>,
}

/// A history split into independent partitions, numbered from zero.
pub(crate) trait Partitions: Sync {
    fn count(&self) -> usize;

    fn name(&self, partition: usize) -> String;

    /// The number of calls, and of those that returned.
    fn size(&self, partition: usize) -> (usize, usize);

    /// Decides a partition. The flag says whether a monitor did so without a search.
    fn search(&self, partition: usize, limits: PartitionLimits) -> (PartitionVerdict, bool);

    /// The position in the history at which a call returned.
    fn returned_at(&self, partition: usize, call: usize) -> Option<u64>;

    /// Minimizes and describes an [`PartitionVerdict::Invalid`].
    fn explain(&self, partition: usize, answer: &PartitionVerdict, limits: PartitionLimits) -> RenderedViolation;
}

/// The terminology of a checker's reports.
#[derive(Clone, Copy)]
pub(crate) enum Wording {
    /// Counts "parts" if there are several, including this many that were found valid earlier.
    Parts { already_valid: usize },
    /// Always counts "registers".
    Registers,
}

/// The results of all partitions, if none is invalid.
pub(crate) struct PartitionTotals {
    pub(crate) partitions: usize,
    /// Calls that returned.
    pub(crate) completed: usize,
    /// For each undecided partition: the limit that ended its search, and how many of its calls remain unchecked.
    pub(crate) undecided: Vec<(Limit, usize)>,
    /// Whether any operation observed a state.
    pub(crate) observed: bool,
}

impl PartitionTotals {
    /// The calls that the searches got past.
    pub(crate) fn checked(&self) -> usize {
        self.completed - self.undecided.iter().map(|(_, unchecked)| unchecked).sum::<usize>()
    }

    pub(crate) fn report(&self, checker: &str, wording: Wording) -> Report {
        let registers = matches!(wording, Wording::Registers).then(|| text::count(self.partitions, "register"));
        if !self.undecided.is_empty() {
            let open = registers.map_or(String::new(), |all| format!("; {} of {all} undecided", self.undecided.len()));
            let progress = format!("valid up to operation {} of {}{open}", self.checked(), self.completed);
            let mut report =
                Report::budget_exhausted(checker, self.undecided.iter().map(|(limit, _)| *limit), &progress);
            report.cover(coverage::OPERATIONS, self.checked(), self.completed);
            return report;
        }
        if self.completed == 0 {
            let reason =
                registers.map_or("no operation has a usable result", |_| "no operation on a register succeeded");
            return Report::unknown(checker, Class::Inconclusive, format!("Nothing to check: {reason}."));
        }
        if !self.observed {
            return Report::no_observations(checker);
        }
        let on = registers.map_or(String::new(), |all| format!(" on {all}"));
        let operations = text::count(self.completed, "operation");
        let are = text::pluralize(self.completed, "is", "are");
        Report::valid(checker, format!("{operations}{on} {are} linearizable."))
    }
}

/// The report on a history, and the results behind it.
pub(crate) struct PipelineResult {
    pub(crate) report: Report,
    pub(crate) totals: PartitionTotals,
    /// The invalid partitions, in the order in which they failed.
    pub(crate) invalid: Vec<usize>,
    /// How many partitions needed no search.
    pub(crate) monitored: usize,
}

/// Checks every partition by `deadline`. `observed` is [`PartitionTotals::observed`].
pub(crate) fn check(
    checker: &str,
    history: &dyn Partitions,
    wording: Wording,
    observed: bool,
    deadline: Deadline,
    settings: &Settings,
) -> PipelineResult {
    let grace = deadline.extended(MAX_GRACE.min(settings.budget.time / 4));
    let limits = PartitionLimits { deadline, memory: settings.budget.memory_bytes, certify: settings.certify };
    let sizes: Vec<(usize, usize)> = (0..history.count()).map(|partition| history.size(partition)).collect();
    let (answers, monitored): (Vec<PartitionVerdict>, Vec<bool>) =
        search_all(&|partition, limits| history.search(partition, limits), &sizes, limits).into_iter().unzip();

    let completed = sizes.iter().map(|(_, completed)| completed).sum();
    let mut totals = PartitionTotals { partitions: sizes.len(), completed, undecided: Vec::new(), observed };
    let mut invalid = Vec::new();
    let mut progress = Vec::new();
    let mut conflict = None;
    let mut unfounded = None;
    for (partition, (answer, (_, completed))) in answers.iter().zip(&sizes).enumerate() {
        match answer {
            PartitionVerdict::Valid | PartitionVerdict::Uncertified => {}
            PartitionVerdict::Invalid { .. } => invalid.push(partition),
            PartitionVerdict::Unknown { valid_up_to, limit } => {
                totals.undecided.push((*limit, completed.saturating_sub(*valid_up_to)));
                if progress.len() < MAX_NAMED {
                    let name = history.name(partition);
                    progress.push(format!("{name}: valid up to operation {valid_up_to} of {completed}."));
                }
            }
            PartitionVerdict::NeedsInitialState => unfounded = unfounded.or(Some(partition)),
            PartitionVerdict::Conflict(reason) => conflict = conflict.or(Some(reason)),
        }
    }
    invalid.sort_by_cached_key(|partition| failed_at(history, *partition, &answers[*partition]));
    let mut report = if let Some(reason) = conflict {
        contradiction(checker, reason)
    } else if !invalid.is_empty() {
        let limits = PartitionLimits { deadline: grace, memory: limits.memory / MEMORY_SHARES, ..limits };
        violation(checker, history, wording, &invalid, &answers, limits)
    } else if let Some(partition) = unfounded {
        let suffix = if sizes.len() > 1 { format!(" of {}", history.name(partition)) } else { String::new() };
        let summary = format!(
            "The operations{suffix} are not linearizable from the default initial state, and {checker} cannot try \
             other initial states; set --initial."
        );
        Report::unknown(checker, Class::Inconclusive, summary)
    } else {
        totals.report(checker, wording).with_explanation(progress)
    };
    if settings.certify && report.verdict == Verdict::Valid {
        note_certified(&mut report, answers.iter().all(|answer| matches!(answer, PartitionVerdict::Valid)));
    }
    PipelineResult { report, totals, invalid, monitored: monitored.into_iter().filter(|monitored| *monitored).count() }
}

/// Runs `search` on every partition within one budget. `sizes` are as in [`Partitions::size`].
pub(crate) fn search_all(
    search: &(dyn Fn(usize, PartitionLimits) -> (PartitionVerdict, bool) + Sync),
    sizes: &[(usize, usize)],
    limits: PartitionLimits,
) -> Vec<(PartitionVerdict, bool)> {
    if let [_] = sizes {
        return vec![search(0, limits)];
    }
    let share = PartitionLimits { memory: limits.memory / MEMORY_SHARES, ..limits };
    let mut answers: Vec<_> = if sizes.iter().map(|(calls, _)| calls).sum::<usize>() <= MAX_SERIAL_CALLS {
        (0..sizes.len()).map(|partition| search(partition, share)).collect()
    } else {
        // The largest go first, so that no thread is left with several of them at the end.
        let mut order: Vec<usize> = (0..sizes.len()).collect();
        order.sort_by_key(|partition| std::cmp::Reverse(sizes[*partition].0));
        let order = order.into_par_iter().with_max_len(1.max(sizes.len() / 1024));
        let mut numbered: Vec<_> = order.map(|partition| (partition, search(partition, share))).collect();
        numbered.sort_by_key(|(partition, _)| *partition);
        numbered.into_iter().map(|(_, answer)| answer).collect()
    };
    for (partition, answer) in answers.iter_mut().enumerate() {
        if matches!(answer.0, PartitionVerdict::Unknown { limit: Limit::Memory, .. }) {
            *answer = search(partition, limits);
        }
    }
    answers
}

fn failed_at(history: &dyn Partitions, partition: usize, answer: &PartitionVerdict) -> u64 {
    let end = |call: &usize| history.returned_at(partition, *call).unwrap_or(u64::MAX);
    match answer {
        PartitionVerdict::Invalid { core: Some((calls, _)), .. } => calls.iter().map(end).max().unwrap_or(u64::MAX),
        PartitionVerdict::Invalid { stuck: Some(stuck), .. } => end(stuck),
        _ => u64::MAX,
    }
}

fn violation(
    checker: &str,
    history: &dyn Partitions,
    wording: Wording,
    invalid: &[usize],
    answers: &[PartitionVerdict],
    limits: PartitionLimits,
) -> Report {
    let (explained, named) = invalid.split_at(invalid.len().min(MAX_EXPLAINED));
    let found: Vec<RenderedViolation> =
        explained.par_iter().map(|partition| history.explain(*partition, &answers[*partition], limits)).collect();
    if found.iter().any(|one| one.has_order == Some(true)) {
        return contradiction(checker, "the counterexample is linearizable");
    }
    let (count, noun) = match wording {
        Wording::Parts { already_valid } => (history.count() + already_valid, "part"),
        Wording::Registers => (history.count(), "register"),
    };
    let first = &found[0];
    let summary = match (wording, count) {
        (Wording::Parts { .. }, 1) => first.sentence.clone(),
        _ => format!("{} of {} not linearizable: {}", invalid.len(), text::count(count, noun), first.sentence),
    };
    let confirmed = first.has_order == Some(false);
    let mut report = Report::invalid(checker, summary).with_kind(NO_ORDER);
    for (at, one) in found.into_iter().enumerate() {
        match at {
            0 => (report.core, report.orders) = (one.operations, one.orders),
            _ => report.explanation.push(one.sentence),
        }
        report.explanation.extend(one.lines);
    }
    if !named.is_empty() {
        let names: Vec<String> = named.iter().map(|partition| history.name(*partition)).collect();
        report.explanation.push(format!("Also not linearizable: {}.", text::list(&names, MAX_NAMED)));
    }
    if limits.certify {
        note_certified(&mut report, confirmed);
    }
    report
}

fn note_certified(report: &mut Report, confirmed: bool) {
    report.set_metric("certified", f64::from(u8::from(confirmed)));
    if !confirmed {
        report.explanation.push("Not certified: the verifier did not finish within the budget.".into());
    }
}

fn contradiction(checker: &str, reason: &str) -> Report {
    let mut report =
        Report::unknown(checker, Class::Infrastructure, format!("The checker contradicts itself: {reason}."));
    report.explanation.push("This is a bug in Duress; the history may be valid or invalid.".into());
    report
}
