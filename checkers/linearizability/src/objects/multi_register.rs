//! Several registers that are read and written together, atomically.

use std::collections::{BTreeMap, HashMap};

use duress_checker_api::values::{NIL, ValueInterner};
use duress_checker_api::{Deadline, RegisterOp};
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::models::multi_register::{MultiRegister, ReadResults, Step};
use crate::models::register::RegisterRet;
use crate::object::{DecodedCall, Object, ObjectPartition};
use crate::proofs::{self, RegisterView, ViolationProof};
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome, forward, wgl};

/// Registers that are read and written together.
#[derive(Clone, Copy)]
pub(crate) struct MultiRegisters;

impl Object for MultiRegisters {
    type Spec = MultiRegister;

    fn name(&self) -> &'static str {
        "multi-register"
    }

    fn description(&self) -> &'static str {
        "atomic access to several registers, initially nil: txn [[:r k v] [:w k v] ...], or read and write of maps {k \
         v}"
    }

    fn initial(&self) -> MultiRegister {
        MultiRegister::default()
    }

    /// The state maps registers to values.
    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<Vec<Step>>, String> {
        let Value::Map(contents) = state else {
            return Err(format!("{state} is not a map from registers to values"));
        };
        // Write each register separately, so that independent registers stay in separate partitions.
        let mut writes = Vec::new();
        for (register, value) in contents {
            let value = values.intern(value);
            writes.extend(values.ids_for_name(register).into_iter().map(|register| vec![Step::Write(register, value)]));
        }
        Ok(writes)
    }

    /// A value that is not a map is the initial value of every register.
    fn partition_setup_ops(
        &self,
        state: &Value,
        entries: &Entries<MultiRegister>,
        values: &mut ValueInterner,
    ) -> Result<Vec<Vec<Step>>, String> {
        if matches!(state, Value::Map(_)) {
            return self.setup_ops(state, values);
        }
        let read = entries.iter().flat_map(|entry| &entry.op).filter_map(|step| match step {
            Step::Read(register) => Some(*register),
            _ => None,
        });
        let registers: std::collections::BTreeSet<u32> = read.collect();
        let value: u32 = values.intern(state);
        Ok(registers.into_iter().map(|register| vec![Step::Write(register, value)]).collect())
    }

    fn candidate_prefixes(&self, _: &Entries<MultiRegister>) -> Option<Vec<Vec<Vec<Step>>>> {
        Some(vec![vec![vec![Step::Forget]]])
    }

    fn refines_on_read(&self) -> bool {
        true
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<MultiRegister>>,
    ) -> Result<(), String> {
        let reported = match known {
            KnownEffect::Happened(Value::Nil) if operation.op.f == Function::Txn => Some(operation.op.implied_result()),
            KnownEffect::Happened(result) => Some(result),
            _ => None,
        };
        let mut steps = Vec::new();
        let mut seen = Vec::new();
        match (&operation.op.f, reported.unwrap_or(&operation.op.value)) {
            (Function::Txn, Value::Vector(micro)) => {
                for micro in micro {
                    match micro.as_sequence() {
                        // Elle's convention: nil is the initial version.
                        Some([Value::Keyword(kind), register, value]) if kind == "r" => {
                            steps.push(Step::Read(values.intern(register)));
                            seen.push(reported.map(|_| values.intern(value)));
                        }
                        // Knossos's convention: nil may mean an unknown result.
                        Some([Value::Keyword(kind), register, value]) if kind == "read" => {
                            steps.push(Step::Read(values.intern(register)));
                            seen.push(reported.and_then(|_| values.intern_read(value)));
                        }
                        Some([Value::Keyword(kind), register, value]) if matches!(kind.as_str(), "w" | "write") => {
                            steps.push(Step::Write(values.intern(register), values.intern(value)));
                        }
                        _ => return Err(format!("{micro} is neither [:r key value] nor [:w key value]")),
                    }
                }
            }
            (Function::Read, Value::Map(read)) => {
                for (register, value) in read {
                    steps.push(Step::Read(values.intern(register)));
                    seen.push(reported.and_then(|_| values.intern_read(value)));
                }
            }
            (Function::Write, _) => {
                let Value::Map(written) = &operation.op.value else {
                    return Err(format!("the written value {} is not a map", operation.op.value));
                };
                for (register, value) in written {
                    steps.push(Step::Write(values.intern(register), values.intern(value)));
                }
            }
            (Function::Read, _) if reported.is_none() => return Ok(()),
            (Function::Txn | Function::Read, other) => {
                return Err(format!("{other} is not a valid result of a {}", operation.op.f));
            }
            _ => return unsupported(operation, "txn, read and write"),
        }
        let is_read_only = steps.iter().all(|step| matches!(step, Step::Read(_)));
        match reported {
            Some(_) if is_read_only => calls.push(DecodedCall::read_only(steps, seen)),
            Some(_) => calls.push(DecodedCall::new(steps, Some(seen))),
            None if is_read_only => {}
            None => calls.push(DecodedCall::new(steps, None)),
        }
        Ok(())
    }

    fn proof(&self, entries: &Entries<MultiRegister>) -> Option<ViolationProof> {
        proofs::per_register(entries, |entry| {
            let mut reported = entry.returned.iter().flat_map(|(_, seen)| seen);
            // Each register's observed value before the call, and its value afterwards.
            let mut registers: BTreeMap<u32, (Option<u32>, Option<u32>)> = BTreeMap::new();
            for step in &entry.op {
                match step {
                    Step::Read(register) => {
                        let reported = reported.next().copied().flatten();
                        let (found, set) = registers.entry(*register).or_default();
                        *found = found.or(reported.filter(|_| set.is_none()));
                    }
                    Step::Write(register, value) => registers.entry(*register).or_default().1 = Some(*value),
                    Step::Forget => {}
                }
            }
            let end = entry.returned.as_ref().map(|(end, _)| *end);
            let view = |(register, contents)| {
                let (op, ret) = match contents {
                    (Some(from), Some(to)) => (RegisterOp::Cas { from, to }, RegisterRet::Done),
                    (None, Some(to)) => (RegisterOp::Write(to), RegisterRet::Done),
                    (Some(found), None) => (RegisterOp::Read, RegisterRet::Value(found)),
                    (None, None) => return None,
                };
                let passive = op == RegisterOp::Read;
                Some((
                    register,
                    RegisterView { op, invoked: entry.invoked, returned: end.map(|end| (end, ret)), passive },
                ))
            };
            registers.into_iter().filter_map(view).collect()
        })
    }

    fn search(
        &self,
        entries: &Entries<MultiRegister>,
        deadline: Deadline,
        memory_bytes: usize,
        certify: bool,
    ) -> Outcome {
        let search = |entries: &Entries<MultiRegister>| {
            forward::search_with_fallback(self.initial(), entries, deadline, memory_bytes, certify)
        };
        if entries.iter().all(|entry| entry.returned.is_some())
            || entries.iter().any(|entry| entry.op == [Step::Forget])
        {
            return search(entries);
        }
        if let Some(outcome) = self.proof(entries).and_then(|proof| proof.outcome(entries)) {
            return outcome;
        }
        let (resolved, origins) = resolved(entries);
        // Postponing uses lookahead, so it cannot identify the failing return.
        let postponed = postponed(&resolved, &origins, entries);
        match wgl::approximate_or(self.initial(), &postponed, (deadline, memory_bytes), || search(&resolved)) {
            Outcome::Linearizable { order } => {
                Outcome::Linearizable { order: order.into_iter().map(|at| origins[at].call).collect() }
            }
            Outcome::NotLinearizable { stuck } => Outcome::NotLinearizable { stuck: origins[stuck].ends_with },
            Outcome::Unknown { valid_up_to, limit } => {
                let added = origins.iter().filter(|origin| origin.call != origin.ends_with).count();
                Outcome::Unknown { valid_up_to: valid_up_to.saturating_sub(added), limit }
            }
        }
    }

    /// Registers that are never accessed together are checked separately.
    fn split(&self, part: ObjectPartition<MultiRegister>) -> Vec<ObjectPartition<MultiRegister>> {
        let register = |step: &Step| match step {
            Step::Read(register) | Step::Write(register, _) => *register,
            Step::Forget => u32::MAX,
        };
        let mut groups = RegisterGroups::default();
        for entry in &part.entries {
            for pair in entry.op.windows(2) {
                groups.join(register(&pair[0]), register(&pair[1]));
            }
        }
        let mut parts: Vec<ObjectPartition<MultiRegister>> = Vec::new();
        let mut by_group: BTreeMap<u32, usize> = BTreeMap::new();
        for (entry, source) in part.entries.into_iter().zip(part.sources) {
            let Some(first) = entry.op.first() else { continue };
            let at = *by_group.entry(groups.find(register(first))).or_insert_with(|| {
                parts.push(ObjectPartition { key: part.key.clone(), entries: Vec::new(), sources: Vec::new() });
                parts.len() - 1
            });
            parts[at].entries.push(entry);
            parts[at].sources.push(source);
        }
        parts
    }
}

/// The original index of a resolved call, and the call whose return time it uses.
struct CallOrigin {
    call: usize,
    ends_with: usize,
}

/// Resolves indeterminate calls where possible. A call whose writes were never observed is dropped. The sole writer of
/// a value took effect by the value's first observation.
fn resolved(entries: &Entries<MultiRegister>) -> (Vec<Entry<Vec<Step>, ReadResults>>, Vec<CallOrigin>) {
    // Per write: its number of occurrences, and the first return that observed its value.
    let mut writes: HashMap<Step, (usize, Option<(u64, usize)>)> = HashMap::new();
    for (at, entry) in entries.iter().enumerate() {
        let mut reported = entry.returned.iter().flat_map(|(end, seen)| seen.iter().map(|value| (*end, *value)));
        for step in &entry.op {
            let Step::Read(register) = step else {
                writes.entry(*step).or_default().0 += 1;
                continue;
            };
            if let Some((end, Some(value))) = reported.next() {
                let (_, first) = writes.entry(Step::Write(*register, value)).or_default();
                *first = first.filter(|(sooner, _)| *sooner <= end).or(Some((end, at)));
            }
        }
    }
    let resolve = |(call, entry): (usize, &Entry<Vec<Step>, ReadResults>)| {
        let mut entry = entry.clone();
        let mut ends_with = call;
        if entry.returned.is_none() {
            let own = || entry.op.iter().filter_map(|step| writes.get_key_value(step));
            own().find(|(_, (_, seen))| seen.is_some())?;
            let unique = own().filter(|(step, (count, _))| *count == 1 && !matches!(step, Step::Write(_, NIL)));
            if let Some((end, by)) =
                unique.filter_map(|(_, (_, seen))| *seen).min().filter(|(end, _)| *end > entry.invoked)
            {
                let reads = entry.op.iter().filter(|step| matches!(step, Step::Read(_))).count();
                (entry.returned, ends_with) = (Some((end, vec![None; reads])), by);
            }
        }
        Some((entry, CallOrigin { call, ends_with }))
    };
    entries.iter().enumerate().filter_map(resolve).unzip()
}

/// Delays each resolved call to the latest invocation of a write to the same register that completed before the
/// observing read. Applying the call sooner would fail, but only much later in the search.
fn postponed(
    resolved: &Entries<MultiRegister>,
    origins: &[CallOrigin],
    entries: &Entries<MultiRegister>,
) -> Vec<Entry<Vec<Step>, ReadResults>> {
    // Per register: the return times of its writes, ascending, each with the latest invocation so far.
    let mut changes: BTreeMap<u32, Vec<(u64, u64)>> = BTreeMap::new();
    for entry in entries {
        for (step, (end, _)) in entry.op.iter().zip(entry.returned.iter().cycle()) {
            if let Step::Write(register, _) = step {
                changes.entry(*register).or_default().push((*end, entry.invoked));
            }
        }
    }
    for writes in changes.values_mut() {
        writes.sort_unstable();
        (1..writes.len()).for_each(|at| writes[at].1 = writes[at].1.max(writes[at - 1].1));
    }
    let postpone = |(entry, origin): (&Entry<Vec<Step>, ReadResults>, &CallOrigin)| {
        let witness = &entries[origin.ends_with];
        let read =
            witness.op.iter().filter_map(|step| if let Step::Read(register) = step { Some(register) } else { None });
        let seen = read.zip(witness.returned.iter().flat_map(|(_, seen)| seen));
        let own = seen
            .filter(|(register, value)| value.is_some_and(|value| entry.op.contains(&Step::Write(**register, value))));
        let after = own.filter(|_| origin.call != origin.ends_with).filter_map(|(register, _)| {
            let writes = changes.get(register)?;
            Some(writes[..writes.partition_point(|(end, _)| *end < witness.invoked)].last()?.1)
        });
        Entry { invoked: after.fold(entry.invoked, u64::max), ..entry.clone() }
    };
    resolved.iter().zip(origins).map(postpone).collect()
}

/// Disjoint sets of registers.
#[derive(Default)]
struct RegisterGroups(BTreeMap<u32, u32>);

impl RegisterGroups {
    fn find(&mut self, register: u32) -> u32 {
        let mut at = register;
        while let Some(up) = self.0.get(&at).copied() {
            if let Some(above) = self.0.get(&up).copied() {
                self.0.insert(at, above);
            }
            at = up;
        }
        at
    }

    fn join(&mut self, a: u32, b: u32) {
        let a = self.find(a);
        let b = self.find(b);
        if a != b {
            self.0.insert(a, b);
        }
    }
}
