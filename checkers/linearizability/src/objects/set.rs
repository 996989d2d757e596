//! Decodes and checks histories of sets.
//!
//! Without whole-set reads, each element is checked as a Boolean register. A grow-only set with unique adds and
//! whole-set reads is checked by layers (see [`Sets::monitor`]).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duress_checker_api::values::{NIL, ValueInterner};
use duress_checker_api::{Deadline, RegisterOp};
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::engine;
use crate::models::register::RegisterRet;
use crate::models::set::{Set, SetOp, SetRet};
use crate::object::{DecodedCall, Object, ObjectPartition};
use crate::proofs::{self, RegisterView, ViolationProof};
use crate::search::entry::{Entries, MonitorVerdict};
use crate::search::{Entry, Outcome, forward};

/// Skip the proof search if reads times elements exceeds this limit.
const MAX_PROOF_CELLS: usize = 2_000_000;

/// One initially empty set per key.
#[derive(Clone, Copy)]
pub(crate) struct Sets;

impl Object for Sets {
    type Spec = Set;

    fn name(&self) -> &'static str {
        "set"
    }

    fn description(&self) -> &'static str {
        "linearizable sets, initially empty: add x, remove x, contains x -> true or false, read -> all elements"
    }

    fn initial(&self) -> Set {
        Set::default()
    }

    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<SetOp>, String> {
        let elements = state.as_elements().ok_or_else(|| format!("{state} is not a collection"))?;
        Ok(elements.iter().map(|element| SetOp::Add(values.intern(element))).collect())
    }

    fn candidate_prefixes(&self, entries: &Entries<Set>) -> Option<Vec<Vec<SetOp>>> {
        // Without whole-set reads, a partition has one element.
        match entries.first().and_then(|entry| element(&entry.op)) {
            Some(first) if entries.iter().all(|entry| element(&entry.op) == Some(first)) => {
                Some(vec![Vec::new(), vec![SetOp::Add(first)]])
            }
            _ => Some(vec![vec![SetOp::Forget]]),
        }
    }

    fn refines_on_read(&self) -> bool {
        true
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Set>>,
    ) -> Result<(), String> {
        let element = values.intern(&operation.op.value);
        let change = |op, known: KnownEffect<'_>| match known {
            KnownEffect::Happened(Value::Bool(false)) => DecodedCall::read_only(op, SetRet::Changed(false)),
            KnownEffect::Happened(Value::Bool(true)) => DecodedCall::new(op, Some(SetRet::Changed(true))),
            KnownEffect::Happened(_) => DecodedCall::new(op, Some(SetRet::Done)),
            _ => DecodedCall::new(op, None),
        };
        calls.push(match (&operation.op.f, known) {
            (Function::Add, known) => change(SetOp::Add(element), known),
            (Function::Other(name), known) if matches!(name.as_str(), "remove" | "delete") => {
                change(SetOp::Remove(element), known)
            }
            (Function::Other(name), known) if name == "contains" => match known {
                KnownEffect::Happened(Value::Bool(holds)) => {
                    DecodedCall::read_only(SetOp::Contains(element), SetRet::Holds(*holds))
                }
                KnownEffect::Happened(other) => {
                    return Err(format!("contains returned {other}, which is not a boolean"));
                }
                _ => return Ok(()),
            },
            (Function::Read, KnownEffect::Happened(read)) => {
                match read.as_elements().or(read.is_nil().then_some(&[])) {
                    Some(elements) => {
                        let elements = elements.iter().map(|element| values.intern(element)).collect();
                        DecodedCall::read_only(SetOp::Read, SetRet::Elements(Arc::new(elements)))
                    }
                    None => return Err(format!("the read returned {read}, which is not a set")),
                }
            }
            (Function::Read, _) => return Ok(()),
            _ => return unsupported(operation, "add, remove, contains and read"),
        });
        Ok(())
    }

    /// Treats each element as a Boolean register.
    fn proof(&self, entries: &Entries<Set>) -> Option<ViolationProof> {
        const PRESENT: u32 = NIL + 1;
        let all: BTreeSet<u32> = entries.iter().filter_map(|entry| element(&entry.op)).collect();
        let reads = entries.iter().filter(|entry| entry.op == SetOp::Read).count();
        // The monitor's rule is more informative where it applies.
        if reads.saturating_mul(all.len()) > MAX_PROOF_CELLS || self.monitor(entries).is_some() {
            return None;
        }
        let holds = |present: bool| (RegisterOp::Read, RegisterRet::Value(if present { PRESENT } else { NIL }));
        let change = |from, to, ret: Option<&SetRet>| match ret {
            Some(SetRet::Changed(true)) => (RegisterOp::Cas { from, to }, RegisterRet::Done),
            Some(SetRet::Changed(false)) => (RegisterOp::Read, RegisterRet::Value(to)),
            _ => (RegisterOp::Write(to), RegisterRet::Done),
        };
        let found = proofs::per_register(entries, |entry| {
            let ret = entry.returned.as_ref().map(|(_, ret)| ret);
            let seen = match (&entry.op, ret) {
                (SetOp::Add(element), ret) => vec![(*element, change(NIL, PRESENT, ret))],
                (SetOp::Remove(element), ret) => vec![(*element, change(PRESENT, NIL, ret))],
                (SetOp::Contains(element), Some(SetRet::Holds(present))) => vec![(*element, holds(*present))],
                (SetOp::Read, Some(SetRet::Elements(read))) => {
                    all.union(read).map(|element| (*element, holds(read.contains(element)))).collect()
                }
                _ => Vec::new(),
            };
            let end = entry.returned.as_ref().map(|(end, _)| *end);
            let view = |(element, (op, ret)): (u32, (RegisterOp<u32>, RegisterRet<u32>))| {
                let passive = op == RegisterOp::Read;
                (element, RegisterView { op, invoked: entry.invoked, returned: end.map(|end| (end, ret)), passive })
            };
            seen.into_iter().map(view).collect()
        });
        found.map(|proof| ViolationProof {
            reason: "the reads of an element contradict its adds and removes".into(),
            ..proof
        })
    }

    fn split(&self, part: ObjectPartition<Set>) -> Vec<ObjectPartition<Set>> {
        if part.entries.iter().any(|entry| entry.op == SetOp::Read) {
            return vec![part];
        }
        let mut parts: BTreeMap<u32, ObjectPartition<Set>> = BTreeMap::new();
        for (entry, source) in part.entries.into_iter().zip(part.sources) {
            let Some(element) = element(&entry.op) else { continue };
            let empty = || ObjectPartition { key: part.key.clone(), entries: Vec::new(), sources: Vec::new() };
            let part = parts.entry(element).or_insert_with(empty);
            part.entries.push(entry);
            part.sources.push(source);
        }
        parts.into_values().collect()
    }

    /// Checks a grow-only set with unique adds and whole-set reads. The results must form a chain under inclusion,
    /// which defines layers: the adds in the smallest result, the reads of that result, the further adds in the next
    /// result, and so on, with unobserved adds last. The history is linearizable exactly if no call returned before a
    /// call of an earlier layer was invoked. An indeterminate add took effect if its element was read.
    fn monitor(&self, entries: &Entries<Set>) -> Option<MonitorVerdict> {
        let mut added: BTreeMap<u32, usize> = BTreeMap::new();
        let mut reads: Vec<(usize, &BTreeSet<u32>)> = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            match (&entry.op, &entry.returned) {
                (SetOp::Add(element), None | Some((_, SetRet::Done | SetRet::Changed(true)))) => {
                    if added.insert(*element, at).is_some() {
                        return None;
                    }
                }
                (SetOp::Read, Some((_, SetRet::Elements(elements)))) => reads.push((at, elements)),
                _ => return None,
            }
        }
        reads.sort_by_key(|(at, elements)| (elements.len(), *at));
        let conflict = |calls: Vec<usize>, rule| {
            let mut calls = calls;
            calls.sort_unstable();
            calls.dedup();
            Some(MonitorVerdict::Contradiction { calls, rule })
        };
        // The call of an earlier layer that was invoked last.
        let mut latest: Option<usize> = None;
        let mut seen: BTreeSet<u32> = BTreeSet::new();
        let mut last: Option<usize> = None;
        let mut from = 0;
        while from < reads.len() {
            let elements = reads[from].1;
            if let Some(lost) = seen.iter().find(|element| !elements.contains(element)) {
                // The smaller read saw something that the larger one did not.
                let smaller = reads[..from].iter().rev().find(|(_, read)| read.contains(lost)).map(|(at, _)| *at);
                let calls = smaller.into_iter().chain([reads[from].0]).chain(added.get(lost).copied()).collect();
                return conflict(calls, "two reads each saw an element that the other did not");
            }
            let mut layer = Vec::new();
            for element in elements.difference(&seen) {
                match added.get(element) {
                    Some(add) => layer.push(*add),
                    None => return conflict(vec![reads[from].0], "a read returned an element that was never added"),
                }
            }
            let mut to = from;
            while to < reads.len() && reads[to].1.len() == elements.len() {
                if reads[to].1 != elements {
                    let differing = reads[to].1.difference(elements).chain(elements.difference(reads[to].1));
                    let adds = differing.filter_map(|element| added.get(element).copied()).take(2);
                    return conflict(
                        [reads[from].0, reads[to].0].into_iter().chain(adds).collect(),
                        "two reads each saw an element that the other did not",
                    );
                }
                layer.push(reads[to].0);
                to += 1;
            }
            for at in &layer {
                if let Some(calls) = layer_conflict(entries, latest, *at, &reads, last) {
                    return conflict(calls, "reads observed elements in an order that contradicts real time");
                }
            }
            // Adds come before the reads of their layer, in an order that must be found among them.
            let (reads_here, adds_here): (Vec<usize>, Vec<usize>) =
                layer.iter().partition(|at| entries[**at].op == SetOp::Read);
            let last_add = adds_here.iter().copied().max_by_key(|at| entries[*at].invoked);
            for at in &reads_here {
                if let Some(calls) = layer_conflict(entries, last_add, *at, &reads, last) {
                    return conflict(calls, "a read returned an element before it was added");
                }
            }
            latest = layer.into_iter().chain(latest).max_by_key(|at| entries[*at].invoked);
            last = Some(reads[from].0);
            seen.extend(elements.iter().copied());
            from = to;
        }
        for (element, at) in &added {
            if entries[*at].returned.is_some()
                && !seen.contains(element)
                && let Some(calls) = layer_conflict(entries, latest, *at, &reads, last)
            {
                return conflict(calls, "a read missed an element that had already been added");
            }
        }
        Some(MonitorVerdict::Linearizable)
    }

    fn search(&self, entries: &Entries<Set>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let register = |entry: &Entry<SetOp, SetRet>| {
            let ret = entry.returned.as_ref();
            let end = |ret| entry.returned.as_ref().map(|(end, _)| (*end, ret));
            let (op, returned) = match (entry.op, ret.map(|(_, ret)| ret)) {
                (SetOp::Add(_), None | Some(SetRet::Done)) => (RegisterOp::Write(1), end(RegisterRet::Done)),
                (SetOp::Remove(_), None | Some(SetRet::Done)) => (RegisterOp::Write(0), end(RegisterRet::Done)),
                (SetOp::Add(_), Some(SetRet::Changed(true))) => {
                    (RegisterOp::Cas { from: 0, to: 1 }, end(RegisterRet::Done))
                }
                (SetOp::Remove(_), Some(SetRet::Changed(true))) => {
                    (RegisterOp::Cas { from: 1, to: 0 }, end(RegisterRet::Done))
                }
                (SetOp::Add(_), Some(SetRet::Changed(false))) => (RegisterOp::Read, end(RegisterRet::Value(1))),
                (SetOp::Remove(_), Some(SetRet::Changed(false))) => (RegisterOp::Read, end(RegisterRet::Value(0))),
                (SetOp::Contains(_), Some(SetRet::Holds(holds))) => {
                    (RegisterOp::Read, end(RegisterRet::Value(u32::from(*holds))))
                }
                _ => return None,
            };
            Some(Entry { op, invoked: entry.invoked, returned, passive: entry.passive })
        };
        let first = entries.first().and_then(|entry| element(&entry.op));
        if entries.iter().all(|entry| element(&entry.op).is_some() && element(&entry.op) == first)
            && let Some(entries) = entries.iter().map(register).collect::<Option<Vec<_>>>()
        {
            return engine::search_until(0, &entries, deadline, memory_bytes, certify);
        }
        forward::search_with_fallback(self.initial(), entries, deadline, memory_bytes, certify)
    }
}

/// If `later` returned before `earlier` was invoked, returns both calls and those that determine their layers.
fn layer_conflict(
    entries: &Entries<Set>,
    earlier: Option<usize>,
    later: usize,
    reads: &[(usize, &BTreeSet<u32>)],
    last_read: Option<usize>,
) -> Option<Vec<usize>> {
    let earlier = earlier?;
    let end = entries[later].returned.as_ref().map_or(u64::MAX, |(end, _)| *end);
    if end >= entries[earlier].invoked {
        return None;
    }
    let mut calls = vec![earlier, later];
    // Adds are in the layer of the first read that saw them: that read, and those that saw the
    // earlier but not the later one.
    for at in [earlier, later] {
        if let SetOp::Add(element) = entries[at].op {
            calls.extend(reads.iter().find(|(_, read)| read.contains(&element)).map(|(at, _)| *at));
        }
    }
    calls.extend(last_read);
    // Include the adds of all other elements that those reads saw.
    let seen: BTreeSet<u32> = calls
        .iter()
        .filter_map(|at| match &entries[*at].returned {
            Some((_, SetRet::Elements(elements))) => Some(elements.iter().copied()),
            _ => None,
        })
        .flatten()
        .collect();
    calls.extend((0..entries.len()).filter(|at| matches!(entries[*at].op, SetOp::Add(e) if seen.contains(&e))));
    Some(calls)
}

fn element(op: &SetOp) -> Option<u32> {
    match op {
        SetOp::Add(element) | SetOp::Remove(element) | SetOp::Contains(element) => Some(*element),
        SetOp::Read | SetOp::Forget => None,
    }
}
