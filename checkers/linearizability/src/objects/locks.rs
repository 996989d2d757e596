//! Decodes and shrinks histories of locks.

use std::collections::BTreeMap;

use duress_checker_api::operation::{acquires, token, validate_lock_result};
use duress_checker_api::values::ValueInterner;
use duress_core::history::{KnownEffect, OpRef, Operation, Value};

use super::unsupported;
use crate::models::locks::{Discipline, Lock, LockOp, LockRet};
use crate::object::{DecodedCall, MAX_CUTS, Object};
use crate::proofs::{self, ViolationProof};
use crate::search::entry::Entries;

/// The maximum assumed depth of a reentrant lock at the start of an excerpt.
const MAX_INITIAL_DEPTH: usize = 8;

/// One initially free lock per key.
#[derive(Clone, Copy)]
pub(crate) struct Locks(pub Discipline);

impl Object for Locks {
    type Spec = Lock;

    fn name(&self) -> &'static str {
        match self.0 {
            Discipline::Anyone => "mutex",
            Discipline::Holder => "owned-mutex",
            Discipline::Reentrant => "reentrant-mutex",
            Discipline::Fenced => "lock",
        }
    }

    fn description(&self) -> &'static str {
        match self.0 {
            Discipline::Anyone => "mutexes that any process may release: acquire, release",
            Discipline::Holder => "mutexes that only the holder may release: acquire, release",
            Discipline::Reentrant => "reentrant mutexes, with one release for each acquire: acquire, release",
            Discipline::Fenced => {
                "locks with increasing fencing tokens: acquire -> token, release (by the holder only)"
            }
        }
    }

    fn initial(&self) -> Lock {
        Lock::new(self.0)
    }

    /// The lock's name may stand in the value: `:acquire "l"`, or `{:lock "l"}`.
    fn key<'o>(&self, op: OpRef<'o>) -> Option<&'o Value> {
        op.key.or(match op.value {
            // These are lock modes, not names.
            Value::Keyword(mode) if matches!(mode.as_str(), "read" | "write" | "shared" | "exclusive") => None,
            name @ (Value::Text(_) | Value::Keyword(_) | Value::Symbol(_)) => Some(name),
            map => ["lock", "name", "key"].into_iter().find_map(|field| map.get(field)),
        })
    }

    /// The state is the holder's process ID.
    fn setup_ops(&self, state: &Value, _: &mut ValueInterner) -> Result<Vec<LockOp>, String> {
        match state {
            Value::Bool(false) => Ok(Vec::new()),
            Value::Bool(true) if self.0 == Discipline::Anyone => Ok(vec![LockOp::Acquire(u64::MAX)]),
            holder => match holder.as_u64() {
                Some(holder) => Ok(vec![LockOp::Acquire(holder)]),
                None => Err(format!("the holder {holder} is not a process")),
            },
        }
    }

    /// The lock was free or held by a process that releases it. Any other holder would block every operation.
    fn candidate_prefixes(&self, entries: &Entries<Lock>) -> Option<Vec<Vec<LockOp>>> {
        if self.0 == Discipline::Anyone {
            return Some(vec![Vec::new(), vec![LockOp::Acquire(u64::MAX)]]);
        }
        let mut releases: BTreeMap<u64, usize> = BTreeMap::new();
        for entry in entries {
            if let LockOp::Release(process) = entry.op {
                *releases.entry(process).or_default() += 1;
            }
        }
        let max_depth =
            |releases: usize| if self.0 == Discipline::Reentrant { releases.min(MAX_INITIAL_DEPTH) } else { 1 };
        let held = releases
            .into_iter()
            .flat_map(|(process, n)| (1..=max_depth(n)).map(move |depth| vec![LockOp::Acquire(process); depth]));
        Some(std::iter::once(Vec::new()).chain(held).collect())
    }

    /// A process outside the excerpt cannot acquire or release another's owned lock.
    fn is_open(&self) -> bool {
        self.0 == Discipline::Anyone
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        _: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Lock>>,
    ) -> Result<(), String> {
        let process = operation.process.0;
        let Some(acquires) = acquires(&operation.op.f) else { return unsupported(operation, "acquire and release") };
        let grants_token = acquires && self.0 == Discipline::Fenced;
        if matches!(known, KnownEffect::Happened(_)) && !grants_token {
            validate_lock_result(operation).map_err(|error| error.to_string())?;
        }
        let (op, ret) = match (acquires, known) {
            (true, KnownEffect::Happened(result)) if grants_token => {
                let Some(token) = token(result).filter(|token| *token > i64::MIN) else {
                    return Err(format!("the acquire returned {result}, which is not a token"));
                };
                (LockOp::Acquire(process), Some(LockRet::Token(token)))
            }
            (true, KnownEffect::Happened(_)) => (LockOp::Acquire(process), Some(LockRet::Done)),
            (true, _) => (LockOp::Acquire(process), None),
            (false, KnownEffect::Happened(_)) => (LockOp::Release(process), Some(LockRet::Done)),
            (false, _) => (LockOp::Release(process), None),
        };
        calls.push(DecodedCall::new(op, ret));
        Ok(())
    }

    fn proof(&self, entries: &Entries<Lock>) -> Option<ViolationProof> {
        if self.0 == Discipline::Anyone { proofs::lock(entries) } else { None }
    }

    /// The lock is free wherever no call is in progress and releases balance acquisitions.
    fn cuts(&self, entries: &Entries<Lock>, calls: &[usize]) -> Vec<Vec<usize>> {
        let mut cuts = Vec::new();
        let mut held = 0;
        let mut latest = 0;
        for (position, at) in calls.iter().enumerate() {
            let entry = &entries[*at];
            if held == 0 && latest < entry.invoked && position > 0 {
                cuts.push(&calls[position..]);
            }
            held += if matches!(entry.op, LockOp::Acquire(_)) { 1 } else { -1 };
            latest = latest.max(entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end));
        }
        let cuts = cuts.into_iter().rev().take(MAX_CUTS).map(<[usize]>::to_vec);
        // A cut would lose the last fencing token.
        if self.0 == Discipline::Fenced { Vec::new() } else { cuts.collect() }
    }

    /// For an owned lock, the calls from an acquisition to its last release form a class: no other process can act in
    /// between.
    fn classes(&self, entries: &Entries<Lock>) -> Vec<Option<u64>> {
        if self.0 == Discipline::Anyone {
            return vec![None; entries.len()];
        }
        // For each process: its present hold's class, its depth, and whether that is known.
        let mut holds: BTreeMap<u64, (u64, i64, bool)> = BTreeMap::new();
        let mut classes = Vec::with_capacity(entries.len());
        for (at, entry) in entries.iter().enumerate() {
            let (process, change) = match entry.op {
                LockOp::Acquire(process) => (process, 1),
                LockOp::Release(process) => (process, -1),
            };
            let hold = holds.entry(process).or_insert((at as u64, 0, true));
            if hold.1 == 0 && hold.2 {
                hold.0 = at as u64;
            }
            hold.1 += change;
            hold.2 &= entry.returned.is_some();
            classes.push(Some(hold.0));
        }
        classes
    }
}
