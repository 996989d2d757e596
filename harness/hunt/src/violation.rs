//! Checks a simulated run for safety and liveness violations.

use std::fmt;

use duress_checker_api::{Budget, Checker, Report, Run, Verdict, check_all};
use duress_scenario::Scenario;
use duress_sim::{SimOutcome, SimRun};
use smol_str::SmolStr;

/// A property that a run can violate. Findings are grouped by property.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Property {
    /// A checker's verdict was invalid.
    Checker(SmolStr),
    /// The cluster never served, or a node did not serve within the recovery limit after healing.
    Unavailable,
    /// All nodes served after healing, but their logs did not converge within the limit.
    Convergence,
    /// A node's code panicked.
    Panic,
}

impl Property {
    /// Its short name: the checker's, `unavailable`, `convergence` or `panic`.
    pub fn name(&self) -> &str {
        match self {
            Property::Checker(name) => name,
            Property::Unavailable => "unavailable",
            Property::Convergence => "convergence",
            Property::Panic => "panic",
        }
    }

    /// The property with this name. Any other name is a checker's.
    pub fn from_name(name: &str) -> Property {
        match name {
            "unavailable" => Property::Unavailable,
            "convergence" => Property::Convergence,
            "panic" => Property::Panic,
            checker => Property::Checker(checker.into()),
        }
    }

    /// Like [`from_name`](Property::from_name), for a name that any version may have stored with `scenario`. The checker of the
    /// set workload was first called `set`, which is now the name of a model.
    pub fn stored(name: &str, scenario: &Scenario) -> Property {
        let is_renamed = name == "set" && scenario.workload.kind() == "set" && scenario.checkers.is_none();
        Property::from_name(if is_renamed { "set-replicas" } else { name })
    }
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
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
    /// The reason why the verdict is unknown, if it is.
    pub unknown: Option<String>,
    /// The panic message, if the simulator itself failed.
    pub harness_failure: Option<String>,
}

impl RunCheck {
    /// The violation of this property.
    pub fn violation_of(&self, property: &Property) -> Option<&Violation> {
        self.violations.iter().find(|violation| violation.property == *property)
    }
}

/// Runs the checkers, and checks how the run ended.
pub fn check_run(run: &SimRun, checkers: &[Box<dyn Checker>], budget: &Budget) -> RunCheck {
    let mut checked = RunCheck::default();
    match Run::new(&run.events, false) {
        Err(malformed) => checked.unknown = Some(format!("malformed history: {malformed}")),
        Ok(history) => {
            let check = || check_all(&history, checkers, &(*budget).into()).reports;
            let mut reports = check();
            // Budgets use wall-clock time, which also passes while the process is stopped or starved.
            if reports.iter().any(Report::is_out_of_time) {
                reports = check();
            }
            for report in reports {
                let core = report.core.iter().map(|at| history.spans[*at].invoked).collect();
                checked.add(report, core, matches!(run.ended, SimOutcome::Complete { .. }));
            }
        }
    }
    let mut violated = |property, summary: String, explanation| {
        checked.violations.push(Violation { property, summary, explanation, core: Vec::new() });
    };
    match &run.ended {
        SimOutcome::Complete { converged: true, .. } => {}
        SimOutcome::Complete { converged: false, .. } => {
            let message = "All faults were healed and every node responds, but the logs did not converge.";
            violated(Property::Convergence, message.into(), Vec::new());
        }
        SimOutcome::NeverServed => {
            let message = "No client received a response, although no fault had been injected.";
            violated(Property::Unavailable, message.into(), Vec::new());
        }
        SimOutcome::Unavailable { away, stuck } => {
            let names: Vec<&str> = stuck.iter().map(|(host, _)| host.as_str()).collect();
            let healed = match away.is_empty() {
                true => "All faults were healed".to_owned(),
                false => format!("A quorum was healed (all nodes except {})", away.join(", ")),
            };
            let message = format!("{healed}, but {} did not recover.", names.join(", "));
            let why = stuck.iter().map(|(host, why)| format!("{host}: {why}"));
            violated(Property::Unavailable, message, why.collect());
        }
        SimOutcome::Panicked { node: Some(node), message } => {
            violated(Property::Panic, format!("{node} panicked: {message}"), Vec::new());
        }
        SimOutcome::Panicked { node: None, message } => checked.harness_failure = Some(message.clone()),
        SimOutcome::OutOfEvents => {
            checked.unknown.get_or_insert_with(|| "the run stopped at the event limit".into());
        }
    }
    checked
}

impl RunCheck {
    fn add(&mut self, report: Report, core: Vec<usize>, complete: bool) {
        match report.verdict {
            Verdict::Valid => {}
            // An aborted run is expected to lack its final reads.
            Verdict::Unknown if !complete => {}
            Verdict::Unknown => {
                self.unknown.get_or_insert(report.summary);
            }
            Verdict::Invalid => self.violations.push(Violation {
                property: Property::Checker(report.checker),
                summary: report.summary,
                explanation: report.explanation,
                core,
            }),
        }
    }
}
