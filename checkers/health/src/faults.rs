//! Checks that faults took effect. Otherwise a valid verdict would mean nothing.

use duress_checker_api::{Checker, Class, FaultSpan, Report, Run, Settings, text};
use duress_core::history::fault_names::standard_description;
use duress_core::history::{Operation, Phase, Stage};

/// The maximum number of problems in the explanation.
const MAX_LISTED: usize = 20;

/// The metric by which evidence says that a disk fault hit disks that the target does not use.
const UNUSED_DISKS: &str = "unused_disks";
/// The metric by which evidence says that it names paths that a power loss changed.
const PATHS_LOST: &str = "paths_lost";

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

    fn judge(&self, run: &Run<'_>, _: &Settings) -> Report {
        if run.faults.is_empty() {
            let mut report = Report::valid(self.name(), "No faults were injected.");
            report.set_metric("faults", 0.0);
            report.cover("faults injected", 0, 0);
            return report;
        }
        let problems: Vec<String> = run.faults.iter().filter_map(verification_problem).collect();
        let exercised = exercised(run);
        let faults = text::count(run.faults.len(), "fault");
        let mut report = if let Some(first) = problems.first() {
            let n = problems.len();
            let summary = match run.faults.len() {
                1 => first.clone(),
                _ => format!("{n} of {faults} not verified: {first}"),
            };
            Report::unknown(self.name(), Class::Inconclusive, summary)
        } else if exercised == 0 {
            Report::unknown(
                self.name(),
                Class::Inconclusive,
                "The workload was never exercised under a fault: no operation overlapped an active fault.",
            )
        } else {
            let ops = text::count(exercised, "operation");
            Report::valid(self.name(), format!("{faults} verified and healed; {ops} overlapped a fault."))
        };
        // The summary already shows a single problem.
        report.explanation.extend(problems.iter().take(MAX_LISTED).filter(|_| problems.len() > 1).cloned());
        if problems.len() > MAX_LISTED {
            report.explanation.push(format!("… and {} more.", problems.len() - MAX_LISTED));
        }
        explain_losses(run, &mut report);
        let lasting = run.faults.iter().filter(|fault| LASTING.contains(&fault.kind.as_str()));
        report.tables.extend(crate::action_table::table(lasting));
        let scheduled: Vec<&FaultSpan> = run.faults.iter().filter(|fault| is_scheduled(fault)).collect();
        let injected = scheduled.iter().filter(|fault| fault.start.is_some() && not_injected(fault).is_none());
        report.cover("faults injected", injected.count(), scheduled.len());
        report.set_metric("faults", run.faults.len() as f64);
        report.set_metric("unproven", problems.len() as f64);
        report.set_metric("operations_under_faults", exercised as f64);
        report
    }
}

/// Faults outside the schedule, such as a node's own exit, are numbered above `u32::MAX`.
fn is_scheduled(fault: &FaultSpan) -> bool {
    u32::try_from(fault.fault).is_ok()
}

/// The kind of a fault that was given up, and the reason.
fn not_injected(fault: &FaultSpan) -> Option<(&str, &str)> {
    let mut failed = fault.evidence.iter().filter(|evidence| evidence.stage == Stage::Start && !evidence.proven);
    failed.find_map(|evidence| evidence.what.split_once(": not injected: "))
}

/// Adds the evidence of power losses that destroyed something: it names the paths, which often explain a violation.
fn explain_losses(run: &Run<'_>, report: &mut Report) {
    let evidence = run.faults.iter().flat_map(|fault| &fault.evidence);
    let losses: Vec<_> = evidence.filter(|evidence| evidence.measured.contains_key(PATHS_LOST)).collect();
    for loss in losses.iter().take(MAX_LISTED) {
        // The paths follow the results of the probes.
        let paths = loss.what.split_once("; unsynced changes lost: ").map_or(loss.what.as_str(), |(_, paths)| paths);
        report.explanation.push(format!("Fault {} (power-loss) lost unsynced changes: {paths}.", loss.fault));
    }
    if losses.len() > MAX_LISTED {
        report.explanation.push(format!("The history has {} more such power losses.", losses.len() - MAX_LISTED));
    }
}

/// The reason why a fault is unverified, if it is.
fn verification_problem(fault: &FaultSpan) -> Option<String> {
    let description = standard_description(&fault.what);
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
    if let Some((kind, reason)) = not_injected(fault) {
        return Some(format!("fault {} ({kind}) was not injected: {reason}.", fault.fault));
    }
    if fault.start.is_none() {
        return because("was never injected.".into());
    }
    // Report contradicting evidence first, because it explains why other evidence is missing.
    for (stage, claim) in [(Stage::Start, "taken effect"), (Stage::End, "been healed")] {
        if let Some(against) = fault.evidence.iter().find(|e| e.stage == stage && !e.proven) {
            if against.measured.contains_key(UNUSED_DISKS) {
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
fn exercised(run: &Run<'_>) -> usize {
    // All later operations test the state that a lasting fault or a fault during start-up has left.
    let main = run.phase_start(Phase::Main);
    let end = |fault: &FaultSpan| {
        let lasts = LASTING.contains(&fault.kind.as_str()) || is_scheduled(fault) && fault.start < main;
        fault.end.filter(|_| !lasts).unwrap_or(run.end)
    };
    // Faults may overlap: count on the union of their spans.
    let mut spans: Vec<_> = run.faults.iter().filter_map(|f| Some((f.start?, end(f)))).collect();
    spans.sort_unstable();
    let mut union: Vec<(_, _)> = Vec::new();
    for (start, end) in spans {
        match union.last_mut() {
            Some((_, last)) if start <= *last => *last = end.max(*last),
            _ => union.push((start, end)),
        }
    }
    let under = |operation: &&Operation| {
        let ended = operation.completed_at().unwrap_or(run.end);
        let before = union.partition_point(|(start, _)| *start <= ended);
        before > 0 && union[before - 1].1 >= operation.invoked_at()
    };
    run.operations.iter().filter(under).count()
}
