//! Election statistics. They rely on self-reported roles, so they are metrics and remarks, never violations.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{RunView, text};
use duress_core::history::{Host, Phase, Time};

use super::{deaths, reports};

/// The elections of a run. A node leads from reporting so until it reports otherwise, dies, or the run ends. Among
/// several leaders, the highest term wins.
pub(super) struct Elections {
    /// The time of the first leadership report.
    first: Option<Time>,
    /// The number of leader changes.
    changes: usize,
    /// The longest leaderless period after the first election.
    longest_leaderless: Duration,
    /// The leader at the end of the run.
    last: Option<Host>,
    /// From the first leader to the end.
    lasted: Duration,
}

impl Elections {
    /// Computes the statistics. O(n log n) in the reports.
    pub(super) fn from_run(run: &RunView<'_>) -> Elections {
        let mut role_changes: Vec<(Time, &Host, Option<u64>)> = reports(run)
            .filter(|(_, report)| report.role.is_some() || report.term.is_some())
            .map(|(at, report)| (at, &report.node, report.leads.then_some(report.term.unwrap_or(0))))
            .collect();
        role_changes.extend(deaths(run).map(|(at, node)| (at, node, None)));
        role_changes.sort_by_key(|(at, ..)| *at);
        let mut elections = Elections {
            first: None,
            changes: 0,
            longest_leaderless: Duration::ZERO,
            last: None,
            lasted: Duration::ZERO,
        };
        let mut leading: BTreeMap<&Host, u64> = BTreeMap::new();
        // The last leader, and the start of the current leaderless period.
        let mut last_leader: Option<&Host> = None;
        let mut leaderless_since: Option<Time> = None;
        for (at, node, term) in role_changes {
            match term {
                Some(term) => drop(leading.insert(node, term)),
                None => drop(leading.remove(node)),
            }
            match leading.iter().max_by_key(|(_, term)| **term) {
                Some((leader, _)) => {
                    elections.first.get_or_insert(at);
                    if let Some(since) = leaderless_since.take() {
                        elections.longest_leaderless = elections.longest_leaderless.max(text::between(since, at));
                    }
                    elections.changes += usize::from(last_leader.is_some_and(|last_leader| last_leader != *leader));
                    last_leader = Some(leader);
                }
                None if last_leader.is_some() => drop(leaderless_since.get_or_insert(at)),
                None => {}
            }
        }
        if let Some(since) = leaderless_since {
            elections.longest_leaderless = elections.longest_leaderless.max(text::between(since, run.end));
        }
        elections.last = last_leader.filter(|_| leaderless_since.is_none()).cloned();
        elections.lasted = elections.first.map_or(Duration::ZERO, |first| text::between(first, run.end));
        elections
    }

    /// A remark if the run ends without a leader despite healing.
    pub(super) fn remark(&self, run: &RunView<'_>) -> Option<String> {
        let healed = run.phase_start(Phase::Recovery)?;
        if self.last.is_some() {
            return None;
        }
        let took = text::span(text::between(healed, run.end));
        Some(format!("Note: no node was leader at the end of the run, {took} after all faults were healed."))
    }

    /// Metrics by name.
    pub(super) fn metrics(&self) -> Vec<(&'static str, f64)> {
        let minutes = self.lasted.as_secs_f64() / 60.0;
        let mut metrics = vec![
            ("leader_changes", self.changes as f64),
            ("longest_without_leader_ms", self.longest_leaderless.as_secs_f64() * 1e3),
        ];
        metrics.extend(self.first.map(|first| ("first_leader_ms", first.seconds() * 1e3)));
        metrics.extend((minutes > 0.0).then(|| ("leader_changes_per_min", self.changes as f64 / minutes)));
        metrics
    }
}
