//! Periods in which two nodes of a shard both reported that they lead. These are metrics, not violations.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::text;
use duress_core::history::{Host, Time};

use super::deaths;
use super::shards::Shard;

/// A period with two leaders, each described by its name and term.
struct Period {
    leaders: [String; 2],
    from: Time,
    to: Time,
}

/// The periods of overlapping leadership in a run.
#[derive(Default)]
pub(super) struct Overlap {
    periods: Vec<Period>,
}

impl Overlap {
    /// Adds the periods of one shard. A node leads until it reports otherwise, its process ends, or the run does.
    /// Two leaders in the same term are left out: that is a violation, and is reported as one.
    pub(super) fn add(&mut self, shard: &Shard<'_>) {
        // From this time on, the node leads (in this term, if it has terms) or does not.
        let mut changes: Vec<(Time, &Host, Option<Option<u64>>)> = shard
            .reports()
            // A report of a digest alone says nothing about the role.
            .filter(|(_, report)| report.role.is_some() || report.term.is_some())
            .map(|(at, report)| (at, &report.node, report.leads.then_some(report.term)))
            .collect();
        changes.extend(deaths(shard.run).map(|(at, node)| (at, node, None)));
        changes.sort_by_key(|(at, ..)| *at);
        let mut leading: BTreeMap<&Host, Option<u64>> = BTreeMap::new();
        let mut since = Time(0);
        for (at, node, term) in changes {
            self.extend(&leading, since, at);
            since = at;
            match term {
                Some(term) => leading.insert(node, term),
                None => leading.remove(node),
            };
        }
        self.extend(&leading, since, shard.run.end);
    }

    /// Records `from..to` if two nodes were leading, as part of the previous period if it continues that.
    fn extend(&mut self, leading: &BTreeMap<&Host, Option<u64>>, from: Time, to: Time) {
        let mut leaders = leading.iter();
        let (Some(a), Some(b)) = (leaders.next(), leaders.next()) else { return };
        if to <= from || (a.1.is_some() && a.1 == b.1) {
            return;
        }
        let leaders = [a, b].map(|(node, term)| match term {
            Some(term) => format!("{node} (term {term})"),
            None => node.to_string(),
        });
        match self.periods.last_mut() {
            Some(last) if last.to == from && last.leaders == leaders => last.to = to,
            _ => self.periods.push(Period { leaders, from, to }),
        }
    }

    pub(super) fn total(&self) -> Duration {
        self.periods.iter().map(|period| text::between(period.from, period.to)).sum()
    }

    pub(super) fn times(&self) -> usize {
        self.periods.len()
    }

    /// The remark for the report, if leadership overlapped. `violated`: both nodes also acted as leader.
    pub(super) fn remark(&self, violated: bool) -> Option<String> {
        let Period { leaders: [a, b], from, .. } = self.periods.iter().min_by_key(|period| period.from)?;
        let outcome = if violated { "" } else { " No conflicting writes were found." };
        let total = text::span(self.total());
        Some(format!("Note: leadership overlapped for {total} in total, first between {a} and {b} at {from}.{outcome}"))
    }
}
