//! Keeps mistakes in the set-up and failures of the machine from being blamed on the target.

use duress_checker_api::{Decision, RunView};
use duress_core::history::recovery::LowDiskSpace;
use duress_core::history::{Phase, TypedFact};
use duress_fault::Kind;
use duress_health::{antithesis, commands, crashes, log_patterns};

/// The checkers that report that a program has failed, whatever the reason.
const FAILURES: [&str; 4] = [crashes::NAME, log_patterns::NAME, antithesis::NAME, commands::NAME];

/// Withdraws the crashes and outages of a run that never began its workload, or whose own disk was full.
pub(super) fn assign(decision: Decision, run: &RunView<'_>) -> Decision {
    if let Some((_, LowDiskSpace { free_bytes })) = LowDiskSpace::all(run.events).first() {
        let reason = format!(
            "The disk of the run directory had only {} MiB left, so writes may have failed. Free some space, or choose \
             another directory with --runs-dir.",
            free_bytes >> 20
        );
        return decision.blame_infrastructure(&FAILURES, &reason);
    }
    let has_faults = run.faults.iter().any(|fault| fault.is_injected() && Kind::named(&fault.kind).is_some());
    let has_crashed = decision.violations.iter().any(|violation| FAILURES.contains(&violation.checker.as_str()));
    if has_crashed && !has_faults && run.phase_start(Phase::Main).is_none() {
        return decision.blame_infrastructure(&FAILURES, "The target never served, so its set-up is wrong.");
    }
    decision
}
