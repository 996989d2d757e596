//! Checks excerpts of longer histories. An excerpt may omit operations that were in progress at its start and took
//! effect later. A violation that such operations could explain is reported as unknown.

use duress_checker_api::excerpt::downgrade_to_unknown;
use duress_checker_api::operation::observed_value;
use duress_checker_api::{Report, Run, text};
use duress_core::history::Value;

use super::{Linearizable, PartitionOptions};
use crate::object::{CallOf, Object, ObjectPartition, SYNTHETIC, early_count, with_prefix};
use crate::pipeline::PartitionVerdict;
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome};

/// The maximum number of unseen operations to count.
const MAX_UNSEEN: usize = 12;

impl<O: Object> Linearizable<O> {
    /// Checks one partition, some of whose calls may have begun before the excerpt.
    pub(super) fn check_excerpt(
        &self,
        entries: &Entries<O::Spec>,
        options: &PartitionOptions,
    ) -> (PartitionVerdict, bool) {
        let (answer, monitored) = self.check_partition(entries, options);
        let early = early_count(entries);
        if early == 0 || !matches!(answer, PartitionVerdict::Invalid { .. }) {
            return (answer, monitored);
        }
        // The early calls may all have taken effect before the excerpt.
        if let (valid @ (PartitionVerdict::Valid | PartitionVerdict::Uncertified), monitored) =
            self.check_partition(&entries[early..], options)
        {
            return (valid, monitored);
        }
        // Or only some did. Models that unseen operations can always explain are downgraded later anyway.
        let mut relaxed = entries.to_vec();
        relaxed[..early].iter_mut().for_each(|entry| entry.returned = None);
        match self.0.is_open()
            || !matches!(
                self.check_partition(&relaxed, options).0,
                PartitionVerdict::Valid | PartitionVerdict::Uncertified
            ) {
            true => (answer, monitored),
            false => (PartitionVerdict::NeedsInitialState, monitored),
        }
    }

    /// Downgrades the report on partitions that are not linearizable without unseen operations.
    pub(super) fn downgrade_excerpt<'p>(
        &self,
        history: &Run<'_>,
        report: Report,
        parts: impl Iterator<Item = &'p ObjectPartition<O::Spec>>,
        options: &PartitionOptions,
    ) -> Report
    where
        O::Spec: 'p,
    {
        let mut found: Vec<&Value> = Vec::new();
        let mut kind = "operation";
        for part in parts {
            let Some((name, calls)) = self.unseen(part, options, MAX_UNSEEN - found.len()) else {
                return downgrade_to_unknown(report, "operations");
            };
            kind = name;
            let sources = calls.into_iter().map(|at| part.sources[at]).filter(|source| *source != SYNTHETIC);
            found.extend(sources.map(|source| observed_value(&history.operations[source as usize])));
            if found.len() > MAX_UNSEEN {
                return downgrade_to_unknown(report, &format!("more than {}", text::count(MAX_UNSEEN, kind)));
            }
        }
        let values: Vec<String> = found.iter().map(ToString::to_string).collect();
        downgrade_to_unknown(
            report,
            &format!("{} of {}", text::count(found.len(), kind), text::list(&values, MAX_UNSEEN)),
        )
    }

    /// Returns the kind of unseen operation needed for a linearization, and the calls that each need one. Stops at
    /// `limit + 1` calls. Returns `None` if undecided.
    fn unseen(
        &self,
        part: &ObjectPartition<O::Spec>,
        options: &PartitionOptions,
        limit: usize,
    ) -> Option<(&'static str, Vec<usize>)> {
        let mut calls = Vec::new();
        let mut entries = part.entries.clone();
        let mut name = "";
        while let Some(stuck) = self.stuck(&entries, options)? {
            let (op, kind) = self.0.missing_operation(&entries[stuck])?;
            name = kind;
            calls.push(stuck - calls.len());
            if calls.len() > limit {
                break;
            }
            entries.insert(0, Entry { op, invoked: 0, returned: None, passive: false });
        }
        calls.sort_unstable();
        Some((name, calls))
    }

    /// The furthest blocking call over all candidate prefixes. Returns `Some(None)` if the calls are linearizable and
    /// `None` if undecided.
    fn stuck(&self, entries: &Entries<O::Spec>, options: &PartitionOptions) -> Option<Option<usize>> {
        let prefixes = if options.unknown { self.0.candidate_prefixes(entries)? } else { vec![Vec::new()] };
        let first = early_count(entries);
        let mut best: Option<(u64, usize)> = None;
        for prefix in prefixes {
            if options.deadline.passed() {
                return None;
            }
            let all: Vec<CallOf<O>> = with_prefix(&self.0, &prefix, entries);
            match self.0.search(&all, options.deadline, options.memory, false) {
                Outcome::Linearizable { .. } => return Some(None),
                Outcome::NotLinearizable { stuck } => {
                    let at = if stuck < first {
                        stuck
                    } else {
                        stuck.checked_sub(prefix.len()).filter(|at| *at >= first)?
                    };
                    best = best.max(Some((entries[at].returned.as_ref()?.0, at)));
                }
                Outcome::Unknown { .. } => return None,
            }
        }
        best.map(|(_, at)| Some(at))
    }
}
