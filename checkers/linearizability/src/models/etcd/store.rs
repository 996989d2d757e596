//! The sequential specification of etcd's key-value API: revisions, ranges, transactions, leases and compaction.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use smol_str::SmolStr;

use super::messages::{Condition, Content, Pair, Range, Request, Response, Step, StepResult};
use super::revisions::Revisions;
use crate::search::SequentialSpec;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct StoredValue {
    content: Content,
    mod_revision: i64,
    version: i64,
    lease: i64,
}

type Keys = BTreeMap<SmolStr, StoredValue>;

/// The keys at an earlier revision, and the revisions before it.
struct PastRevision {
    keys: Arc<Keys>,
    earlier: Option<Arc<PastRevision>>,
}

impl Drop for PastRevision {
    /// Unlinks in a loop: a recursive drop would overflow the stack.
    fn drop(&mut self) {
        let mut next = self.earlier.take();
        while let Some(mut past) = next.and_then(Arc::into_inner) {
            next = past.earlier.take();
        }
    }
}

#[derive(Clone)]
pub(crate) struct Store {
    revision: i64,
    compacted: i64,
    keys: Arc<Keys>,
    leases: BTreeSet<i64>,
    past: Option<Arc<PastRevision>>,
    /// A hash of `past`, which stands for it in comparisons. `None` if the past is not kept.
    digest: Option<u64>,
    /// Prunes a search. Without it, the store is the plain specification.
    known: Option<Arc<Revisions>>,
}

impl PartialEq for Store {
    fn eq(&self, other: &Store) -> bool {
        self.identity() == other.identity()
    }
}

impl Eq for Store {}

impl Hash for Store {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.identity().hash(hasher);
    }
}

impl Store {
    /// An empty store. Reads at earlier revisions need `keeps_past`, which makes more states distinct.
    pub(crate) fn new(keeps_past: bool, known: Option<Arc<Revisions>>) -> Store {
        let digest = keeps_past.then_some(0);
        Store { revision: 1, compacted: -1, keys: Arc::default(), leases: BTreeSet::new(), past: None, digest, known }
    }

    fn identity(&self) -> (i64, i64, Option<u64>, &BTreeSet<i64>, &Keys) {
        (self.revision, self.compacted, self.digest, &self.leases, &self.keys)
    }

    /// Makes `keys` the next revision.
    fn commit(&mut self, keys: Arc<Keys>) {
        let old = std::mem::replace(&mut self.keys, keys);
        self.revision += 1;
        if let Some(digest) = &mut self.digest {
            let mut hasher = DefaultHasher::new();
            (*digest, &old).hash(&mut hasher);
            *digest = hasher.finish();
            self.past = Some(Arc::new(PastRevision { keys: old, earlier: self.past.take() }));
        }
    }

    fn done(&self, failed: bool, results: Vec<StepResult>) -> Response {
        Response::Done { revision: self.revision, failed, results }
    }

    fn read_at(&self, range: &Range, revision: i64) -> Response {
        if revision > self.revision {
            return Response::FutureRevision;
        }
        if revision <= 0 || revision == self.revision {
            return self.done(false, vec![read(&self.keys, range)]);
        }
        let mut past = std::iter::successors(self.past.as_deref(), |past| past.earlier.as_deref());
        match past.nth((self.revision - revision - 1) as usize) {
            Some(past) if revision >= self.compacted => self.done(false, vec![read(&past.keys, range)]),
            _ => Response::Compacted,
        }
    }

    fn holds(&self, condition: &Condition) -> bool {
        match condition {
            Condition::ModRevision(key, expected) => self.keys.get(key).map_or(0, |key| key.mod_revision) == *expected,
            Condition::Version(key, expected) => self.keys.get(key).map_or(0, |key| key.version) == *expected,
        }
    }

    fn is_ruled_out(&self, request: &Arc<Request>, steps: &[Step]) -> bool {
        let Some(known) = &self.known else { return false };
        let changes = |step: &Step| match step {
            Step::Put(..) => true,
            Step::Delete(key) => self.keys.contains_key(key),
            Step::Range(_) => false,
        };
        let current = |key: &SmolStr| self.keys.get(key).map(|stored| stored.mod_revision);
        steps.iter().any(changes) && !known.allow(self.revision + 1, request, steps, &current)
    }

    /// Runs the steps of a transaction. All its changes share one revision.
    fn run(&mut self, steps: &[Step], failed: bool) -> Response {
        let mut keys = self.keys.clone();
        let mut results = Vec::with_capacity(steps.len());
        for step in steps {
            results.push(match step {
                Step::Range(range) => read(&keys, range),
                Step::Put(_, _, lease) if *lease != 0 && !self.leases.contains(lease) => {
                    return Response::LeaseNotFound;
                }
                Step::Put(key, content, lease) => {
                    let version = keys.get(key).map_or(0, |old| old.version) + 1;
                    let stored = StoredValue {
                        content: content.clone(),
                        mod_revision: self.revision + 1,
                        version,
                        lease: *lease,
                    };
                    Arc::make_mut(&mut keys).insert(key.clone(), stored);
                    StepResult::default()
                }
                Step::Delete(key) => {
                    let deleted = keys.contains_key(key) && Arc::make_mut(&mut keys).remove(key).is_some();
                    StepResult { deleted: deleted.into(), ..StepResult::default() }
                }
            });
        }
        if !Arc::ptr_eq(&keys, &self.keys) {
            self.commit(keys);
        }
        self.done(failed, results)
    }
}

fn read(keys: &Keys, range: &Range) -> StepResult {
    let within = keys.range(range.start.clone()..).take_while(|(key, _)| match range.end.as_str() {
        "" => **key == range.start,
        "\0" => true,
        end => key.as_str() < end,
    });
    let pair = |(key, stored): (&SmolStr, &StoredValue)| Pair {
        key: key.clone(),
        content: if range.keys_only { Content::default() } else { stored.content.clone() },
        mod_revision: stored.mod_revision,
        version: Some(stored.version),
    };
    let limit = if range.limit == 0 { usize::MAX } else { range.limit };
    StepResult { count: within.clone().count() as i64, pairs: within.take(limit).map(pair).collect(), deleted: 0 }
}

impl SequentialSpec for Store {
    type Op = Arc<Request>;
    type Ret = Arc<Response>;

    fn invoke(&mut self, request: &Arc<Request>) -> Arc<Response> {
        Arc::new(match &**request {
            Request::Range(range, revision) => self.read_at(range, *revision),
            Request::Txn { conditions, .. } => {
                let failed = !conditions.iter().all(|condition| self.holds(condition));
                let steps = request.steps(failed);
                if self.is_ruled_out(request, steps) { Response::RuledOut } else { self.run(steps, failed) }
            }
            Request::LeaseGrant(lease) => {
                self.leases.insert(*lease);
                self.done(false, Vec::new())
            }
            Request::LeaseRevoke(lease) if self.leases.remove(lease) => {
                let mut keys = Keys::clone(&self.keys);
                keys.retain(|_, stored| stored.lease != *lease);
                if keys.len() < self.keys.len() {
                    self.commit(Arc::new(keys));
                }
                self.done(false, Vec::new())
            }
            // etcd's own model lets the revocation of an unknown lease succeed.
            Request::LeaseRevoke(_) => self.done(false, Vec::new()),
            Request::Compact(revision) if *revision <= self.compacted => Response::Compacted,
            Request::Compact(revision) if *revision > self.revision => Response::FutureRevision,
            Request::Compact(revision) => {
                self.compacted = *revision;
                Response::CompactionDone
            }
        })
    }
}
