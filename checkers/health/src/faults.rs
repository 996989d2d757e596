//! Checks that faults took effect. Otherwise a valid verdict would mean nothing.

use duress_checker_api::{Class, FaultSpan, Judge, Report, Run, Settings, text};
use duress_core::history::{Operation, Stage};

/// The maximum number of problems in the explanation.
const SHOWN: usize = 20;

/// The metric by which evidence says that a disk fault hit disks that the target does not use.
const UNUSED_DISKS: &str = "unused_disks";
/// The metric by which evidence says that it names paths that a power loss changed.
const PATHS_LOST: &str = "paths_lost";

/// Checks that each fault was shown by measurement to have taken effect and to have been healed,
/// and that the workload was exercised under them.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultsProven;

impl Judge for FaultsProven {
    fn name(&self) -> &'static str {
        "faults-proven"
    }

    fn about(&self) -> &'static str {
        "every fault was shown to have taken effect, and to have been healed: any operations"
    }

    fn judge(&self, run: &Run<'_>, _: &Settings) -> Report {
        if run.faults.is_empty() {
            let mut report = Report::valid(self.name(), "No faults were injected.");
            report.figure("faults", 0.0);
            report.cover("faults injected", 0, 0);
            return report;
        }
        let doubts: Vec<String> = run.faults.iter().filter_map(doubt).collect();
        let exercised = exercised(run);
        let faults = text::count(run.faults.len(), "fault");
        let mut report = if let Some(first) = doubts.first() {
            let n = doubts.len();
            let said = match run.faults.len() {
                1 => first.clone(),
                _ => format!("{n} of {faults} not proven: {first}"),
            };
            Report::unknown(self.name(), Class::Inconclusive, said)
        } else if exercised == 0 {
            Report::unknown(
                self.name(),
                Class::Inconclusive,
                "The workload was never exercised under a fault: no operation was under way while one was in force.",
            )
        } else {
            let ops = text::count(exercised, "operation");
            Report::valid(self.name(), format!("{faults} proven and healed; {ops} ran while one was in force."))
        };
        // The summary already shows a single problem.
        report.explanation.extend(doubts.iter().take(SHOWN).filter(|_| doubts.len() > 1).cloned());
        if doubts.len() > SHOWN {
            report.explanation.push(format!("… and {} more.", doubts.len() - SHOWN));
        }
        explain_losses(run, &mut report);
        let scheduled: Vec<&FaultSpan> = run.faults.iter().filter(|fault| is_scheduled(fault)).collect();
        let injected = scheduled.iter().filter(|fault| fault.start.is_some() && not_injected(fault).is_none());
        report.cover("faults injected", injected.count(), scheduled.len());
        report.figure("faults", run.faults.len() as f64);
        report.figure("unproven", doubts.len() as f64);
        report.figure("operations_under_faults", exercised as f64);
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
    for loss in losses.iter().take(SHOWN) {
        // The paths follow the results of the probes.
        let paths = loss.what.split_once("; unsynced changes lost: ").map_or(loss.what.as_str(), |(_, paths)| paths);
        report.explanation.push(format!("Fault {} (power-loss) lost unsynced changes: {paths}.", loss.fault));
    }
    if losses.len() > SHOWN {
        report.explanation.push(format!("The history has {} more such power losses.", losses.len() - SHOWN));
    }
}

/// The reason why a fault is unverified, if it is.
fn doubt(fault: &FaultSpan) -> Option<String> {
    let name = if fault.what.is_empty() { "(never applied)" } else { &fault.what };
    // The number of an unscheduled fault means nothing to the user.
    let scheduled = is_scheduled(fault);
    let because = |why: String| {
        Some(if scheduled { format!("fault {} ({name}) {why}", fault.fault) } else { format!("\"{name}\" {why}") })
    };
    if !scheduled && fault.kind == "exit" {
        return Some(format!("{}, and no fault of the schedule had ended it.", name.trim_end_matches('.')));
    }
    if let Some((kind, why)) = not_injected(fault) {
        return Some(format!("fault {} ({kind}) was not injected: {why}.", fault.fault));
    }
    if fault.start.is_none() {
        return because("was never applied.".into());
    }
    // Report contradicting evidence first, because it explains why other evidence is missing.
    for (stage, claim) in [(Stage::Start, "taken effect"), (Stage::End, "been healed")] {
        if let Some(against) = fault.evidence.iter().find(|e| e.stage == stage && !e.proven) {
            if against.measured.contains_key(UNUSED_DISKS) {
                return because(format!("tested nothing: {}.", against.what.trim_end_matches('.')));
            }
            if against.what == fault.what {
                return because(format!("was not shown to have {claim}."));
            }
            return because(format!("was not shown to have {claim}: {}.", against.what.trim_end_matches('.')));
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
    // Faults may overlap: count on the union of their spans.
    let mut spans: Vec<_> = run.faults.iter().filter_map(|f| Some((f.start?, f.end.unwrap_or(run.end)))).collect();
    spans.sort_unstable();
    let mut union: Vec<(_, _)> = Vec::new();
    for (start, end) in spans {
        match union.last_mut() {
            Some((_, last)) if start <= *last => *last = end.max(*last),
            _ => union.push((start, end)),
        }
    }
    let under = |operation: &&Operation| {
        let ended = operation.ended().unwrap_or(run.end);
        let before = union.partition_point(|(start, _)| *start <= ended);
        before > 0 && union[before - 1].1 >= operation.began()
    };
    run.operations.iter().filter(under).count()
}
