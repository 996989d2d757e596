//! The verdict on a request: levels, Elle's other models, and prohibited or allowed anomalies.

mod repeats;
mod searches;
mod waive;

use std::time::Instant;

use duress_checker_api::isolation::rules::{Anomalies, ModelFit, ORDERS};
use duress_checker_api::isolation::{KeyOrder, Level, Levels, Order, Phenomenon};

use crate::anomaly::Anomaly;
use crate::check::{IsolationReport, UndecidedReason, check_requested, check_within};
use crate::history::{TransactionHistory, TransactionKind};
use crate::limits::Bounds;
use crate::read::Read;

/// The resources for one decision.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    pub(crate) bounds: Bounds,
    pub(crate) certify: bool,
    /// Whether levels that were not requested are checked afterwards.
    pub(crate) survey: bool,
}

impl Effort {
    /// A deadline, a memory budget in bytes for searches, and whether [`IsolationReport::order`] is wanted.
    pub fn new(until: Option<Instant>, memory: usize, certify: bool) -> Effort {
        Effort { bounds: Bounds { until, memory }, certify, survey: true }
    }
}

/// Whether a history meets a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history meets the request.
    Valid,
    /// The history violates the request.
    Invalid,
    /// The check ended without an answer.
    Unknown(Undecided),
}

/// The reason for an unknown verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Undecided {
    /// The deadline passed.
    Time,
    /// The search for a version order exceeded the memory budget.
    Memory,
    /// The request needs real-time order, and the history has none.
    NoTimes,
    /// An anomaly that is not prohibited can hide one that is.
    Masked,
    /// A requested model is only decided through this stronger level, which is violated.
    StrongerViolated(Level),
}

/// The result of [`decide`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Decision {
    pub verdict: Verdict,
    /// The levels and anomalies that were found.
    pub report: IsolationReport,
    /// Valid: the levels and models that hold. Otherwise those that are violated or undecided. Empty if the verdict
    /// rests on prohibited anomalies alone.
    pub subjects: Vec<&'static str>,
    /// Indices into `report.anomalies` of those that violate the request.
    pub violations: Vec<usize>,
    /// Sentences that qualify the verdict.
    pub notes: Vec<String>,
    /// Whether some read had several possible writers.
    pub ambiguous: bool,
}

/// Decides whether a history meets `request`. Afterwards `read` holds the history that the report's evidence refers to:
/// waived reads are blanked, and each read of a repeated value is attributed to one write.
pub fn decide(read: &mut Read<'_>, request: Levels, effort: Effort) -> Decision {
    match read.repeats.take() {
        Some(restoring) => repeats::search(read, &restoring, request, effort),
        None => evaluate(&mut read.history, request, effort),
    }
}

/// A request, expanded into the levels and anomalies to check.
struct Plan {
    /// Levels whose violation makes the history invalid.
    required: Levels,
    /// Levels that prove the absence of prohibited anomalies.
    probes: Levels,
    /// Levels that imply a requested model.
    sufficient: Levels,
    prohibited: Anomalies,
    allowed: Anomalies,
}

impl Plan {
    fn new(request: Levels, kind: TransactionKind) -> Plan {
        let rules = request.rules();
        let none = Levels::default();
        let prohibited = rules.prohibited;
        let allowed = rules.allowed;
        let mut plan = Plan { required: request.iter().collect(), probes: none, sufficient: none, prohibited, allowed };
        for model in rules.models() {
            let levels = if model.fit == ModelFit::Sufficient { &mut plan.sufficient } else { &mut plan.required };
            *levels = levels.union(model.levels.iter().copied().collect());
            plan.prohibited = plan.prohibited.union(model.prohibited);
        }
        if kind == TransactionKind::Register && rules.keys >= KeyOrder::Sequential {
            plan.prohibited = plan.prohibited.union(Anomalies::up_to(&[Phenomenon::IncompatibleOrder], Order::Free));
        }
        let all = Phenomenon::ALL.into_iter().flat_map(|phenomenon| ORDERS.map(|order| (phenomenon, order)));
        let prohibited = all.filter(|(phenomenon, order)| plan.prohibited.contains(*phenomenon, *order));
        plan.probes = prohibited.filter_map(|(phenomenon, order)| probe(phenomenon, order)).collect();
        plan
    }

    fn levels(&self) -> Levels {
        self.required.union(self.probes).union(self.sufficient)
    }

    fn allows(&self, anomaly: &Anomaly) -> bool {
        self.allowed.contains(anomaly.phenomenon, anomaly.order)
    }

    fn prohibits(&self, anomaly: &Anomaly) -> bool {
        self.prohibited.contains(anomaly.phenomenon, anomaly.order) && !self.allows(anomaly)
    }

    /// Replaces each level that rules out an allowed anomaly of `report` by the weaker levels that do not. Returns
    /// whether there was such a level.
    fn lower(&mut self, report: &IsolationReport) -> bool {
        let allowed = report.anomalies.iter().filter(|anomaly| self.allows(anomaly));
        let lost = allowed.map(|anomaly| anomaly.level().implying()).fold(Levels::default(), Levels::union);
        if !self.levels().iter().any(|level| lost.contains(level)) {
            return false;
        }
        for levels in [&mut self.required, &mut self.probes, &mut self.sufficient] {
            let kept: Levels =
                levels.iter().flat_map(|level| level.implied().iter()).filter(|level| !lost.contains(*level)).collect();
            *levels = kept.strongest().into_iter().collect();
        }
        true
    }
}

/// The level that is checked to find an anomaly. `None` if every check finds it, or [`searches`] does.
fn probe(phenomenon: Phenomenon, order: Order) -> Option<Level> {
    use Phenomenon::*;
    match (phenomenon, order) {
        (CausalityViolation, Order::Free) => Some(Level::ReadAtomic),
        (NonMonotonicView | FracturedRead | CausalityViolation, Order::RealTime) => None,
        (NonMonotonicView | FracturedRead | CausalityViolation, _)
        | (GSingle | GNonadjacent | G2Item | NoVersionOrder | NoSnapshots | NoSerialOrder, _) => {
            Some(phenomenon.level(order))
        }
        _ => None,
    }
}

/// [`decide`] for a history in which every read has one possible writer.
pub(crate) fn evaluate(history: &mut TransactionHistory, request: Levels, effort: Effort) -> Decision {
    let Effort { bounds, certify, survey } = effort;
    let mut plan = Plan::new(request, history.kind);
    let mut notes = waive::blank_reads(history, plan.allowed);
    if history.kind == TransactionKind::Register {
        // A cycle of writes and session or real-time edges needs the write dependencies that reads reveal.
        let needs_writes = plan.prohibited.contains(Phenomenon::G0, Order::Session);
        history.key_order =
            request.key_order().max(if needs_writes { KeyOrder::WritesFollowReads } else { KeyOrder::Unknown });
    }
    let ruled_out = plan.required.iter().map(Level::implied).fold(Levels::default(), Levels::union);
    let check = if survey { check_requested } else { check_within };
    let mut report = check(history, plan.levels(), bounds, certify);
    let mut is_lowered = false;
    // Each round removes a level, so there are at most as many rounds as levels.
    while plan.lower(&report) {
        is_lowered = true;
        let lowered = check_within(history, plan.levels(), bounds, certify);
        (report.holds, report.violated) = (report.holds.union(lowered.holds), report.violated.union(lowered.violated));
        report.doubt = lowered.doubt;
        lowered.anomalies.into_iter().for_each(|anomaly| add(&mut report, anomaly));
    }
    let violates =
        |anomaly: &Anomaly| plan.prohibits(anomaly) || ruled_out.contains(anomaly.level()) && !plan.allows(anomaly);
    let mut undecided = None;
    if !report.anomalies.iter().any(violates) {
        match searches::find(history, &report, plan.prohibited, plan.allowed, bounds) {
            Ok(found) => found.into_iter().for_each(|anomaly| add(&mut report, anomaly)),
            Err(reason) => undecided = Some(reason),
        }
    }
    if history.key_order == KeyOrder::Linearizable && !history.timed {
        undecided = Some(Undecided::NoTimes);
    }
    let violations: Vec<usize> = (0..report.anomalies.len()).filter(|at| violates(&report.anomalies[*at])).collect();
    let verdict = if !violations.is_empty() || plan.required.iter().any(|level| report.violated.contains(level)) {
        Verdict::Invalid
    } else {
        undecided.or_else(|| open_question(&plan, &report)).map_or(Verdict::Valid, Verdict::Unknown)
    };
    let mut subjects = subjects(request, verdict, &report, &violations);
    if verdict == Verdict::Valid && is_lowered {
        let allowed: Vec<String> =
            report.anomalies.iter().filter(|anomaly| plan.allows(anomaly)).map(Anomaly::name).collect();
        notes.push(format!(
            "Allowed: {}. An allowed anomaly can hide others among the same transactions, so only weaker levels are confirmed.",
            allowed.join(", ")
        ));
        subjects = plan.required.iter().map(Level::name).collect();
    }
    for model in request.rules().models().filter(|_| verdict == Verdict::Valid) {
        if let ModelFit::Without(unchecked) = model.fit {
            notes.push(format!("As in Elle, the check of {} does not look for {unchecked}.", model.names[0]));
        }
    }
    Decision { verdict, report, subjects, violations, notes, ambiguous: false }
}

/// Adds an anomaly, unless the report has one of the same name.
fn add(report: &mut IsolationReport, anomaly: Anomaly) {
    report.violated = report.violated.union(anomaly.level().implying());
    if !report.anomalies.iter().any(|known| (known.phenomenon, known.order) == (anomaly.phenomenon, anomaly.order)) {
        report.anomalies.push(anomaly);
    }
}

/// Why a history without violations is not known to be valid.
fn open_question(plan: &Plan, report: &IsolationReport) -> Option<Undecided> {
    let level = plan.levels().iter().find(|level| !report.holds.contains(*level))?;
    Some(match report.doubt {
        _ if report.violated.contains(level) && plan.sufficient.contains(level) => Undecided::StrongerViolated(level),
        _ if report.violated.contains(level) => Undecided::Masked,
        Some(UndecidedReason::NoTimes) => Undecided::NoTimes,
        Some(UndecidedReason::Unordered) => Undecided::Memory,
        Some(UndecidedReason::OutOfTime) | None => Undecided::Time,
    })
}

/// The requested levels and models that a verdict is about.
fn subjects(request: Levels, verdict: Verdict, report: &IsolationReport, violations: &[usize]) -> Vec<&'static str> {
    let violations = || violations.iter().map(|at| &report.anomalies[*at]);
    let is_violated = |level: Level| report.violated.contains(level);
    let levels = match verdict {
        Verdict::Valid => request.weakest(),
        Verdict::Invalid => request.iter().filter(|level| is_violated(*level)).collect(),
        Verdict::Unknown(_) => request.iter().filter(|level| !report.holds.contains(*level)).collect(),
    };
    let models = request.rules().models().filter(|model| {
        let is_broken = model.fit != ModelFit::Sufficient && model.levels.iter().copied().any(is_violated)
            || violations().any(|anomaly| model.prohibited.contains(anomaly.phenomenon, anomaly.order));
        !model.levels.is_empty() && (verdict != Verdict::Invalid || is_broken)
    });
    levels.into_iter().map(Level::name).chain(models.map(|model| model.names[0])).collect()
}
