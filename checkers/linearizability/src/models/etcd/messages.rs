//! The requests and responses of etcd's key-value API.

use smol_str::SmolStr;

/// A value as reports record it: its text if it is short, else its hash.
pub(crate) type Content = (SmolStr, i64);

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Request {
    /// A read at a revision; zero is the current one.
    Range(Range, i64),
    Txn {
        conditions: Vec<Condition>,
        success: Vec<Step>,
        failure: Vec<Step>,
    },
    LeaseGrant(i64),
    LeaseRevoke(i64),
    Compact(i64),
}

impl Request {
    /// The steps that a transaction runs, given whether its conditions failed.
    pub(crate) fn steps(&self, failed: bool) -> &[Step] {
        match self {
            Request::Txn { failure, .. } if failed => failure,
            Request::Txn { success, .. } => success,
            _ => &[],
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Range {
    pub start: SmolStr,
    /// Exclusive. Empty for the key `start` alone, `"\0"` for all keys from `start`.
    pub end: SmolStr,
    /// Zero for no limit.
    pub limit: usize,
    pub keys_only: bool,
}

/// A comparison with a key's metadata, which is zero for a missing key.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Condition {
    ModRevision(SmolStr, i64),
    Version(SmolStr, i64),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    Range(Range),
    /// Key, value and lease; zero is no lease.
    Put(SmolStr, Content, i64),
    Delete(SmolStr),
}

impl Step {
    pub(crate) fn changed_key(&self) -> Option<&SmolStr> {
        match self {
            Step::Put(key, ..) | Step::Delete(key) => Some(key),
            Step::Range(_) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Response {
    /// The revision after the request, whether its conditions failed, and the result of each step.
    Done {
        revision: i64,
        failed: bool,
        results: Vec<StepResult>,
    },
    CompactionDone,
    Compacted,
    FutureRevision,
    LeaseNotFound,
    /// Other responses show that the request did not create the next revision. Matches no recorded response.
    RuledOut,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct StepResult {
    pub pairs: Vec<Pair>,
    /// Keys in the range, regardless of the limit.
    pub count: i64,
    pub deleted: i64,
}

#[derive(Clone, Debug)]
pub(crate) struct Pair {
    pub key: SmolStr,
    pub content: Content,
    pub mod_revision: i64,
    /// Older reports don't record it.
    pub version: Option<i64>,
}

impl PartialEq for Pair {
    fn eq(&self, other: &Pair) -> bool {
        (&self.key, &self.content, self.mod_revision) == (&other.key, &other.content, other.mod_revision)
            && self.version.zip(other.version).is_none_or(|(one, other)| one == other)
    }
}
