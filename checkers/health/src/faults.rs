//! Checks that faults took effect. Otherwise a valid verdict would mean nothing.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, FaultSpan, Obligation, Report, Run, RunView, Settings, text};
use duress_core::history::fault_details::FaultDetails;
use duress_core::history::{self, OperationRef, Phase, Stage};
use duress_core::seed::Seed;
use smol_str::SmolStr;

/// The maximum number of problems in the explanation.
const MAX_LISTED: usize = 20;

/// The metric by which evidence says that a disk fault hit disks that the target does not use.
const UNUSED_DISKS: &str = "unused_disks";
/// The metric by which evidence says that it names paths that a power loss changed.
const PATHS_LOST: &str = "paths_lost";

/// The metric by which evidence says that a fault worked, but met none of the target's calls or connections.
const IDLE: &str = "idle";
/// A random plan can draw a fault for an idle node by chance. If this many of a kind are all idle, the scenario is the
/// likely cause.
const MAX_IDLE_DRAWS: usize = 3;

/// The kinds of faults whose effect outlasts them.
const LASTING: [&str; 8] =
    ["action", "add-node", "remove-node", "replace-node", "upgrade", "wipe", "restore", "damage"];

/// Checks that each fault was shown by measurement to have taken effect and to have been healed,
/// and that the workload was exercised under them.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultsVerified;

impl Checker for FaultsVerified {
    fn name(&self) -> &'static str {
        "faults-proven"
    }

    fn about(&self) -> &'static str {
        "every fault was verified after injection and after healing: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::FaultsVerified, Obligation::MembersCovered, Obligation::FaultsExercised]
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        // Without a plan, no single fault is known to be required.
        examine(run, &BTreeMap::new(), &[], true, true)
    }
}

/// [`FaultsVerified`] for a known plan, which also notices the faults of which the history has no trace.
pub struct PlannedFaults {
    /// The number of faults of each kind that must be injected, if the schedule has that kind.
    pub minimum: BTreeMap<&'static str, usize>,
    /// The kind of each fault in the schedule of a seed.
    pub schedule: Box<dyn Fn(Seed) -> Vec<&'static str> + Send + Sync>,
    /// Whether the seed draws the faults, which are otherwise scripted.
    pub is_random: bool,
    /// Whether the workload has operations that could overlap a fault.
    pub has_operations: bool,
}

impl Checker for PlannedFaults {
    fn name(&self) -> &'static str {
        FaultsVerified.name()
    }

    fn about(&self) -> &'static str {
        FaultsVerified.about()
    }

    fn obligations(&self) -> Vec<Obligation> {
        let injected = self.minimum.keys().map(|kind| Obligation::FaultsInjected { fault: (*kind).into() });
        FaultsVerified.obligations().into_iter().chain(injected).collect()
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        examine(
            run,
            &self.minimum,
            &(self.schedule)(Seed(run.header.as_ref().map_or(0, |header| header.seed))),
            self.is_random,
            self.has_operations,
        )
    }
}

fn examine(
    run: &RunView<'_>,
    minimum: &BTreeMap<&str, usize>,
    schedule: &[&str],
    is_random: bool,
    has_operations: bool,
) -> Report {
    let is_uncounted = |fault: &&FaultSpan| {
        is_idle(fault) && (is_random && is_idle_by_chance(run, fault) || verification_problem(fault).is_none())
    };
    let (uncounted, counted): (Vec<_>, Vec<_>) = run.faults.iter().partition(is_uncounted);
    let problems: Vec<String> = counted.into_iter().filter_map(verification_problem).collect();
    let exercised = exercised(run);
    let faults = text::count(run.faults.len(), "fault");
    let summary = match run.faults.len() {
        0 => "No faults were injected.".into(),
        all => {
            let verified = text::count(all - uncounted.len(), "fault");
            format!("{verified} verified and healed; {} overlapped a fault.", text::count(exercised, "operation"))
        }
    };
    let mut report = Report::valid(FaultsVerified.name(), summary);
    // The summary already shows a single problem.
    report.explanation.extend(problems.iter().take(MAX_LISTED).filter(|_| problems.len() > 1).cloned());
    if problems.len() > MAX_LISTED {
        report.explanation.push(format!("… and {} more.", problems.len() - MAX_LISTED));
    }
    let undrawn = minimum.keys().filter(|kind| !schedule.contains(kind));
    report.explanation.extend(undrawn.map(|kind| format!("The plan drew no {kind} fault for this seed.")));
    if !uncounted.is_empty() {
        let kinds = Vec::from_iter(uncounted.iter().map(|fault| fault.kind.as_str()).collect::<BTreeSet<_>>());
        let count = uncounted.len();
        let kinds = kinds.join(", ");
        report.caveats.push(format!("{count} of {faults} met no call or connection, and tested nothing: {kinds}."));
    }
    explain_losses(run, &mut report);
    if let Some(model) = disk_model(run) {
        report.caveats.push(format!("Power losses used the {model} disk model."));
    }
    let lasting = run.faults.iter().filter(|fault| LASTING.contains(&fault.kind.as_str()));
    report.tables.extend(crate::action_table::table(lasting));
    report.cover("faults injected", 0, 0);
    if !uncounted.is_empty() {
        report.cover("faults effective", run.faults.len() - uncounted.len(), run.faults.len());
    }
    report.set_metric("faults", run.faults.len() as f64);
    if !run.faults.is_empty() {
        report.set_metric("unproven", problems.len() as f64);
        report.set_metric("operations_under_faults", exercised as f64);
    }

    let unverified = problems.first().map(|first| match run.faults.len() {
        1 => first.clone(),
        _ => format!("{} of {faults} not verified: {first}", problems.len()),
    });
    let unexercised = (has_operations && exercised == 0 && run.faults.iter().any(FaultSpan::is_injected))
        .then(|| "The workload was never exercised under a fault: no operation overlapped an active fault.".into());
    let evidence = [
        Evidence::new(Obligation::FaultsVerified, unverified),
        Evidence::new(Obligation::MembersCovered, run.faults.iter().find_map(skipped_members)),
        Evidence::new(Obligation::FaultsExercised, unexercised),
    ];
    evidence.into_iter().chain(injections(run, minimum, schedule)).fold(report, Report::with)
}

/// For each kind, the injected faults out of those in the schedule.
fn injections(run: &RunView<'_>, minimum: &BTreeMap<&str, usize>, schedule: &[&str]) -> Vec<Evidence> {
    let scheduled = || run.faults.iter().filter(|fault| is_scheduled(fault));
    // The history stands in for an unknown schedule.
    let recorded: Vec<&str> = scheduled().map(|fault| fault.kind.as_str()).collect();
    let planned = if recorded.len() > schedule.len() { &recorded } else { schedule };
    let mut totals: BTreeMap<&str, usize> = minimum.keys().map(|kind| (*kind, 0)).collect();
    planned.iter().for_each(|kind| *totals.entry(kind).or_default() += 1);
    let evidence = |(kind, total): (&str, usize)| {
        let injected = scheduled().filter(|fault| fault.kind == kind && fault.is_injected()).count();
        // A seed may draw no fault of some kind, but a plan that draws none at all tests nothing.
        let is_owed = total > 0 || planned.is_empty();
        let shortfall = minimum.get(kind).is_some_and(|minimum| is_owed && injected < *minimum).then(|| match total {
            0 => "The run is too short for the plan to draw a fault.".into(),
            _ => {
                format!("The run injected {injected} of {}.", text::count(total, &format!("{kind} fault")))
            }
        });
        Evidence::new(Obligation::FaultsInjected { fault: kind.into() }, shortfall).with_counts(injected, total)
    };
    totals.into_iter().map(evidence).collect()
}

/// Faults outside the schedule, such as a node's own exit, are numbered above `u32::MAX`.
fn is_scheduled(fault: &FaultSpan) -> bool {
    u32::try_from(fault.fault).is_ok()
}

/// The fault's first evidence with this metric.
fn marked<'f>(fault: &'f FaultSpan, metric: &str) -> Option<&'f history::Evidence> {
    fault.evidence.iter().find(|evidence| evidence.measured.contains_key(metric))
}

/// Whether a fault met nothing, and has no other problem.
fn is_idle(fault: &FaultSpan) -> bool {
    marked(fault, IDLE).is_some() && fault.evidence.iter().all(|one| one.proven || one.measured.contains_key(IDLE))
}

/// Whether an idle fault of a random plan is like one that the seed did not draw.
fn is_idle_by_chance(run: &RunView<'_>, idle: &FaultSpan) -> bool {
    let scheduled = || run.faults.iter().filter(|fault| is_scheduled(fault));
    let alike = || scheduled().filter(|fault| fault.kind == idle.kind);
    !alike().all(is_idle) || alike().count() < MAX_IDLE_DRAWS && !scheduled().all(is_idle)
}

fn skipped_members(fault: &FaultSpan) -> Option<String> {
    let skipped = marked(fault, history::Evidence::MEMBERS_SKIPPED)?.measured[history::Evidence::MEMBERS_SKIPPED];
    let name = fault.what.clone();
    let members = text::count(skipped as usize, "selected member");
    Some(format!("Fault {} ({name}) left out {members} that another fault kept down.", fault.fault))
}

/// The disk model of the run's power losses, if it has any. They share one model.
fn disk_model(run: &RunView<'_>) -> Option<SmolStr> {
    run.faults.iter().find(|fault| fault.kind == "power-loss")?;
    FaultDetails::all(run.events).into_iter().find_map(|details| details.disk_model)
}

/// Adds the evidence of power losses that destroyed something: it names the paths, which often explain a violation.
fn explain_losses(run: &RunView<'_>, report: &mut Report) {
    let evidence = run.faults.iter().flat_map(|fault| &fault.evidence);
    let losses: Vec<_> = evidence.filter(|evidence| evidence.measured.contains_key(PATHS_LOST)).collect();
    for loss in losses.iter().take(MAX_LISTED) {
        report.explanation.push(format!("Fault {} (power-loss): {}.", loss.fault, loss.what));
    }
    if losses.len() > MAX_LISTED {
        report.explanation.push(format!("The history has {} more such power losses.", losses.len() - MAX_LISTED));
    }
}

/// The reason why a fault is unverified, if it is.
fn verification_problem(fault: &FaultSpan) -> Option<String> {
    let description = fault.what.clone();
    let name = if fault.what.is_empty() { "(never injected)" } else { &description };
    // The number of an unscheduled fault means nothing to the user.
    let scheduled = is_scheduled(fault);
    let because = |reason: String| {
        Some(if scheduled {
            format!("fault {} ({name}) {reason}", fault.fault)
        } else {
            format!("\"{name}\" {reason}")
        })
    };
    if !scheduled && fault.kind == "exit" {
        return Some(format!("{}; no scheduled fault explains the exit.", name.trim_end_matches('.')));
    }
    if let Some(abandoned) = marked(fault, history::Evidence::NOT_INJECTED) {
        return Some(format!("fault {}: {}.", fault.fault, abandoned.what));
    }
    if fault.start.is_none() {
        return because("was never injected.".into());
    }
    // Report contradicting evidence first, because it explains why other evidence is missing.
    for (stage, claim) in [(Stage::Start, "taken effect"), (Stage::End, "been healed")] {
        if let Some(against) = fault.evidence.iter().find(|e| e.stage == stage && !e.proven) {
            if [UNUSED_DISKS, IDLE].iter().any(|metric| against.measured.contains_key(*metric)) {
                return because(format!("tested nothing: {}.", against.what.trim_end_matches('.')));
            }
            if against.what == fault.what {
                return because(format!("was not verified to have {claim}."));
            }
            return because(format!("was not verified to have {claim}: {}.", against.what.trim_end_matches('.')));
        }
    }
    if fault.end.is_none() {
        return because("was never healed.".into());
    }
    for (stage, claim) in [(Stage::Start, "took effect"), (Stage::End, "was healed")] {
        if !fault.evidence.iter().any(|e| e.stage == stage) {
            return because(format!("has no evidence that it {claim}."));
        }
    }
    None
}

/// The number of operations that overlap an active fault. Operations in flight at the injection count: they are the
/// most exposed, and after a crash of most nodes no client may be free to start another.
fn exercised(run: &RunView<'_>) -> usize {
    // All later operations test the state that a lasting fault or a fault during start-up has left.
    let main = run.phase_start(Phase::Main);
    let end = |fault: &FaultSpan| {
        let duration = LASTING.contains(&fault.kind.as_str()) || is_scheduled(fault) && fault.start < main;
        fault.end.filter(|_| !duration).unwrap_or(run.end)
    };
    // Faults may overlap: count on the union of their spans.
    let mut spans: Vec<_> =
        run.faults.iter().filter(|f| f.is_injected()).filter_map(|f| Some((f.start?, end(f)))).collect();
    spans.sort();
    let mut union: Vec<(_, _)> = Vec::new();
    for (start, end) in spans {
        match union.last_mut() {
            Some((_, last)) if start <= *last => *last = end.max(*last),
            _ => union.push((start, end)),
        }
    }
    // Successive operations mostly have the same next span.
    let mut next = 0;
    let under = |operation: &OperationRef<'_>| {
        let is_over = |(_, end): &(_, _)| *end < operation.invoked_at();
        if union.get(next).is_some_and(is_over) || union[..next].last().is_some_and(|span| !is_over(span)) {
            next = union.partition_point(is_over);
        }
        union.get(next).is_some_and(|(start, _)| *start <= operation.completed_at().unwrap_or(run.end))
    };
    if union.is_empty() { 0 } else { run.operations().filter(under).count() }
}
