//! The applied state of the log-based modes: keys, locks, client sessions and a digest of the applied commands.
//!
//! A [`Store`] is a pure function of its command sequence, so replicas that applied the same log hold equal stores. It
//! is independent of the replication protocol and reads no clock: leases use the timestamps in commands. A snapshot is
//! a serialized store.

mod locks;
mod membership;
mod sessions;
mod transaction;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::ToSmolStr;

use crate::api::{Key, Op, Refusal, Reply, Request, Value};
use crate::bugs::Bug;
use locks::Locks;
pub use locks::MAX_CLOCK_OFFSET;
pub use membership::Membership;
pub use sessions::MAX_CLIENTS;
use sessions::Sessions;
pub use transaction::{Begun, Isolation};

/// Whether replicas report their digest ([`Observation::Committed`](duress_target_api::Observation)) after applying
/// `index`. True for multiples of 64, and for smaller powers of two so that short runs also detect divergence.
pub fn is_checkpoint(index: u64) -> bool {
    index.is_multiple_of(64) || (index < 64 && index.is_power_of_two())
}

/// The result of an operation.
pub type Outcome = Result<Reply, Refusal>;

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    /// Fills a log slot without changing the state.
    Noop,
    /// A client's request.
    Request {
        request: Request,
        /// The leader's wall clock at proposal, since the Unix epoch. Advances the [time](Store::time) used for lease
        /// expiry.
        at: Duration,
    },
    /// The commit of a transaction whose read phase ran earlier.
    Transaction {
        request: Request,
        /// The leader's wall clock at proposal.
        at: Duration,
        /// The result of the read phase.
        begun: Begun,
    },
    /// The last command of a membership epoch.
    Reconfigure {
        /// The request for the change.
        request: Request,
        /// The next epoch.
        next: Box<Membership>,
    },
}

impl Command {
    /// The client request in this command, if any.
    pub fn request(&self) -> Option<&Request> {
        match self {
            Command::Noop => None,
            Command::Request { request, .. }
            | Command::Transaction { request, .. }
            | Command::Reconfigure { request, .. } => Some(request),
        }
    }

    /// Whether the command ends its epoch.
    pub fn is_stop_sign(&self) -> bool {
        matches!(self, Command::Reconfigure { .. })
    }

    /// The approximate encoded size in bytes, used to bound message sizes.
    pub fn size(&self) -> usize {
        match self {
            Command::Noop => 1,
            Command::Reconfigure { .. } => 64,
            Command::Request { request, .. } => request.op.size() + 32,
            Command::Transaction { request, begun, .. } => request.op.size() + begun.size() + 32,
        }
    }
}

/// The state produced by applying the log's commands in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Store {
    index: u64,
    digest: u64,
    time: Duration,
    entries: BTreeMap<Key, Value>,
    locks: Locks,
    sessions: Sessions,
    /// The list-valued keys, disjoint from `entries`. This field and the following ones must stay last: see
    /// [`to_bytes`](Store::to_bytes).
    lists: BTreeMap<Key, VecDeque<Value>>,
    /// The index of the last write to each key, or `None` if no transaction needs conflict detection.
    changed: Option<BTreeMap<Key, u64>>,
    /// The members, or `None` while they are the founding ones.
    membership: Option<Box<Membership>>,
}

impl Store {
    /// Applies the next command of the log and returns its result.
    ///
    /// Writes are applied at most once. A retry gets the cached result, and a request older than the client's latest
    /// gets [`Refusal::Superseded`]. Results are cached for the [`MAX_CLIENTS`] most recent clients, so a retry from an
    /// evicted client is not detected. Reads are not cached.
    ///
    /// Takes time logarithmic in the number of keys, locks and clients.
    pub fn apply(&mut self, command: &Command) -> Outcome {
        self.apply_with(command, MAX_CLOCK_OFFSET, None)
    }

    /// As [`apply`](Store::apply), with a bound on the offset between wall clocks, and a planted bug.
    pub(crate) fn apply_with(&mut self, command: &Command, max_offset: Duration, bug: Option<Bug>) -> Outcome {
        self.index += 1;
        self.digest = chain_digest(self.digest, command);
        let (request, at, begun) = match command {
            Command::Noop => return Ok(Reply::Done),
            Command::Request { request, at } => (request, at, None),
            Command::Transaction { request, at, begun } => (request, at, Some(begun)),
            Command::Reconfigure { next, .. } => {
                self.membership = Some(next.clone());
                return self.list_members();
            }
        };
        // Clocks of successive leaders differ and may jump back; replicated time only advances.
        self.time = self.time.max(*at);
        if let Some(reply) = self.read(&request.op) {
            return Ok(reply);
        }
        if let Some(cached) = self.cached_outcome(request).filter(|_| bug != Some(Bug::RetryAppliedTwice)) {
            return cached;
        }
        let outcome = match (&request.op, begun) {
            (Op::Txn { steps }, Some(begun)) => self.commit(steps, begun, bug),
            _ => self.apply_write(request, max_offset, bug),
        };
        if outcome.is_ok() {
            self.record_writes(&request.op);
        }
        self.sessions.record(request.client, request.sequence, self.index, outcome.clone());
        outcome
    }

    /// Evaluates a read-only operation on the current state. Returns `None` for any other operation.
    pub fn read(&self, op: &Op) -> Option<Reply> {
        match op {
            Op::Read { key } => Some(match self.entries.get(key) {
                None if self.lists.contains_key(key) => Reply::Held(vec![self.held(key)]),
                value => Reply::Value(value.cloned()),
            }),
            Op::Scan { prefix } => {
                let from = (Bound::Included(prefix.clone()), Bound::Unbounded);
                let with_prefix = self.entries.range(from).take_while(|(key, _)| key.starts_with(prefix.as_str()));
                Some(Reply::Entries(with_prefix.map(|(key, value)| (key.clone(), value.clone())).collect()))
            }
            Op::Txn { steps } if op.is_read() => {
                Some(Reply::Held(steps.iter().map(|(key, _)| self.held(key)).collect()))
            }
            _ => None,
        }
    }

    /// The cached result of a duplicate request, or [`Refusal::Superseded`] if the client has a later applied request.
    /// `None` if the request is new.
    pub fn cached_outcome(&self, request: &Request) -> Option<Outcome> {
        self.sessions.cached_outcome(request.client, request.sequence)
    }

    /// The number of applied commands, which is also the one-based index of the last.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// A hash chained over every command applied, in order. Equal on replicas that applied the
    /// same log up to [`index`](Store::index), and the same on every platform.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Replicated time: the latest timestamp of any applied command. Leases expire by this time, and so at the same
    /// index on every replica.
    pub fn time(&self) -> Duration {
        self.time
    }

    /// The membership after the last applied change, if there was one.
    pub fn membership(&self) -> Option<&Membership> {
        self.membership.as_deref()
    }

    /// The result of a membership change that has been made.
    pub(crate) fn list_members(&self) -> Outcome {
        self.membership().map(|members| Reply::Value(Some(members.to_smolstr()))).ok_or(Refusal::NotSupported)
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.entries.len() + self.lists.len()
    }

    /// Whether no key is set.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Serializes the state for a snapshot. Empty trailing fields are omitted, to match the format that predates them.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = postcard::to_allocvec(self).expect("maps and integers always serialize to a Vec");
        let empty = [self.membership.is_none(), self.changed.is_none(), self.lists.is_empty()];
        bytes.truncate(bytes.len() - empty.iter().take_while(|empty| **empty).count());
        bytes
    }

    /// As [`to_bytes`](Store::to_bytes), with a planted bug.
    pub(crate) fn to_bytes_with(&self, bug: Option<Bug>) -> Vec<u8> {
        match bug {
            Some(Bug::ClientTableLostInSnapshot) => Store { sessions: Sessions::default(), ..self.clone() }.to_bytes(),
            Some(Bug::FencingTokenReused) => Store { locks: self.locks.without_tokens(), ..self.clone() }.to_bytes(),
            _ => self.to_bytes(),
        }
    }

    /// Decodes the output of [`to_bytes`](Store::to_bytes). Returns `None` for invalid input.
    pub fn from_bytes(bytes: &[u8]) -> Option<Store> {
        // The zeros stand in for omitted trailing fields, and are otherwise ignored.
        postcard::from_bytes(&[bytes, &[0, 0, 0]].concat()).ok()
    }

    fn apply_write(&mut self, request: &Request, max_offset: Duration, bug: Option<Bug>) -> Outcome {
        match &request.op {
            Op::Write { key, value } if value == crate::api::TOMBSTONE => {
                self.lists.remove(key);
                self.entries.remove(key);
                Ok(Reply::Done)
            }
            Op::Write { key, value } => {
                self.lists.remove(key);
                self.entries.insert(key.clone(), value.clone());
                Ok(Reply::Done)
            }
            Op::Cas { key, from, to } => {
                let actual = self.entries.get(key);
                if actual != from.as_ref() || self.lists.contains_key(key) {
                    return Err(Refusal::CasMismatch { actual: actual.cloned() });
                }
                self.entries.insert(key.clone(), to.clone());
                Ok(Reply::Done)
            }
            Op::Acquire { lock, lease } => self.locks.acquire(lock, request.client, *lease, self.time, max_offset),
            Op::Renew { lock, lease, .. } if bug == Some(Bug::LeaseRenewedAfterExpiry) => {
                self.locks.renew_unchecked(lock, *lease, self.time)
            }
            Op::Release { lock, .. } if bug == Some(Bug::LockReleasedByStaleHolder) => {
                self.locks.release_unchecked(lock)
            }
            Op::Renew { lock, token, lease } => self.locks.renew(lock, request.client, *token, *lease, self.time),
            Op::Release { lock, token } => self.locks.release(lock, request.client, *token, self.time),
            Op::Txn { steps } => self.transact(steps),
            Op::Reconfigure(_) => self.list_members(),
            Op::Read { .. } | Op::Scan { .. } => Err(Refusal::NotSupported),
        }
    }
}

fn chain_digest(digest: u64, command: &Command) -> u64 {
    // Most commands are short enough to encode without allocating.
    let mut short = [0; 128];
    if let Ok(bytes) = postcard::to_slice(command, &mut short) {
        return xxhash_rust::xxh3::xxh3_64_with_seed(bytes, digest);
    }
    let bytes = postcard::to_allocvec(command).expect("strings and integers always serialize to a Vec");
    xxhash_rust::xxh3::xxh3_64_with_seed(&bytes, digest)
}
