//! Read/write and CAS registers, checked by [`crate::engine`].
//!
//! [`crate::registers`] explains violations in a Duress run with its clients, nodes and faults. Both use the same
//! pipeline and engine, so a history gets the same verdict whether it is live or imported.

use std::collections::HashSet;

use duress_checker_api::values::{NIL, ValueInterner};
use duress_checker_api::{Deadline, RegisterOp};
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::{cas_arguments, unsupported};
use crate::engine;
use crate::models::register::{Register, RegisterRet};
use crate::object::{CallOf, DecodedCall, MAX_CUTS, Object};
use crate::proofs::{self, ViolationProof};
use crate::search::entry::Entries;
use crate::search::{self, Outcome};

/// Registers that are initially `nil`.
#[derive(Clone, Copy)]
pub(crate) struct Registers {
    /// Whether CAS is supported.
    pub cas: bool,
}

impl Object for Registers {
    type Spec = Register<u32>;

    fn name(&self) -> &'static str {
        if self.cas { "cas-register" } else { "register" }
    }

    fn description(&self) -> &'static str {
        if self.cas {
            "linearizable registers with compare-and-set, initially nil: read, write v, cas [from to]"
        } else {
            "linearizable registers, initially nil: read, write v"
        }
    }

    fn initial(&self) -> Register<u32> {
        Register(NIL)
    }

    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<RegisterOp<u32>>, String> {
        Ok(vec![RegisterOp::Write(values.intern(state))])
    }

    /// Only calls invoked before the first update completed can observe the initial value. The candidates are their
    /// values and `nil`.
    fn candidate_prefixes(&self, entries: &Entries<Register<u32>>) -> Option<Vec<Vec<RegisterOp<u32>>>> {
        let changes = entries.iter().filter(|entry| !matches!(entry.op, RegisterOp::Read) && !entry.passive);
        let first = changes.filter_map(|entry| Some(entry.returned.as_ref()?.0)).min().unwrap_or(u64::MAX);
        let early_calls = entries.iter().filter(|entry| entry.invoked <= first);
        let observed = early_calls.filter_map(|entry| match (&entry.op, &entry.returned) {
            (RegisterOp::Read, Some((_, RegisterRet::Value(value)))) => Some(*value),
            (RegisterOp::Cas { from, .. }, _) => Some(*from),
            _ => None,
        });
        let values: std::collections::BTreeSet<u32> = observed.filter(|value| *value != NIL).collect();
        let prefixes = values.into_iter().map(|value| vec![RegisterOp::Write(value)]);
        Some(std::iter::once(Vec::new()).chain(prefixes).collect())
    }

    fn missing_operation(&self, call: &CallOf<Self>) -> Option<(RegisterOp<u32>, &'static str)> {
        let found = match (&call.op, &call.returned) {
            (RegisterOp::Read, Some((_, RegisterRet::Value(value)))) => *value,
            (RegisterOp::Cas { from, .. }, Some((_, RegisterRet::Done))) => *from,
            _ => return None,
        };
        Some((RegisterOp::Write(found), "write"))
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Register<u32>>>,
    ) -> Result<(), String> {
        // Porcupine's text format has no nil: a missing value reads as the empty string.
        let mut number = |value: &Value| match value {
            Value::Text(text) if text.is_empty() && operation.op.f == Function::Get => NIL,
            value => values.intern(value),
        };
        if operation.op.f.is_read()
            && !operation.op.value.is_nil()
            && Some(&operation.op.value) != operation.result.as_ref()
        {
            return Err(format!("a {} has no argument, but found {}", operation.op.f, operation.op.value));
        }
        let done = matches!(known, KnownEffect::Happened(_)).then_some(RegisterRet::Done);
        calls.push(match (&operation.op.f, known) {
            (Function::Read | Function::Get, KnownEffect::Happened(value)) => {
                DecodedCall::read_only(RegisterOp::Read, RegisterRet::Value(number(value)))
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            (Function::Write | Function::Put, _) => {
                DecodedCall::new(RegisterOp::Write(number(&operation.op.value)), done)
            }
            (Function::Other(name), _) if name.eq_ignore_ascii_case("set") && !operation.op.value.is_nil() => {
                DecodedCall::new(RegisterOp::Write(number(&operation.op.value)), done)
            }
            (Function::Other(name), _) if name == "delete" => DecodedCall::new(RegisterOp::Write(NIL), done),
            (Function::Cas, known) if self.cas => {
                let (from, to) = cas_arguments(operation)?;
                let op = RegisterOp::Cas { from: number(from), to: number(to) };
                match known {
                    KnownEffect::NotHeld(_) => DecodedCall::read_only(op, RegisterRet::Mismatch),
                    _ => DecodedCall::new(op, done),
                }
            }
            _ => return unsupported(operation, if self.cas { "read, write and cas" } else { "read and write" }),
        });
        Ok(())
    }

    fn proof(&self, entries: &Entries<Register<u32>>) -> Option<ViolationProof> {
        // With unique writes and no CAS, shrinking gives an equally small and more informative counterexample.
        let mut written = HashSet::new();
        let needs_proof = entries.iter().any(|entry| match entry.op {
            RegisterOp::Read => false,
            RegisterOp::Write(value) => !written.insert(value),
            RegisterOp::Cas { .. } => true,
        });
        if needs_proof { proofs::register(entries) } else { None }
    }

    /// The values of updates invoked before the read returned, and `nil`.
    fn alternative_results(
        &self,
        entries: &Entries<Register<u32>>,
        call: usize,
    ) -> Vec<(RegisterRet<u32>, Option<usize>)> {
        let (RegisterOp::Read, Some((end, _))) = (&entries[call].op, &entries[call].returned) else {
            return Vec::new();
        };
        let began = entries[call].invoked;
        let changes = entries.iter().enumerate().filter(|(_, entry)| !entry.passive && entry.invoked <= *end);
        // Exclude values that were definitely overwritten before the read began.
        let completed_at =
            |entry: &CallOf<Self>| entry.returned.as_ref().map(|(end, _)| *end).filter(|end| *end < began);
        let last =
            changes.clone().filter(|(_, entry)| completed_at(entry).is_some()).map(|(_, entry)| entry.invoked).max();
        let mut values: Vec<(u32, usize)> = changes
            .filter(|(_, entry)| completed_at(entry).is_none_or(|end| last.is_none_or(|last| end >= last)))
            .filter_map(|(at, entry)| match entry.op {
                RegisterOp::Write(value) | RegisterOp::Cas { to: value, .. } => Some((value, at)),
                RegisterOp::Read => None,
            })
            .collect();
        values.sort_unstable();
        values.dedup_by_key(|(value, _)| *value);
        let unset = (last.is_none() && values.iter().all(|(value, _)| *value != NIL)).then_some((NIL, None));
        let all = values.into_iter().map(|(value, at)| (value, Some(at))).chain(unset);
        all.map(|(value, at)| (RegisterRet::Value(value), at)).collect()
    }

    fn search(
        &self,
        entries: &Entries<Register<u32>>,
        deadline: Deadline,
        memory_bytes: usize,
        certify: bool,
    ) -> Outcome {
        engine::search_until(NIL, entries, deadline, memory_bytes, certify)
    }

    /// A write that overlaps no other call hides all earlier completed calls. Writes of values read later are kept, or
    /// a stale read would look like a read of an unwritten value.
    fn cuts(&self, entries: &Entries<Register<u32>>, calls: &[usize]) -> Vec<Vec<usize>> {
        let mut cuts = Vec::new();
        let mut pending = Vec::new();
        let mut latest = 0;
        for (position, at) in calls.iter().enumerate() {
            let entry = &entries[*at];
            let Some((end, _)) = &entry.returned else {
                pending.push(*at);
                continue;
            };
            let isolated =
                latest < entry.invoked && calls.get(position + 1).is_none_or(|next| *end < entries[*next].invoked);
            if isolated && position > pending.len() && matches!(entry.op, RegisterOp::Write(_)) {
                cuts.push((position, pending.len()));
            }
            latest = latest.max(*end);
        }
        let cut = |(position, open): (usize, usize)| {
            let mut cut = [&pending[..open], &calls[position..]].concat();
            let read = |at: &usize| match entries[*at].returned {
                Some((_, RegisterRet::Value(value))) => Some(value),
                _ => None,
            };
            let mut unexplained: HashSet<u32> = cut.iter().filter_map(read).collect();
            let mut explains =
                |at: usize| matches!(&entries[at].op, RegisterOp::Write(value) if unexplained.remove(value));
            cut.iter().for_each(|at| _ = explains(*at));
            cut.extend(calls[..position].iter().rev().filter(|at| explains(**at)));
            cut.sort_unstable();
            cut
        };
        cuts.into_iter().rev().take(MAX_CUTS).map(cut).collect()
    }

    /// Reads are removable individually. Without CAS, all calls on one value form a class, whose removal preserves any
    /// linearization.
    fn classes(&self, entries: &Entries<Register<u32>>) -> Vec<Option<u64>> {
        let chained = entries.iter().any(|entry| matches!(entry.op, RegisterOp::Cas { .. }));
        let class = |(at, entry): (usize, &search::Entry<RegisterOp<u32>, RegisterRet<u32>>)| match &entry.op {
            RegisterOp::Write(value) if !chained => Some(u64::from(*value)),
            RegisterOp::Read if !chained => match &entry.returned {
                Some((_, RegisterRet::Value(value))) if *value != NIL => Some(u64::from(*value)),
                _ => Some(at as u64 + (1 << 32)),
            },
            _ => entry.passive.then_some(at as u64 + (1 << 32)),
        };
        entries.iter().enumerate().map(class).collect()
    }
}
