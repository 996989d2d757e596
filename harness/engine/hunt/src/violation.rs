//! Checks a simulated run for safety and liveness violations.

use std::time::Duration;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{AnomalyKind, Budget, Class, Decision, Examiner, Report, Run, Span, decide, recovery, text};
use duress_machine_sim::{SimOutcome, SimRun};
use duress_scenario::Scenario;

use crate::Property;
use crate::{Anomaly, FailedCheck, Undecided};

/// The budget for checking a candidate of the shrinker, which usually takes milliseconds. Skipping a slower candidate
/// only leaves the repro larger. Every check that gives a verdict uses [`budget_of`].
pub const BUDGET: Budget = Budget { time: Duration::from_secs(5), memory_bytes: 256 << 20 };

/// The time and memory that a scenario allows for checking.
pub fn budget_of(scenario: &Scenario) -> Budget {
    Budget { time: scenario.limits.check_time, memory_bytes: (scenario.limits.check_memory_mb as usize) << 20 }
}

/// One violation in a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    /// The violated property.
    pub property: Property,
    /// A one-sentence description.
    pub summary: String,
    /// The detailed explanation.
    pub explanation: Vec<String>,
    /// The event indexes of the invocations that show the violation. Empty if the checker names none.
    pub core: Vec<usize>,
}

/// The result of checking one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunCheck {
    /// The violations, starting with those of the checkers, in order.
    pub violations: Vec<Violation>,
    /// The same violations as incidents, with their signatures.
    pub failed: Vec<FailedCheck>,
    /// The reason why the verdict is unknown, if it is.
    pub unknown: Option<Undecided>,
    /// Whether any obligation is unmet, whatever the verdict.
    pub has_unmet: bool,
    /// The panic message, if the simulator itself failed.
    pub harness_failure: Option<String>,
}

impl RunCheck {
    /// The violation of this property.
    pub fn violation_of(&self, property: &Property) -> Option<&Violation> {
        self.violations.iter().find(|violation| violation.property == *property)
    }

    /// The violation that shows this anomaly.
    pub fn into_violation(self, anomaly: &Anomaly) -> Option<Violation> {
        let check = self.failed.iter().find_map(|check| check.showing(anomaly))?;
        let found = self
            .violations
            .into_iter()
            .find(|one| one.property.name() == check.checker && one.summary == check.summary)?;
        Some(Violation { summary: check.summary_of(anomaly).into(), ..found })
    }

    fn from_decision(decision: &Decision, spans: &[Span]) -> RunCheck {
        let violation = |report: &Report| Violation {
            property: Property::from_name(&report.checker),
            summary: report.summary.clone(),
            explanation: report.explanation.clone(),
            core: report.core.iter().map(|at| spans[*at].invoked).collect(),
        };
        RunCheck {
            violations: decision
                .violations
                .iter()
                .map(|one| violation(&decision.results.reports[one.report]))
                .collect(),
            failed: FailedCheck::group(decision.violations.iter().map(FailedCheck::from).collect(), &decision.links),
            unknown: Undecided::of(decision),
            has_unmet: !decision.unmet.is_empty(),
            harness_failure: None,
        }
    }
}

/// Decides a run from its history and from the way in which the simulation ended.
pub fn check_run(run: &SimRun, examiner: &Examiner, budget: &Budget) -> RunCheck {
    let (decision, spans) = match Run::new(&run.events, false) {
        Err(malformed) => {
            let reason = format!("malformed history: {malformed}");
            (decide(&[], vec![Report::unknown("history", Class::Inconclusive, reason)]), Vec::new())
        }
        Ok(history) => {
            let decide = || examiner.decide(&history, &(*budget).into());
            // Budgets use wall-clock time, which also passes while the process is stopped or starved.
            (Some(decide()).filter(|first| !first.is_out_of_time).unwrap_or_else(decide), history.spans)
        }
    };
    let decision = examine_ending(run).into_iter().fold(decision, Decision::with);
    let mut checked = RunCheck::from_decision(&decision, &spans);
    // The unmet obligations of these runs only follow from their ending.
    match &run.ended {
        SimOutcome::Panicked { node: None, message } => {
            (checked.unknown, checked.harness_failure) = (None, Some(message.clone()));
        }
        SimOutcome::OutOfEvents => {
            checked.unknown = Some(Undecided::new(Class::Inconclusive, "the run stopped at the event limit"));
        }
        _ => {}
    }
    checked
}

/// The failure of the target with which a simulation ended, if any.
fn examine_ending(run: &SimRun) -> Option<Report> {
    let outage = |signature: &str, summary: String| {
        Report::silent(Property::Unavailable.name()).with(Evidence::simulated_outage(signature.into(), summary))
    };
    Some(match &run.ended {
        SimOutcome::Complete { converged: false, .. } => {
            let summary = "All faults were healed and every node responds, but the logs did not converge.";
            Report::invalid(Property::Convergence.name(), summary).with_kind(AnomalyKind::named("diverged_logs"))
        }
        SimOutcome::NeverServed => {
            outage("never served", "No client received a response, although no fault had been injected.".into())
        }
        SimOutcome::Unavailable { away, stuck } => {
            let names: Vec<&str> = stuck.iter().map(|(host, _)| host.as_str()).collect();
            let healed = match away.is_empty() {
                true => "All faults were healed".to_owned(),
                false => format!("A quorum was healed (all nodes except {})", away.join(", ")),
            };
            let reasons = stuck.iter().map(|(host, reason)| format!("{host}: {reason}"));
            outage("nodes do not serve", format!("{healed}, but {} did not recover.", names.join(", ")))
                .with_explanation(reasons.collect())
        }
        SimOutcome::Panicked { node: Some(node), message } => {
            Report::invalid(Property::Panic.name(), format!("{node} panicked: {message}"))
                .with_signature(text::without_numbers(message))
        }
        SimOutcome::Complete { .. } => {
            let recovery::Outage { signature, summary } = recovery::outage(&run.events)?;
            outage(signature, summary)
        }
        SimOutcome::Panicked { .. } | SimOutcome::OutOfEvents => return None,
    })
}
