//! A node's local registers and leases, independent of quorum logic.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use super::Config;
use super::message::{Answer, Ask, Lease, Record, RoundId, Tag};
use crate::api::{Key, LockName, Value};
use crate::bugs::Bug;
use crate::pieces::piece_size;

/// The maximum size of a scan page's keys and values. The last entry may exceed it.
const MAX_PAGE_BYTES: usize = 512 << 10;

/// Registers and leases of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Replica {
    registers: BTreeMap<Key, Register>,
    locks: BTreeMap<LockName, Lock>,
    /// Exclusive or of the hashes of all registers: independent of the order of writes.
    digest: u64,
    page_entries: usize,
    bug: Option<Bug>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Register {
    tag: Tag,
    value: Value,
    /// The journal's position of its record; zero if it was recovered.
    position: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Lock {
    highest: u64,
    /// The lease and its expiry on this incarnation's monotonic clock.
    lease: Option<(Lease, Duration)>,
}

impl Lock {
    fn is_held(&self, now: Duration) -> bool {
        self.lease.as_ref().is_some_and(|(lease, until)| lease.ended.is_none() && now < *until)
    }

    fn record(&self, lock: &LockName) -> Record {
        let lease = self.lease.as_ref().map(|(lease, _)| lease.clone());
        Record::Lock { lock: lock.clone(), highest: self.highest, lease }
    }
}

/// A response, the record to persist for it, and the journal position that must be durable before it is sent.
pub(super) struct ReplicaResponse {
    pub(super) answer: Answer,
    pub(super) record: Option<Record>,
    pub(super) position: u64,
}

impl Replica {
    /// Creates an empty replica.
    pub(super) fn new(config: &Config) -> Self {
        Replica { page_entries: config.page_entries, bug: config.bug, ..Replica::default() }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    /// The number of records needed to persist the state.
    pub(super) fn len(&self) -> usize {
        self.registers.len() + self.locks.len()
    }

    /// The state as records.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> + '_ {
        let registers = self.registers.iter().map(|(key, register)| Record::Register {
            key: key.clone(),
            tag: register.tag,
            value: register.value.clone(),
        });
        registers.chain(self.locks.iter().map(|(name, lock)| lock.record(name)))
    }

    /// Replays a recovered record. A lease restarts at its full length, because the elapsed time is unknown and
    /// overestimating is safe.
    pub(super) fn recover(&mut self, record: Record, now: Duration) {
        match record {
            Record::Life { .. } => {}
            Record::Register { key, tag, value } => {
                self.store(key, tag, value, 0);
            }
            Record::Lock { lock, mut highest, mut lease } => {
                match self.bug {
                    Some(Bug::FencingTokenReused) => highest = 0,
                    Some(Bug::LockLeaseForgottenOnRestart) => lease = None,
                    _ => {}
                }
                let lease = lease.map(|lease| {
                    let until = now.saturating_add(lease.length);
                    (lease, until)
                });
                self.locks.insert(lock, Lock { highest, lease });
            }
        }
    }

    /// Stores a value unless a newer one exists. If stored, returns the record to write at journal `position`.
    pub(super) fn store(&mut self, key: Key, tag: Tag, value: Value, position: u64) -> Option<Record> {
        if let Some(old) = self.registers.get(&key) {
            let tied = self.bug == Some(Bug::TieBrokenByArrival) && old.tag.time == tag.time;
            if old.tag >= tag || tied {
                return None;
            }
            self.digest ^= hash(&key, old.tag, &old.value);
        }
        self.digest ^= hash(&key, tag, &value);
        self.registers.insert(key.clone(), Register { tag, value: value.clone(), position });
        Some(Record::Register { key, tag, value })
    }

    /// Forgets a value ([`Bug::ReadRepairWritesOlderTag`] only).
    pub(super) fn forget(&mut self, key: &Key) {
        if let Some(old) = self.registers.remove(key) {
            self.digest ^= hash(key, old.tag, &old.value);
        }
    }

    /// Answers a coordinator. `written` is the journal's position before this answer's record.
    pub(super) fn serve(&mut self, ask: &Ask, round: RoundId, now: Duration, written: u64) -> ReplicaResponse {
        // A response to a mutation, or to a possible retransmission of one, waits for all writes to be durable.
        let respond = |answer, record: Option<Record>| ReplicaResponse {
            position: if record.is_some() { written + 1 } else { written },
            answer,
            record,
        };
        match ask {
            Ask::Query { key } => {
                let register = self.registers.get(key);
                ReplicaResponse {
                    answer: Answer::Value(register.map(|r| (r.tag, r.value.clone()))),
                    record: None,
                    // A reader must not see a value that a crash could still lose.
                    position: register.map_or(0, |r| r.position),
                }
            }
            Ask::Store { key, tag, value } => {
                let record = self.store(key.clone(), *tag, value.clone(), written + 1);
                respond(Answer::Stored, record)
            }
            Ask::Scan { prefix, after } => respond(self.page(prefix, after.as_ref()), None),
            Ask::Token { lock } => {
                let lock = self.locks.get(lock);
                let answer = Answer::Token {
                    highest: lock.map_or(0, |l| l.highest),
                    held: lock.is_some_and(|l| l.is_held(now)),
                };
                respond(answer, None)
            }
            Ask::Grant { lock: name, token, client, lease } => {
                let lock = self.locks.entry(name.clone()).or_default();
                let is_duplicate = lock.lease.as_ref().is_some_and(|(l, _)| l.granted == round) && lock.is_held(now);
                if is_duplicate {
                    return respond(Answer::Lease { granted: true }, None);
                }
                let granted = *token > lock.highest && !lock.is_held(now);
                let is_new_token = *token > lock.highest;
                // A refusal also consumes the token: a delayed duplicate of this request must not be granted after the
                // coordinator has reported a definite failure.
                lock.highest = lock.highest.max(*token);
                if granted {
                    let grant = Lease { token: *token, client: *client, granted: round, length: *lease, ended: None };
                    lock.lease = Some((grant, now.saturating_add(*lease)));
                }
                let record = is_new_token.then(|| lock.record(name));
                respond(Answer::Lease { granted }, record)
            }
            Ask::Extend { lock: name, token, client, lease } => {
                let skip_owner_check = self.bug == Some(Bug::LeaseRenewedAfterExpiry);
                let held = self.locks.get_mut(name).and_then(|lock| match &mut lock.lease {
                    Some((l, until))
                        if skip_owner_check
                            || l.token == *token && l.client == *client && l.ended.is_none() && now < *until =>
                    {
                        // A delayed duplicate must not shorten a newer extension.
                        *until = (*until).max(now.saturating_add(*lease));
                        let longer = *lease > l.length;
                        l.length = l.length.max(*lease);
                        Some((lock, longer))
                    }
                    _ => None,
                });
                let record = match &held {
                    // A lease restarts at its full length after a restart, so only a greater length must be persisted.
                    Some((lock, true)) if self.bug != Some(Bug::LongerRenewalNotWritten) => Some(lock.record(name)),
                    _ => None,
                };
                respond(Answer::Lease { granted: held.is_some() }, record)
            }
            Ask::Free { lock, token, client } => {
                let skip_owner_check = self.bug == Some(Bug::LockReleasedByStaleHolder);
                let is_owner = |l: &Lease, until: Duration| {
                    skip_owner_check || l.token == *token && l.client == *client && now < until
                };
                let (granted, record) = self.end(lock, round, is_owner);
                respond(Answer::Lease { granted }, record)
            }
            Ask::Abandon { lock, granted } => {
                let (granted, record) = self.end(lock, round, |l, _| l.granted == *granted);
                respond(Answer::Lease { granted }, record)
            }
        }
    }

    /// Ends a lease if `ends` accepts the lease and its expiry. Idempotent within a round.
    fn end(
        &mut self,
        name: &LockName,
        round: RoundId,
        ends: impl FnOnce(&Lease, Duration) -> bool,
    ) -> (bool, Option<Record>) {
        let Some(lock) = self.locks.get_mut(name) else { return (false, None) };
        let Some((lease, until)) = &mut lock.lease else { return (false, None) };
        if lease.ended.is_some() || !ends(lease, *until) {
            return (lease.ended == Some(round), None);
        }
        lease.ended = Some(round);
        (true, Some(lock.record(name)))
    }

    fn page(&self, prefix: &Key, after: Option<&Key>) -> Answer {
        let from = match after {
            Some(key) if key >= prefix => Bound::Excluded(key),
            _ => Bound::Included(prefix),
        };
        let max_entries = piece_size(self.page_entries, Config::PAGE_ENTRIES, || self.registers.len());
        let mut entries = Vec::new();
        let mut bytes = 0;
        let range = self.registers.range::<Key, _>((from, Bound::Unbounded));
        for (key, register) in range.take_while(|(key, _)| key.starts_with(prefix.as_str())) {
            if entries.len() == max_entries || bytes >= MAX_PAGE_BYTES {
                return Answer::Page { entries, more: true };
            }
            bytes += key.len() + register.value.len();
            entries.push((key.clone(), register.tag, register.value.clone()));
        }
        Answer::Page { entries, more: false }
    }
}

fn hash(key: &Key, tag: Tag, value: &Value) -> u64 {
    let mut hasher = xxhash_rust::xxh3::Xxh3::new();
    // Length prefixes make the encoding unambiguous.
    for text in [key, value] {
        hasher.update(&(text.len() as u64).to_le_bytes());
        hasher.update(text.as_bytes());
    }
    for word in [tag.time, tag.round.node.0.into(), tag.round.life, tag.round.number] {
        hasher.update(&word.to_le_bytes());
    }
    hasher.digest()
}
