//! Checks excerpts of longer histories. An excerpt may omit operations that were in progress at its start and took
//! effect later. A violation that such operations could explain is reported as unknown.

use duress_checker_api::excerpt::doubt;
use duress_checker_api::operation::saw;
use duress_checker_api::{Report, Run, text};
use duress_core::history::Value;

use super::{How, Linearizable};
use crate::object::{CallOf, NOBODY, Object, Part, after, early};
use crate::pipeline::Answer;
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome};

/// The maximum number of unseen operations to count.
const MOST: usize = 12;

impl<O: Object> Linearizable<O> {
    /// Checks one partition, some of whose calls may have begun before the excerpt.
    pub(super) fn answer_excerpt(&self, entries: &Entries<O::Spec>, how: &How) -> (Answer, bool) {
        let (answer, monitored) = self.answer_any(entries, how);
        let early = early(entries);
        if early == 0 || !matches!(answer, Answer::Invalid { .. }) {
            return (answer, monitored);
        }
        // The early calls may all have taken effect before the excerpt.
        if let (valid @ (Answer::Valid | Answer::Uncertified), monitored) = self.answer_any(&entries[early..], how) {
            return (valid, monitored);
        }
        // Or only some did. Models that unseen operations can always explain are downgraded later anyway.
        let mut perhaps = entries.to_vec();
        perhaps[..early].iter_mut().for_each(|entry| entry.returned = None);
        match self.0.is_open() || !matches!(self.answer_any(&perhaps, how).0, Answer::Valid | Answer::Uncertified) {
            true => (answer, monitored),
            false => (Answer::Unfounded, monitored),
        }
    }

    /// Downgrades the report on partitions that are not linearizable without unseen operations.
    pub(super) fn doubt<'p>(
        &self,
        history: &Run<'_>,
        report: Report,
        parts: impl Iterator<Item = &'p Part<O::Spec>>,
        how: &How,
    ) -> Report
    where
        O::Spec: 'p,
    {
        let mut found: Vec<&Value> = Vec::new();
        let mut what = "operation";
        for part in parts {
            let Some((name, calls)) = self.unseen(part, how, MOST - found.len()) else {
                return doubt(report, "operations");
            };
            what = name;
            let sources = calls.into_iter().map(|at| part.sources[at]).filter(|source| *source != NOBODY);
            found.extend(sources.map(|source| saw(&history.operations[source as usize])));
            if found.len() > MOST {
                return doubt(report, &format!("more than {}", text::count(MOST, what)));
            }
        }
        let values: Vec<String> = found.iter().map(ToString::to_string).collect();
        doubt(report, &format!("{} of {}", text::count(found.len(), what), text::list(&values, MOST)))
    }

    /// Returns the kind of unseen operation needed for a linearization, and the calls that each need one. Stops at
    /// `limit + 1` calls. Returns `None` if undecided.
    fn unseen(&self, part: &Part<O::Spec>, how: &How, most: usize) -> Option<(&'static str, Vec<usize>)> {
        let mut calls = Vec::new();
        let mut entries = part.entries.clone();
        let mut name = "";
        while let Some(stuck) = self.stuck(&entries, how)? {
            let (op, what) = self.0.unseen(&entries[stuck])?;
            name = what;
            calls.push(stuck - calls.len());
            if calls.len() > most {
                break;
            }
            entries.insert(0, Entry { op, invoked: 0, returned: None, passive: false });
        }
        calls.sort_unstable();
        Some((name, calls))
    }

    /// The furthest blocking call over all candidate prefixes. Returns `Some(None)` if the calls are linearizable and
    /// `None` if undecided.
    fn stuck(&self, entries: &Entries<O::Spec>, how: &How) -> Option<Option<usize>> {
        let pasts = if how.unknown { self.0.pasts(entries)? } else { vec![Vec::new()] };
        let first = early(entries);
        let mut best: Option<(u64, usize)> = None;
        for past in pasts {
            if how.deadline.passed() {
                return None;
            }
            let all: Vec<CallOf<O>> = after(&self.0, &past, entries);
            match self.0.search(&all, how.deadline, how.memory, false) {
                Outcome::Linearizable { .. } => return Some(None),
                Outcome::NotLinearizable { stuck } => {
                    let at =
                        if stuck < first { stuck } else { stuck.checked_sub(past.len()).filter(|at| *at >= first)? };
                    best = best.max(Some((entries[at].returned.as_ref()?.0, at)));
                }
                Outcome::Unknown { .. } => return None,
            }
        }
        best.map(|(_, at)| Some(at))
    }
}
