//! The `final-checks` checker: evaluates the commands that a scenario runs on every member after recovery.

use std::collections::BTreeMap;

use duress_checker_api::{Class, Report, Run, text};
use duress_core::history::admin::FinalCheckResult;

/// The name of the checker.
pub const NAME: &str = "final-checks";

/// The outcome of one check, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Failed,
    Incomplete,
    Passed,
}

/// Evaluates the final checks with these names. A check without results in the history makes the verdict unknown.
pub fn check(run: &Run<'_>, names: &[&str]) -> Report {
    let results = FinalCheckResult::all(run.events);
    let evaluated = names.iter().map(|name| {
        let (outcome, description) =
            evaluate(&results.iter().filter(|result| result.name == *name).collect::<Vec<_>>());
        (outcome, format!("The final check {name} {description}.").replace(char::is_control, " "))
    });
    let mut outcomes: Vec<(Outcome, String)> = evaluated.collect();
    outcomes.sort_by_key(|(outcome, _)| *outcome);
    let completed = outcomes.iter().filter(|(outcome, _)| *outcome != Outcome::Incomplete).count();
    let mut outcomes = outcomes.into_iter();
    let mut report = match outcomes.next() {
        Some((Outcome::Failed, summary)) => Report::invalid(NAME, summary),
        Some((Outcome::Incomplete, summary)) => Report::unknown(NAME, Class::Inconclusive, summary),
        Some((Outcome::Passed, summary)) => Report::valid(NAME, summary),
        None => Report::valid(NAME, "The target declares no final checks."),
    };
    report.explanation = outcomes.map(|(_, description)| description).collect();
    report.cover("final checks completed", completed, names.len());
    report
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_difference_or_a_definite_failure_is_a_violation() {
        let (a, b, empty) = ((Some(true), "a"), (Some(true), "b"), (Some(true), ""));
        let (failed, timed_out) = ((Some(false), "status 1"), (None, "timed out"));
        for (compares, replies, expected) in [
            (true, vec![a, a], Outcome::Passed),
            (true, vec![a, timed_out, b], Outcome::Failed),
            (true, vec![a, a, failed], Outcome::Incomplete),
            (true, vec![empty, empty], Outcome::Incomplete),
            (true, vec![a], Outcome::Incomplete),
            (true, vec![], Outcome::Incomplete),
            (false, vec![a, b], Outcome::Passed),
            (false, vec![timed_out, failed], Outcome::Failed),
            (false, vec![a, timed_out], Outcome::Incomplete),
        ] {
            let result = |&(succeeded, output): &(Option<bool>, &str)| FinalCheckResult {
                node: "n1".into(),
                name: "hash".into(),
                compares,
                succeeded,
                output: output.into(),
            };
            let results: Vec<_> = replies.iter().map(result).collect();
            assert_eq!(evaluate(&results.iter().collect::<Vec<_>>()).0, expected, "{replies:?}");
        }
    }
}
