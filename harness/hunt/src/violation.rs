//! What is found in a run: which promise was broken, in words.

use std::fmt;

use duress_checker_api::{Budget, Judge, Report, Run, Verdict, check_all};
use duress_scenario::Scenario;
use duress_sim::{Ended, SimRun};
use smol_str::SmolStr;

/// What a run violated. Findings of the same property are taken for the same thing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Property {
    /// A checker's verdict was invalid.
    Checker(SmolStr),
    /// Healed, and not every node served within the bound, or nobody ever did.
    Unavailable,
    /// Healed, and every node served, but their logs did not become the same within the bound.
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
    pub fn named(name: &str) -> Property {
        match name {
            "unavailable" => Property::Unavailable,
            "convergence" => Property::Convergence,
            "panic" => Property::Panic,
            checker => Property::Checker(checker.into()),
        }
    }

    /// Like [`named`](Property::named), for a name that any version may have stored with `scenario`. The checker of the
    /// set workload was first called `set`, which is now the name of a model.
    pub fn stored(name: &str, scenario: &Scenario) -> Property {
        let is_renamed = name == "set" && scenario.workload.kind() == "set" && scenario.checkers.is_none();
        Property::named(if is_renamed { "set-replicas" } else { name })
    }
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One broken promise of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    /// What was violated.
    pub property: Property,
    /// In one sentence.
    pub summary: String,
    /// The story behind it.
    pub explanation: Vec<String>,
    /// The operations that show it: the places of their invocations among the run's events. Empty if
    /// nobody names any.
    pub core: Vec<usize>,
}

/// What became of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Judgement {
    /// What was violated, the checkers' order first.
    pub violations: Vec<Violation>,
    /// Why it can't be told whether everything was in order; `None` if it can.
    pub unknown: Option<String>,
    /// The simulator itself failed, and this is what it said: nothing is known of the target.
    pub broken: Option<String>,
}

impl Judgement {
    /// The violation of this property.
    pub fn of(&self, property: &Property) -> Option<&Violation> {
        self.violations.iter().find(|violation| violation.property == *property)
    }
}

/// Judges a run by these checkers, and by whether it came to its end.
pub fn judge(run: &SimRun, checkers: &[Box<dyn Judge>], budget: &Budget) -> Judgement {
    let mut judgement = Judgement::default();
    match Run::new(&run.events, false) {
        Err(malformed) => judgement.unknown = Some(format!("the history makes no sense: {malformed}")),
        Ok(history) => {
            let check = || check_all(&history, checkers, &(*budget).into()).reports;
            let mut reports = check();
            // Budgets go by the clock, which runs on while a hunt is stopped or kept waiting.
            if reports.iter().any(Report::is_out_of_time) {
                reports = check();
            }
            for report in reports {
                let core = report.core.iter().map(|at| history.spans[*at].invoked).collect();
                judgement.add(report, core, matches!(run.ended, Ended::Complete { .. }));
            }
        }
    }
    let mut violated = |property, summary: String, explanation| {
        judgement.violations.push(Violation { property, summary, explanation, core: Vec::new() });
    };
    match &run.ended {
        Ended::Complete { converged: true, .. } => {}
        Ended::Complete { converged: false, .. } => {
            let said = "Everything was healed and every node serves, but their logs did not become the same.";
            violated(Property::Convergence, said.into(), Vec::new());
        }
        Ended::NeverServed => {
            let said = "No client got an answer, though nothing had been done to the cluster.";
            violated(Property::Unavailable, said.into(), Vec::new());
        }
        Ended::Unavailable { away, stuck } => {
            let names: Vec<&str> = stuck.iter().map(|(host, _)| host.as_str()).collect();
            let healed = match away.is_empty() {
                true => "Everything was healed".to_owned(),
                false => format!("Everything but {} was healed, which is a quorum", away.join(", ")),
            };
            let said = format!("{healed}, and {} did not serve again.", names.join(", "));
            let why = stuck.iter().map(|(host, why)| format!("{host}: {why}"));
            violated(Property::Unavailable, said, why.collect());
        }
        Ended::Panicked { node: Some(node), said } => {
            violated(Property::Panic, format!("{node} panicked: {said}"), Vec::new());
        }
        Ended::Panicked { node: None, said } => judgement.broken = Some(said.clone()),
        Ended::OutOfEvents => {
            judgement.unknown.get_or_insert_with(|| "the run was cut short at its bound on events".into());
        }
    }
    judgement
}

impl Judgement {
    fn add(&mut self, report: Report, core: Vec<usize>, complete: bool) {
        match report.verdict {
            Verdict::Valid => {}
            // What is missing at the end of a run that did not end well says nothing new.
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
