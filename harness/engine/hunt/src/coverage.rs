//! Enumerates the situations that a hunt could cover, so that reports can show the gaps.

use std::collections::BTreeMap;

use duress_core::plugin::TargetFacts;
use duress_fault::Coverage;
use duress_fault::Kind;
use duress_fault::Situation;
use duress_scenario::Scenario;

/// The count of each situation, including possible situations that never occurred.
pub fn with_zeros(coverage: &Coverage, scenario: &Scenario, extras: &[Kind]) -> BTreeMap<Situation, u64> {
    let mut counts: BTreeMap<Situation, u64> = possible(scenario, extras).into_iter().map(|one| (one, 0)).collect();
    counts.extend(coverage.counts().iter().map(|(situation, count)| (*situation, *count)));
    counts
}

/// The key of a situation in [`Totals::coverage`](crate::Totals::coverage).
pub fn key(situation: &Situation) -> String {
    [situation.event, situation.role, situation.context].join("/")
}

/// The cluster states that the target can be in, as the simulator names them.
fn cluster_states(facts: &TargetFacts) -> &'static [&'static str] {
    const LEADERLESS: &[&str] = &["with operations under way", "at rest"];
    const WITH_LEADER: &[&str] =
        &["with operations under way", "at rest", "without a leader", "with two leaders", "while a node recovers"];
    const WITH_ELECTIONS: &[&str] = &[
        "with operations under way",
        "at rest",
        "without a leader",
        "with two leaders",
        "while a node recovers",
        "during an election",
    ];
    match facts {
        TargetFacts { elects: true, .. } => WITH_ELECTIONS,
        TargetFacts { leads: true, .. } => WITH_LEADER,
        _ => LEADERLESS,
    }
}

/// The situations that a hunt of this scenario can reach.
fn possible(scenario: &Scenario, extras: &[Kind]) -> Vec<Situation> {
    let facts = scenario.target.facts();
    let roles = facts.roles;
    let cluster_states = cluster_states(facts);
    let kinds = scenario.fault_kinds();
    let mut fault_names: Vec<&'static str> = Vec::new();
    for kind in &kinds {
        fault_names.push(kind.name());
        if *kind == Kind::Partition {
            fault_names.push("isolated");
        }
    }
    fault_names.extend(extras.iter().map(|extra| extra.name()));
    let mut all = Vec::new();
    for fault in &fault_names {
        for role in roles {
            all.extend(cluster_states.iter().map(|state| Situation { event: fault, role, context: state }));
        }
    }
    if facts.has_log {
        for role in roles {
            all.extend(cluster_states.iter().map(|state| Situation { event: "snapshot", role, context: state }));
        }
    }
    let power = extras.contains(&Kind::PowerLoss);
    if kinds.contains(&Kind::Kill) || power {
        let mut found = vec!["with nothing unsynced", "with all unsynced records kept"];
        if power {
            found.extend(["with unsynced records lost", "with a torn last record"]);
        }
        all.extend(found.into_iter().map(|state| Situation { event: "restart", role: "node", context: state }));
    }
    all
}

#[cfg(test)]
mod tests {
    use duress_core::plugin::PluginCatalog;

    use super::*;

    #[test]
    fn uncovered_situations_count_as_zero() {
        let text = "target: {kind: paxos}\nworkload: {kind: register}\nfaults: {interval: 2s, duration: 1s, kinds: [partition]}\n";
        let plugins = PluginCatalog {
            targets: duress_kv::target::TARGETS,
            workloads: duress_standard_workloads::definitions(),
            checkers: duress_catalog::definitions(),
        };
        let scenario = Scenario::parse(text, "test", &[], &plugins).unwrap_or_else(|e| panic!("{e}"));
        let counts = with_zeros(&Coverage::default(), &scenario, &[Kind::PowerLoss]);
        let leader = Situation { event: "isolated", role: "leader", context: "during an election" };
        assert_eq!(counts.get(&leader), Some(&0));
        let torn = Situation { event: "restart", role: "node", context: "with a torn last record" };
        assert_eq!(counts.get(&torn), Some(&0));
        let snapshot = Situation { event: "snapshot", role: "follower", context: "at rest" };
        assert_eq!(counts.get(&snapshot), Some(&0));
        assert!(counts.keys().all(|situation| situation.event != "kill"));
    }
}
