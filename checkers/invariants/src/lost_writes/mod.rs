//! Checks that a run's final reads show every acknowledged write that nothing overwrote.
//!
//! A model without real-time order can place the final reads before the writes, so it accepts a store that lost
//! everything. This check assumes only that the target settles within the recovery limit once all faults are healed.
//! During the final phase, the executor repeats the reads that a [`Ledger`] lists as stale. The checker replays the
//! history into another ledger, so both agree on which writes are missing.

mod ledger;
mod objects;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{AnomalyKind, Checker, Class, Obligation, Report, Run, RunView, Settings, recovery, text};
use duress_core::history::Phase;
use duress_core::plugin::{Opt, Opts, WorkloadScope};

use self::ledger::Finding;
pub use self::ledger::Ledger;
use self::objects::Cause;
use crate::describe::{abbreviate, describe_op};

/// The checker's name.
pub const NAME: &str = "lost-writes";

const COVERAGE: &str = "keys compared";

/// The maximum number of reads that a report describes.
const MAX_LISTED: usize = 8;

/// The option that turns the check off.
pub const ALLOW: Opt = Opt::flag(
    "allow",
    false,
    "Whether the final reads may miss acknowledged writes, as in a test of isolation alone or of keys that expire.",
);

const WRITE_ORDER: Opt = Opt::choice(
    "write_order",
    &[
        ("unknown", "the verdict is unknown, unless one session made both writes"),
        ("real-time", "the later write is lost"),
        ("any", "the target may order the writes either way, as with last-writer-wins"),
    ],
    "What it means if a register ends with a write that was acknowledged before another one began.",
);

/// The kind of object that a workload stores, which determines the meaning of its operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DataType {
    /// `write`, `cas` and `read`, or transactions.
    Registers,
    /// Lists and sets that only grow: `append`, `add` and `read`, or transactions.
    Collections,
    /// Sets with `add`, `remove` and `contains`.
    Memberships,
    /// `add` or `increment`, and `read`.
    Counters,
    /// `transfer`, and `read` of all balances.
    Accounts,
    /// `enqueue` and `dequeue`.
    Queues,
}

/// How a target orders two writes to a register that do not overlap in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriteOrder {
    /// Only the writes of one process through one node are known to keep their order.
    #[default]
    Unknown,
    /// The later write wins.
    RealTime,
    /// Either write may win.
    Any,
}

impl WriteOrder {
    /// The order that the checker's options state.
    pub fn from_options(options: &Opts) -> WriteOrder {
        match options.choice(WRITE_ORDER.name) {
            "real-time" => WriteOrder::RealTime,
            "any" => WriteOrder::Any,
            _ => WriteOrder::Unknown,
        }
    }
}

/// How the writes of one workload are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tracking {
    data: DataType,
    write_order: WriteOrder,
}

impl Tracking {
    /// Follows objects of this type.
    pub fn new(data: DataType, write_order: WriteOrder) -> Tracking {
        Tracking { data, write_order }
    }
}

/// The `lost-writes` checker.
#[derive(Clone, Debug)]
pub struct LostWrites {
    workloads: Vec<(WorkloadScope, Option<Tracking>)>,
    max_lag: Duration,
}

/// The entry in the list of checkers. It declares the options, and knows no workload.
pub static LISTED: LostWrites = LostWrites { workloads: Vec::new(), max_lag: Duration::ZERO };

impl LostWrites {
    /// Checks the workloads that have a [`Tracking`]. A read proves a loss only if it began at least `max_lag` after
    /// the start of the final phase.
    pub fn new(workloads: Vec<(WorkloadScope, Option<Tracking>)>, max_lag: Duration) -> LostWrites {
        LostWrites { workloads, max_lag }
    }

    /// `None` if no final read can be compared with a write. Other obligations cover that.
    fn compare(&self, run: &RunView<'_>) -> Option<Report> {
        if self.workloads.iter().all(|(_, tracking)| tracking.is_none()) {
            let summary = "Nothing to check: lost-writes needs a scenario whose workload stores and reads back data.";
            return Some(Report::unknown(NAME, Class::Inconclusive, summary));
        }
        let final_phase = run.phase_start(Phase::Final).filter(|_| !run.excerpt)?;
        let mut ledger = Ledger::new(&self.workloads);
        run.all_events().for_each(|event| ledger.record(&event.kind));
        let compared = Some(ledger.compared()).filter(|compared| *compared > 0)?;

        let waited = |one: &Finding<'_>| text::between(final_phase, run.operation(one.read.operation).invoked_at());
        let is_proven = |one: &Finding<'_>| one.miss.cause == Cause::Missing && waited(one) >= self.max_lag;
        let mut findings: Vec<Finding<'_>> = ledger.findings().collect();
        findings.sort_by_key(|one| (!is_proven(one), one.is_intact_elsewhere, one.miss.cause));
        let Some(first) = findings.first() else {
            let summary = format!("The final reads of {} show every acknowledged write.", text::count(compared, "key"));
            let mut report = Report::valid(NAME, summary);
            report.cover(COVERAGE, compared, compared);
            return Some(report);
        };
        let alike = findings.iter().filter(|one| is_proven(one) == is_proven(first));
        let alike: Vec<_> = alike.filter(|one| one.miss.cause == first.miss.cause).collect();
        let keys = alike.iter().map(|one| one.name).collect::<BTreeSet<_>>().len();
        let writes = alike.iter().flat_map(|one| &one.miss.updates).collect::<BTreeSet<_>>().len();
        let writes =
            if writes == 0 { "acknowledged updates".into() } else { text::count(writes, "acknowledged write") };
        let subject = format!("The final reads of {keys} of {} do not show {writes}", text::count(compared, "key"));

        let mut report = match is_proven(first) {
            true => Report::invalid(NAME, format!("{subject}, {} after recovery.", text::span(waited(first)))),
            false => Report::unknown(NAME, Class::Inconclusive, format!("{subject}, but {}.", doubt(first.miss.cause))),
        };
        report.cover(COVERAGE, compared, compared);
        report.explanation.extend(findings.iter().take(MAX_LISTED).map(|one| describe(run, one)));
        if findings.len() > MAX_LISTED {
            report.explanation.push(format!("{}.", text::count(findings.len() - MAX_LISTED, "more read")));
        }
        report
            .explanation
            .push(format!("If the target may lose writes, set `checkers: [{{kind: {NAME}, allow: true}}]`."));
        if !is_proven(first) {
            return Some(report);
        }
        report.core = first.miss.updates.first().copied().into_iter().chain([first.read.operation]).collect();
        let mut examples: Vec<&Finding<'_>> = alike;
        examples.dedup_by_key(|one| one.is_intact_elsewhere);
        let kinds = examples.into_iter().map(|one| {
            (if one.is_intact_elsewhere { AnomalyKind::Stale } else { AnomalyKind::Lost }, describe(run, one))
        });
        Some(recovery::allow_for_backlog(report.with_kinds(kinds), run.events))
    }
}

/// The reason why a read that is not a proof leaves the verdict open.
fn doubt(cause: Cause) -> &'static str {
    match cause {
        Cause::Missing => "no repeated read succeeded after `limits.recovery`, so a replica may only have lagged",
        Cause::OlderWrite => {
            "they show older writes, which the target may have ordered last; set the checker's `write_order`"
        }
        Cause::MaybeDeclined => "the target may acknowledge transfers that it declines for lack of funds",
        Cause::Unreadable => "their results may be incomplete or of another type; check the client's `read`",
    }
}

fn describe(run: &RunView<'_>, Finding { name, node, read, miss, is_intact_elsewhere }: &Finding<'_>) -> String {
    let object = match (&name.key, &name.part) {
        (Some(key), Some(element)) => format!("Element {element} of key {key}"),
        (Some(key), None) => format!("Key {key}"),
        (None, Some(account)) => format!("Account {account}"),
        (None, None) => "The object".into(),
    };
    let at = run.operation(read.operation).invoked_at();
    let missing = match miss.updates[..] {
        [] => "which the acknowledged updates do not add up to".into(),
        [only] => format!("without {}", describe_op(&run.operation(only).cloned())),
        [first, ..] => {
            format!("without {} and {} more", describe_op(&run.operation(first).cloned()), miss.updates.len() - 1)
        }
    };
    let elsewhere = if *is_intact_elsewhere { " Another node is up to date." } else { "" };
    format!("{object} read {} on {node} at {at}, {missing}.{elsewhere}", abbreviate(&read.result))
}

impl Checker for LostWrites {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the final reads of a run show every acknowledged write that nothing overwrote"
    }

    fn options(&self) -> &'static [Opt] {
        &[ALLOW, WRITE_ORDER]
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        // `read-back` owes the evidence that the keys were read.
        let input = Evidence::new(Obligation::Input { checker: NAME.into() }, None);
        self.compare(run).unwrap_or_else(|| Report::silent(NAME)).with(input)
    }
}
