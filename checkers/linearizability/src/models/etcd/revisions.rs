//! Facts about revisions that follow from the responses alone.
//!
//! Every response carries the store's revision, so the completed requests are already ordered. The search only has to
//! fill the remaining revisions with requests that timed out. [`Revisions`] rules out most candidates for those, and
//! finds the contradictions that two requests show by themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use smol_str::SmolStr;

use super::messages::{Condition, Content, Request, Response, Step};
use crate::search::Entry;
use crate::search::entry::MonitorVerdict;

/// One version of a key, as responses showed it.
struct ObservedVersion {
    /// `None` if only the revision was seen.
    content: Option<Content>,
    /// The highest revision at which this was still the key's current version.
    until: i64,
    /// The calls that saw `content` and `until`.
    content_call: usize,
    until_call: usize,
}

/// A completed call with a revision.
#[derive(Clone, Copy)]
struct RevisionedCall {
    call: usize,
    revision: i64,
    /// The call certainly created its revision.
    writes: bool,
}

#[derive(Default)]
pub(crate) struct Revisions {
    stamped: Vec<RevisionedCall>,
    /// The completed call that created each revision, its request, and whether its conditions failed.
    writers: BTreeMap<i64, (usize, Arc<Request>, bool)>,
    /// Versions by their mod revision and key.
    versions: BTreeMap<i64, BTreeMap<SmolStr, ObservedVersion>>,
    /// The highest revision in any response.
    last: i64,
    /// The largest key count of any range.
    pub(crate) largest_range: i64,
}

impl Revisions {
    pub(crate) fn from_entries(entries: &[Entry<Arc<Request>, Arc<Response>>]) -> Revisions {
        let mut known = Revisions::default();
        for (call, entry) in entries.iter().enumerate() {
            if let Some((_, response)) = &entry.returned {
                known.add(call, &entry.op, response);
            }
        }
        known
    }

    fn add(&mut self, call: usize, request: &Arc<Request>, response: &Response) {
        let Response::Done { revision, failed, results } = response else { return };
        let steps = request.steps(*failed);
        let writes = steps.iter().any(|step| matches!(step, Step::Put(..))) || results.iter().any(|r| r.deleted > 0);
        self.stamped.push(RevisionedCall { call, revision: *revision, writes });
        self.last = self.last.max(*revision);
        if writes {
            self.writers.entry(*revision).or_insert((call, request.clone(), *failed));
        }
        let read_at = match **request {
            Request::Range(_, past @ 1..) => past,
            _ => revision.saturating_sub(writes.into()),
        };
        for (position, result) in results.iter().enumerate() {
            self.largest_range = self.largest_range.max(result.count);
            let has_values = match (&**request, steps.get(position)) {
                (Request::Range(range, _), _) | (_, Some(Step::Range(range))) => !range.keys_only,
                _ => false,
            };
            // A transaction may read a value that it then overwrites.
            for pair in result.pairs.iter().filter(|pair| !writes || pair.mod_revision != *revision) {
                self.observe(call, &pair.key, pair.mod_revision, has_values.then_some(&pair.content), read_at);
            }
        }
        if let (Request::Txn { conditions, .. }, false) = (&**request, *failed) {
            for condition in conditions {
                if let Condition::ModRevision(key, written @ 1..) = condition {
                    self.observe(call, key, *written, None, read_at);
                }
            }
        }
    }

    fn observe(&mut self, call: usize, key: &SmolStr, written: i64, content: Option<&Content>, until: i64) {
        let first = ObservedVersion { content: None, until, content_call: call, until_call: call };
        let version = self.versions.entry(written).or_default().entry(key.clone()).or_insert(first);
        if version.content.is_none() && content.is_some() {
            (version.content, version.content_call) = (content.cloned(), call);
        }
        if until > version.until {
            (version.until, version.until_call) = (until, call);
        }
    }

    /// Whether `steps` of `request` may create `revision`. `current` gives the mod revision of an existing key.
    pub(crate) fn allow(
        &self,
        revision: i64,
        request: &Arc<Request>,
        steps: &[Step],
        current: &dyn Fn(&SmolStr) -> Option<i64>,
    ) -> bool {
        let is_still_read = |key: &SmolStr| {
            let version = current(key).and_then(|written| self.versions.get(&written)?.get(key));
            version.is_some_and(|version| version.until >= revision)
        };
        self.writers.get(&revision).is_none_or(|(_, writer, _)| Arc::ptr_eq(writer, request))
            && revision <= self.last
            && self.unexplained(revision, steps).is_none()
            && !steps.iter().filter_map(Step::changed_key).any(is_still_read)
    }

    /// A call that saw a version of `revision` that `steps` don't write.
    fn unexplained(&self, revision: i64, steps: &[Step]) -> Option<usize> {
        let explains =
            |key: &SmolStr, seen: &ObservedVersion| match steps.iter().rfind(|s| s.changed_key() == Some(key)) {
                Some(Step::Put(_, content, _)) => seen.content.as_ref().is_none_or(|seen| seen == content),
                _ => false,
            };
        self.versions.get(&revision)?.iter().find(|(key, seen)| !explains(key, seen)).map(|(_, seen)| seen.content_call)
    }

    /// Two calls that contradict each other, whatever the others did.
    pub(crate) fn contradiction(&self, entries: &[Entry<Arc<Request>, Arc<Response>>]) -> Option<MonitorVerdict> {
        let found = [
            (self.shared_revision(), "two writes got the same revision"),
            (self.regression(entries), "the revision decreased, or a write did not increase it"),
            (self.stale_version(), "a read returned a version that was already overwritten at its revision"),
            (self.wrong_version(), "a read returned a version that its revision did not write"),
        ];
        found.into_iter().find_map(|(pair, rule)| {
            let mut calls = pair?.to_vec();
            calls.sort_unstable();
            calls.dedup();
            Some(MonitorVerdict::Contradiction { calls, rule })
        })
    }

    fn shared_revision(&self) -> Option<[usize; 2]> {
        let writes = self.stamped.iter().filter(|stamped| stamped.writes);
        writes.map(|write| [self.writers[&write.revision].0, write.call]).find(|[first, other]| first != other)
    }

    /// A call with a lower revision than one that returned before it was invoked.
    fn regression(&self, entries: &[Entry<Arc<Request>, Arc<Response>>]) -> Option<[usize; 2]> {
        let end = |stamped: &RevisionedCall| entries[stamped.call].returned.as_ref().map_or(u64::MAX, |(end, _)| *end);
        let mut by_start = self.stamped.clone();
        let mut by_end = self.stamped.clone();
        by_start.sort_by_key(|stamped| entries[stamped.call].invoked);
        by_end.sort_by_key(end);
        let mut ended = by_end.into_iter().peekable();
        let mut highest: Option<RevisionedCall> = None;
        by_start.into_iter().find_map(|next| {
            while let Some(earlier) = ended.next_if(|earlier| end(earlier) < entries[next.call].invoked) {
                highest = highest.filter(|highest| highest.revision > earlier.revision).or(Some(earlier));
            }
            let earlier = highest?;
            (earlier.revision > next.revision.saturating_sub(next.writes.into())).then_some([earlier.call, next.call])
        })
    }

    fn stale_version(&self) -> Option<[usize; 2]> {
        let mut puts: BTreeMap<(&SmolStr, i64), usize> = BTreeMap::new();
        for (revision, (call, request, failed)) in &self.writers {
            let keys = request.steps(*failed).iter().filter_map(Step::changed_key);
            puts.extend(keys.map(|key| ((key, *revision), *call)));
        }
        self.versions.iter().find_map(|(written, keys)| {
            keys.iter().filter(|(_, seen)| seen.until > *written).find_map(|(key, seen)| {
                let (_, writer) = puts.range((key, written + 1)..=(key, seen.until)).next()?;
                Some([*writer, seen.until_call])
            })
        })
    }

    fn wrong_version(&self) -> Option<[usize; 2]> {
        self.writers.iter().find_map(|(revision, (call, request, failed))| {
            Some([*call, self.unexplained(*revision, request.steps(*failed))?])
        })
    }
}
