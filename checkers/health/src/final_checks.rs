//! The `final-checks` checker: evaluates the commands that a scenario runs on every member after recovery.

use std::collections::BTreeMap;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{AnomalyKind, Checker, Obligation, Reads, Report, Run, Settings, text};
use duress_core::history::admin::FinalCheckResult;
use smol_str::SmolStr;

/// The name of the checker.
pub const NAME: &str = "final-checks";

/// The outcome of one check, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Failed,
    Incomplete,
    Passed,
}

/// Evaluates final checks. A check without results in the history is an unmet obligation.
#[derive(Clone, Debug)]
pub struct FinalChecks {
    /// The names of the checks that the target declares.
    pub names: Vec<SmolStr>,
}

impl Checker for FinalChecks {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the target's final checks pass on every member: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        self.names.iter().map(|name| Obligation::FinalCheck { name: name.to_string() }).collect()
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let results = FinalCheckResult::all(run.events);
        let evaluated = self.names.iter().zip(self.obligations()).map(|(name, obligation)| {
            let (outcome, description) =
                evaluate(&results.iter().filter(|result| result.name == *name).collect::<Vec<_>>());
            (outcome, format!("The final check {name} {description}.").replace(char::is_control, " "), obligation)
        });
        let mut outcomes: Vec<(Outcome, String, Obligation)> = evaluated.collect();
        let failed = self.names.iter().zip(&outcomes).filter(|(_, (outcome, ..))| *outcome == Outcome::Failed);
        let kinds: Vec<_> =
            failed.map(|(name, (_, summary, _))| (AnomalyKind::Named(name.clone()), summary.clone())).collect();
        outcomes.sort_by_key(|(outcome, ..)| *outcome);
        let mut report = match outcomes.first() {
            Some((Outcome::Failed, summary, _)) => Report::invalid(NAME, summary).with_kinds(kinds),
            Some((_, summary, _)) => Report::valid(NAME, summary),
            None => Report::valid(NAME, "The target declares no final checks."),
        };
        report.explanation = outcomes.iter().skip(1).map(|(_, description, _)| description.clone()).collect();
        let evidence = outcomes.into_iter().map(|(outcome, description, obligation)| {
            let shortfall = (outcome == Outcome::Incomplete).then_some(description);
            Evidence::new(obligation, shortfall).with_counts(usize::from(outcome != Outcome::Incomplete), 1)
        });
        evidence.fold(report, Report::with)
    }
}

/// Evaluates the results of one check on all members.
fn evaluate(results: &[&FinalCheckResult]) -> (Outcome, String) {
    let Some(first) = results.first() else {
        return (Outcome::Incomplete, "did not run, because the run ended before its final phase".into());
    };
    let mut nodes_by_value: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for result in results.iter().filter(|result| result.compares && result.succeeded == Some(true)) {
        nodes_by_value.entry(&result.output).or_default().push(&result.node);
    }
    if nodes_by_value.len() > 1 {
        let values = nodes_by_value.iter().map(|(value, nodes)| format!("{value:?} on {}", nodes.join(" ")));
        return (Outcome::Failed, format!("differs between members: {}", values.collect::<Vec<_>>().join(", ")));
    }
    // A failure to fetch a value for comparison says nothing about the data.
    if let Some(failed) = results.iter().find(|result| !result.compares && result.succeeded == Some(false)) {
        return (Outcome::Failed, format!("failed on {}: {}", failed.node, failed.output));
    }
    if let Some(missing) = results.iter().find(|result| result.succeeded != Some(true)) {
        return (Outcome::Incomplete, format!("has no result on {}: {}", missing.node, missing.output));
    }
    let members = text::count(results.len(), "member");
    if !first.compares {
        (Outcome::Passed, format!("succeeded on {members}"))
    } else if results.len() == 1 {
        (Outcome::Incomplete, "has only one member to compare; set `expect: success`".into())
    } else if first.output.is_empty() {
        (Outcome::Incomplete, "printed nothing to compare; set `expect: success`".into())
    } else {
        (Outcome::Passed, format!("returned {:?} on all {members}", first.output))
    }
}
