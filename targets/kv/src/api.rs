//! The client API of the key-value service, shared by all modes.

use std::time::Duration;

use duress_target_api::client::{Answer, Disposition};
use duress_target_api::{MembershipChange, NodeId};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

/// A key of the key-value store.
pub type Key = SmolStr;
/// A value of the key-value store.
pub type Value = SmolStr;
/// The name of a lock.
pub type LockName = SmolStr;

/// A fencing token. Strictly increasing per lock in a correct service, so a resource can reject stale holders by
/// tracking the highest token seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Token(pub u64);

/// A client identity. Each has at most one request in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientId(pub u64);

/// A request, identified by (`client`, `sequence`). Retries carry the same pair, and exactly-once modes deduplicate
/// them.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The requesting client.
    pub client: ClientId,
    /// Strictly increasing from one request of a client to its next.
    pub sequence: u64,
    /// The operation.
    pub op: Op,
}

/// The operations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Op {
    /// The value of a key.
    Read { key: Key },
    /// Sets a key.
    Write { key: Key, value: Value },
    /// Sets a key if it holds `from` (`None`: is unset).
    Cas {
        key: Key,
        /// The expected value.
        from: Option<Value>,
        /// The new value.
        to: Value,
    },
    /// Lists the entries whose keys start with `prefix`. Never redirected: log-based modes read the node's applied
    /// state, and quorum mode reads R replicas.
    Scan { prefix: Key },
    /// Acquires a lock. Fails immediately if the lock is held.
    Acquire { lock: LockName, lease: Duration },
    /// Extends the lease of a held lock to `lease` from now.
    Renew {
        lock: LockName,
        /// The token returned by `Acquire`.
        token: Token,
        /// The new lease.
        lease: Duration,
    },
    /// Releases a lock.
    Release {
        lock: LockName,
        /// The token returned by `Acquire`.
        token: Token,
    },
    /// Executes a sequence of steps atomically.
    Txn {
        /// The steps and their keys.
        steps: Vec<(Key, Step)>,
    },
    /// Adds or removes a member, and returns the members as text. Paxos only.
    Reconfigure(MembershipChange),
}

/// Writing this value deletes a key. Quorum replicas store it, so that read repair cannot resurrect the old value.
pub(crate) const TOMBSTONE: &str = "\0deleted";

/// One step of a transaction. A key is unset or holds a string or a list of strings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Step {
    /// Returns the key's value.
    Read,
    /// Sets the key to a string.
    Write(Value),
    /// Adds to the key's integer value (zero if unset) and returns the sum.
    Add(i64),
    /// Appends a string to the key's list and returns its zero-based index.
    Append(Value),
    /// Removes and returns the first element of the key's list.
    Take,
}

impl Op {
    /// Whether the operation is read-only.
    pub fn is_read(&self) -> bool {
        match self {
            Op::Read { .. } | Op::Scan { .. } => true,
            Op::Txn { steps } => steps.iter().all(|(_, step)| *step == Step::Read),
            _ => false,
        }
    }

    /// The approximate encoded size in bytes, used to bound message sizes.
    pub fn size(&self) -> usize {
        // Fixed overhead for lengths, a token and a lease.
        16 + match self {
            Op::Read { key } => key.len(),
            Op::Write { key, value } => key.len() + value.len(),
            Op::Cas { key, from, to } => key.len() + from.as_ref().map_or(0, |from| from.len()) + to.len(),
            Op::Scan { prefix } => prefix.len(),
            Op::Acquire { lock, .. } | Op::Renew { lock, .. } | Op::Release { lock, .. } => lock.len(),
            Op::Txn { steps } => steps.iter().map(|(key, step)| key.len() + step.size()).sum(),
            Op::Reconfigure(_) => 0,
        }
    }
}

impl Step {
    fn size(&self) -> usize {
        8 + match self {
            Step::Write(value) | Step::Append(value) => value.len(),
            Step::Read | Step::Add(_) | Step::Take => 0,
        }
    }
}

/// A response. The split-brain checker uses its node and term.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Response {
    /// The node that answers.
    pub node: NodeId,
    /// The node's term, view or ballot at the time of the response.
    pub term: u64,
    /// The operation's result.
    pub result: Result<Reply, Refusal>,
}

/// The result of a successful operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Reply {
    /// The value read; `None` when the key is unset.
    Value(Option<Value>),
    /// Keys and values, in key order.
    Entries(Vec<(Key, Value)>),
    /// A write, cas, renewal or release took effect.
    Done,
    /// A lock was granted.
    Granted(Token),
    /// The result of each transaction step, or the list returned by a single read.
    Held(Vec<Held>),
}

/// The value of a key or the result of a step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Held {
    Nothing,
    /// A string.
    Text(Value),
    List(Vec<Value>),
}

/// Why an operation did not succeed. Every refusal but [`Unknown`](Refusal::Unknown) is definite:
/// this attempt had no effect and never will.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Refusal {
    /// This node doesn't lead; perhaps `leader` does.
    NotLeader {
        /// The node to retry on.
        leader: Option<NodeId>,
    },
    /// The node is starting, cannot reach a majority or is in a view change. The client may retry.
    Unavailable,
    /// The key does not hold the expected value.
    CasMismatch {
        /// The current value.
        actual: Option<Value>,
    },
    /// Another client holds the lock.
    LockHeld,
    /// The token is not the current holder's, or its lease has expired.
    NotHolder,
    /// This mode does not support the operation.
    NotSupported,
    /// A request of this client with a higher sequence number has already been seen.
    Superseded,
    /// The request was started and may or may not take effect.
    Unknown,
    /// The key's value has the wrong type for a step, or an addition would overflow.
    WrongType,
    /// Another write changed a key in the write set after the transaction began.
    Conflict,
}

impl Refusal {
    /// A short stable name, for histories and HTTP.
    pub fn name(&self) -> &'static str {
        match self {
            Refusal::NotLeader { .. } => "not-leader",
            Refusal::Unavailable => "unavailable",
            Refusal::CasMismatch { .. } => "cas-mismatch",
            Refusal::LockHeld => "lock-held",
            Refusal::NotHolder => "not-holder",
            Refusal::NotSupported => "not-supported",
            Refusal::Superseded => "superseded",
            Refusal::Unknown => "unknown",
            Refusal::WrongType => "wrong-type",
            Refusal::Conflict => "conflict",
        }
    }
}

impl Answer for Response {
    fn disposition(&self) -> Disposition {
        match &self.result {
            Ok(_) => Disposition::Ok,
            Err(Refusal::NotLeader { leader: Some(leader) }) => Disposition::Redirect(*leader),
            Err(Refusal::NotLeader { leader: None } | Refusal::Unavailable) => Disposition::Retry,
            // An earlier attempt may have taken effect.
            Err(Refusal::Unknown | Refusal::Superseded) => Disposition::Unknown,
            Err(_) => Disposition::Fail,
        }
    }
}
