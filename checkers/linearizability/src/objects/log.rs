//! Decodes and searches histories of append-only logs.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use duress_checker_api::Deadline;
use duress_checker_api::values::{NIL, ValueInterner};
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::models::log::{Log, LogOp, LogRet};
use crate::object::{DecodedCall, Object};
use crate::search::entry::{Entries, MonitorVerdict};
use crate::search::{Entry, Outcome, SequentialSpec, forward};

/// One initially empty log per key.
#[derive(Clone, Copy)]
pub(crate) struct Logs;

impl Object for Logs {
    type Spec = Log;

    fn name(&self) -> &'static str {
        "append-log"
    }

    fn description(&self) -> &'static str {
        "linearizable logs: append v -> nothing or [offset v], read -> [v ...], get offset -> v or nil (past the end)"
    }

    fn initial(&self) -> Log {
        Log::default()
    }

    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<LogOp>, String> {
        let elements = state.as_sequence().ok_or_else(|| format!("{state} is not a list"))?;
        Ok(elements.iter().map(|element| LogOp::Append(values.intern(element))).collect())
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Log>>,
    ) -> Result<(), String> {
        let offset = |value: &Value| {
            value.as_int().and_then(|n| u64::try_from(n).ok()).ok_or_else(|| format!("{value} is not an offset"))
        };
        calls.push(match (&operation.op.f, known) {
            (Function::Append, known) => {
                let op = LogOp::Append(values.intern(&operation.op.value));
                match known {
                    KnownEffect::Happened(result) => match result.as_sequence() {
                        Some([at, element]) if *element == operation.op.value => {
                            DecodedCall::new(op, Some(LogRet::Offset(offset(at)?)))
                        }
                        _ => DecodedCall::new(op, Some(LogRet::Done)),
                    },
                    _ => DecodedCall::new(op, None),
                }
            }
            // A log that was never appended to may not exist.
            (Function::Read, KnownEffect::Happened(Value::Nil)) => {
                DecodedCall::read_only(LogOp::Read, LogRet::Elements(Vec::new()))
            }
            (Function::Read, KnownEffect::Happened(read)) => match read.as_sequence() {
                Some(elements) => {
                    let elements = elements.iter().map(|element| values.intern(element)).collect();
                    DecodedCall::read_only(LogOp::Read, LogRet::Elements(elements))
                }
                None => return Err(format!("the read returned {read}, which is not a list")),
            },
            (Function::Get, KnownEffect::Happened(element)) => {
                let at = offset(&operation.op.value)?;
                let element = values.intern(element);
                DecodedCall::read_only(LogOp::Get(at), LogRet::Element((element != NIL).then_some(element)))
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            _ => return unsupported(operation, "append, read and get"),
        });
        Ok(())
    }

    /// Checks only that all calls agree on the element at each offset. The search decides the rest.
    fn monitor(&self, entries: &Entries<Log>) -> Option<MonitorVerdict> {
        OffsetClaims::from_entries(entries).err()
    }

    fn looks_ahead(&self) -> bool {
        true
    }

    fn search(&self, entries: &Entries<Log>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let Ok(claims) = OffsetClaims::from_entries(entries) else {
            return forward::search_with_fallback(self.initial(), entries, deadline, memory_bytes, certify);
        };
        let start = Length { length: 0, claims: PhantomData };
        forward::search_with_fallback(start, &claims.entries(entries), deadline, memory_bytes, certify)
    }
}

/// The element that the calls report at each offset.
struct OffsetClaims {
    elements: BTreeMap<u64, u32>,
    /// The offsets of elements that were appended once.
    offsets: BTreeMap<u32, u64>,
}

impl OffsetClaims {
    fn from_entries(entries: &Entries<Log>) -> Result<OffsetClaims, MonitorVerdict> {
        let mut claimed: BTreeMap<u64, (u32, usize)> = BTreeMap::new();
        let mut longest: Option<(usize, &Vec<u32>)> = None;
        let conflict = |mut calls: Vec<usize>| {
            calls.sort_unstable();
            Err(MonitorVerdict::Contradiction {
                calls,
                rule: "two operations observed different elements at the same offset",
            })
        };
        let mut reads: Vec<(usize, &Vec<u32>)> = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            let claim = match (&entry.op, entry.returned.as_ref().map(|(_, ret)| ret)) {
                (LogOp::Append(element), Some(LogRet::Offset(offset))) => (*offset, *element),
                (LogOp::Get(offset), Some(LogRet::Element(Some(element)))) => (*offset, *element),
                (LogOp::Read, Some(LogRet::Elements(elements))) => {
                    reads.push((at, elements));
                    continue;
                }
                _ => continue,
            };
            let known = claimed.entry(claim.0).or_insert((claim.1, at));
            if known.0 != claim.1 {
                return conflict(vec![known.1, at]);
            }
        }
        for (at, elements) in &reads {
            let (shorter, longer) = match longest {
                Some((_, other)) if other.len() >= elements.len() => (*elements, other),
                Some((_, other)) => (other, *elements),
                None => (*elements, *elements),
            };
            if !longer.starts_with(shorter) {
                return conflict(longest.map(|(other, _)| other).into_iter().chain([*at]).collect());
            }
            if longest.is_none_or(|(_, other)| other.len() < elements.len()) {
                longest = Some((*at, *elements));
            }
        }
        if let Some((at, elements)) = longest {
            for (offset, element) in elements.iter().enumerate() {
                let known = claimed.entry(offset as u64).or_insert((*element, at));
                if known.0 != *element {
                    return conflict(vec![known.1, at]);
                }
            }
        }
        let mut appended: BTreeMap<u32, bool> = BTreeMap::new();
        for entry in entries {
            if let LogOp::Append(element) = entry.op {
                appended.entry(element).and_modify(|once| *once = false).or_insert(true);
            }
        }
        let once = |element: &u32| appended.get(element).copied().unwrap_or_default();
        let offsets = claimed.iter().filter(|(_, (e, _))| once(e)).map(|(at, (e, _))| (*e, *at)).collect();
        Ok(OffsetClaims { elements: claimed.into_iter().map(|(at, (element, _))| (at, element)).collect(), offsets })
    }

    /// With these claims settled, only the log's length is left to be found.
    fn entries(&self, entries: &Entries<Log>) -> Vec<Entry<LengthOp<'_>, LengthRet>> {
        let length_ret = |ret: &LogRet, op: &LogOp| match (ret, op) {
            (LogRet::Done, _) => LengthRet::Unconstrained,
            (LogRet::Offset(offset), _) => LengthRet::At(*offset),
            (LogRet::Elements(elements), _) => LengthRet::Length(elements.len() as u64),
            (LogRet::Element(Some(_)), LogOp::Get(offset)) => LengthRet::Longer(*offset),
            (LogRet::Element(_), LogOp::Get(offset)) => LengthRet::NotLonger(*offset),
            (LogRet::Element(_), _) => LengthRet::Unconstrained,
        };
        let length_op = |op: &LogOp| match op {
            LogOp::Append(element) => LengthOp::Append(*element, self),
            _ => LengthOp::Read,
        };
        let entry = |entry: &Entry<LogOp, LogRet>| Entry {
            op: length_op(&entry.op),
            invoked: entry.invoked,
            returned: entry.returned.as_ref().map(|(end, ret)| (*end, length_ret(ret, &entry.op))),
            passive: entry.passive,
        };
        entries.iter().map(entry).collect()
    }

    fn fits(&self, element: u32, offset: u64) -> bool {
        self.elements.get(&offset).is_none_or(|claimed| *claimed == element)
            && self.offsets.get(&element).is_none_or(|expected| *expected == offset)
    }
}

/// The log's length, or [`DIVERGED`] once its contents contradict an observation.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Length<'c> {
    length: u64,
    claims: PhantomData<&'c OffsetClaims>,
}

/// A state from which the observations are unreachable.
const DIVERGED: u64 = u64::MAX;

#[derive(Clone)]
enum LengthOp<'c> {
    Append(u32, &'c OffsetClaims),
    Read,
}

/// All operations of one search share the same claims.
impl PartialEq for LengthOp<'_> {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (LengthOp::Append(one, _), LengthOp::Append(other, _)) => one == other,
            (LengthOp::Read, LengthOp::Read) => true,
            _ => false,
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum LengthRet {
    Unconstrained,
    At(u64),
    Length(u64),
    Longer(u64),
    NotLonger(u64),
}

impl<'c> SequentialSpec for Length<'c> {
    type Op = LengthOp<'c>;
    type Ret = LengthRet;

    fn invoke(&mut self, op: &LengthOp<'c>) -> LengthRet {
        if let LengthOp::Append(element, claims) = op {
            let fits = self.length != DIVERGED && claims.fits(*element, self.length);
            self.length = if fits { self.length + 1 } else { DIVERGED };
        }
        LengthRet::Unconstrained
    }

    fn is_valid_step(&mut self, op: &LengthOp<'c>, ret: &LengthRet) -> bool {
        let before = self.length;
        self.invoke(op);
        self.length != DIVERGED
            && match ret {
                LengthRet::Unconstrained => true,
                LengthRet::At(offset) => before == *offset,
                LengthRet::Length(length) => before == *length,
                LengthRet::Longer(offset) => before > *offset,
                LengthRet::NotLonger(offset) => before <= *offset,
            }
    }
}
