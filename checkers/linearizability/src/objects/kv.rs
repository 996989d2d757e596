//! Decodes and searches histories of string values with get, put and append.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::values::ValueInterner;
use duress_core::history::{Function, KnownEffect, Operation, Value};
use smol_str::{SmolStr, format_smolstr};

use super::unsupported;
use crate::models::kv::{KvOp, Observation, ObservedText};
use crate::object::{DecodedCall, MAX_CUTS, Object};
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome, SequentialSpec, forward};

/// The meaning of the results of a history's appends.
#[derive(Clone, Copy)]
pub(crate) enum AppendResult {
    Nothing,
    OldValue,
    NewValue,
    /// In bytes, as Redis returns it.
    NewLength,
}

/// A key-value store whose values are initially empty. `fetch-append` always returns the old value.
#[derive(Clone, Copy)]
pub(crate) struct KeyValue(pub AppendResult);

impl KeyValue {
    pub(crate) const NAME: &str = "kv";
    pub(crate) const DESCRIPTION: &str =
        "string key-value stores: get k -> s, put k s, append k s, delete k; a missing key reads \"\"";
}

impl Object for KeyValue {
    type Spec = ObservedText;

    fn name(&self) -> &'static str {
        KeyValue::NAME
    }

    fn description(&self) -> &'static str {
        KeyValue::DESCRIPTION
    }

    fn initial(&self) -> ObservedText {
        ObservedText::default()
    }

    fn setup_ops(&self, state: &Value, _: &mut ValueInterner) -> Result<Vec<KvOp>, String> {
        // `--initial 0` means the text "0".
        let text = state.as_text().cloned().or_else(|| state.as_int().map(|number| number.to_string().into()));
        Ok(vec![KvOp::Put(text.ok_or_else(|| format!("{state} is not a string"))?)])
    }

    fn calls(
        &self,
        operation: &Operation,
        cache: KnownEffect<'_>,
        _: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<ObservedText>>,
    ) -> Result<(), String> {
        let text = |value: &Value| match value {
            Value::Text(text) => Ok(text.clone()),
            Value::Nil => Ok(SmolStr::default()),
            other => Err(format!("{other} is not a string")),
        };
        let done = matches!(cache, KnownEffect::Happened(_)).then_some(Observation::Done);
        calls.push(match (&operation.op.f, cache) {
            (Function::Get | Function::Read, KnownEffect::Happened(read)) => {
                DecodedCall::read_only(KvOp::Get, Observation::Text(text(read)?))
            }
            (Function::Get | Function::Read, _) => return Ok(()),
            (Function::Put | Function::Write, _) => DecodedCall::new(KvOp::Put(text(&operation.op.value)?), done),
            (function, _) if matches!(function.name(), "append" | "fetch-append") => {
                let suffix = text(&operation.op.value)?;
                let after = |old: &str| Some(Observation::Text(format_smolstr!("{old}{suffix}")));
                let observed = match (self.0, cache) {
                    (_, KnownEffect::Happened(old)) if *function != Function::Append => after(&text(old)?),
                    (AppendResult::OldValue, KnownEffect::Happened(Value::Text(old))) => after(old),
                    (AppendResult::NewValue, KnownEffect::Happened(Value::Text(new))) => {
                        Some(Observation::Text(new.clone()))
                    }
                    (AppendResult::NewLength, KnownEffect::Happened(Value::Int(length))) => {
                        Some(Observation::Length(usize::try_from(*length).unwrap_or(usize::MAX)))
                    }
                    _ => done,
                };
                DecodedCall::new(KvOp::Append(suffix), observed)
            }
            (Function::Other(name), _) if name == "delete" => DecodedCall::new(KvOp::Put(SmolStr::default()), done),
            _ => return unsupported(operation, "get, put, append and delete"),
        });
        Ok(())
    }

    /// A put hides the updates that returned before its invocation. Gets that may precede the put are dropped with
    /// them. An append that observes the value must follow the put.
    fn cuts(&self, entries: &Entries<ObservedText>, calls: &[usize]) -> Vec<Vec<usize>> {
        let end = |at: usize| entries[at].returned.as_ref().map(|(end, _)| *end);
        let puts = calls.iter().rev().filter(|at| matches!(entries[**at].op, KvOp::Put(_)));
        let cut = |put: &usize| {
            let from = entries[*put].invoked;
            let to = end(*put)?;
            let after = |at: &usize| match entries[*at].op {
                KvOp::Get => entries[*at].invoked > to,
                _ => end(*at).is_none_or(|end| end > from),
            };
            let kept: Vec<usize> = calls.iter().copied().filter(after).collect();
            let observes =
                |at: &usize| entries[*at].returned.as_ref().is_some_and(|(_, ret)| *ret != Observation::Done);
            (!kept.iter().any(|at| entries[*at].invoked <= to && observes(at))).then_some(kept)
        };
        puts.filter_map(cut).take(MAX_CUTS).collect()
    }

    /// Each get is removable. So is an indeterminate append that was never read: if it took effect, a put preceded the
    /// next get.
    fn classes(&self, entries: &Entries<ObservedText>) -> Vec<Option<u64>> {
        let read = |text: &str| {
            entries.iter().any(|entry| match &entry.returned {
                Some((_, Observation::Text(read))) => read.contains(text),
                _ => false,
            })
        };
        let is_removable = |entry: &Entry<KvOp, Observation>| match &entry.op {
            KvOp::Append(text) if entry.returned.is_none() => !matches!(self.0, AppendResult::NewLength) && !read(text),
            _ => entry.passive,
        };
        entries.iter().enumerate().map(|(at, entry)| is_removable(entry).then_some(at as u64)).collect()
    }

    fn looks_ahead(&self) -> bool {
        true
    }

    fn search(
        &self,
        entries: &Entries<ObservedText>,
        deadline: Deadline,
        memory_bytes: usize,
        certify: bool,
    ) -> Outcome {
        let table = Prefixes::new(entries);
        let initial_state = PrefixState { prefixes: &table, at: table.start, length: 0 };
        forward::search_with_fallback(initial_state, &table.entries(entries), deadline, memory_bytes, certify)
    }
}

/// The observable state of a value: a prefix of some observed string, or [`UNSEEN`] until the next put.
struct PrefixState<'t> {
    prefixes: &'t Prefixes<'t>,
    at: u32,
    /// The length in bytes if any append returns one, and otherwise zero.
    length: u32,
}

impl Clone for PrefixState<'_> {
    fn clone(&self) -> Self {
        PrefixState { ..*self }
    }
}

impl PartialEq for PrefixState<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.length) == (other.at, other.length)
    }
}

impl Eq for PrefixState<'_> {}

impl Hash for PrefixState<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (u64::from(self.length) << 32 | u64::from(self.at)).hash(state);
    }
}

/// A string that is not a prefix of any read result.
const UNSEEN: u32 = 0;

/// An operation with interned strings.
#[derive(Clone, Copy, PartialEq)]
enum PrefixOp {
    Get,
    /// A put or append. The flag is set if a get definitely observes the result.
    Put(u32, bool),
    Append(u32, bool),
}

/// A result with its string as a prefix ID.
#[derive(Clone, Copy, PartialEq)]
enum PrefixRet {
    Done,
    Text(u32),
    Length(u32),
}

impl SequentialSpec for PrefixState<'_> {
    type Op = PrefixOp;
    type Ret = PrefixRet;

    /// Called only for indeterminate calls. One that leads to an unobservable state has no effect, so the search skips
    /// it.
    fn invoke(&mut self, op: &PrefixOp) -> PrefixRet {
        let next = self.after(*op);
        if next.at != UNSEEN || self.prefixes.has_lengths {
            *self = next;
        }
        PrefixRet::Done
    }

    fn is_valid_step(&mut self, op: &PrefixOp, ret: &PrefixRet) -> bool {
        *self = self.after(*op);
        let is_read = matches!(op, PrefixOp::Put(_, true) | PrefixOp::Append(_, true));
        !(is_read && self.at == UNSEEN)
            && match *ret {
                PrefixRet::Done => true,
                PrefixRet::Text(text) => text == self.at,
                PrefixRet::Length(length) => length == self.length,
            }
    }
}

impl PrefixState<'_> {
    fn after(&self, op: PrefixOp) -> Self {
        let prefixes = self.prefixes;
        let (at, length, text) = match op {
            PrefixOp::Get => return self.clone(),
            PrefixOp::Put(text, _) => (prefixes.start, 0, text),
            PrefixOp::Append(text, _) => (self.at, self.length, text),
        };
        let length =
            if prefixes.has_lengths { length.wrapping_add(prefixes.texts[text as usize].len() as u32) } else { 0 };
        PrefixState { prefixes, at: prefixes.after(at, text), length }
    }
}

/// The strings that were read, with lazily interned prefixes.
struct Prefixes<'t> {
    /// Sorted and deduplicated.
    read: Vec<&'t str>,
    /// The arguments of puts and appends, indexed by ID.
    texts: Vec<&'t str>,
    numbers: HashMap<&'t str, u32>,
    /// The empty text.
    start: u32,
    has_lengths: bool,
    cache: RefCell<PrefixCache>,
}

/// The prefixes interned so far.
#[derive(Default)]
struct PrefixCache {
    /// Each prefix as the index of the first read result that starts with it, and a length.
    prefixes: Vec<(u32, usize)>,
    numbers: HashMap<(u32, usize), u32>,
    /// Cached append transitions.
    steps: HashMap<(u32, u32), u32>,
}

impl<'t> Prefixes<'t> {
    fn new(entries: &'t Entries<ObservedText>) -> Prefixes<'t> {
        let mut read: Vec<&str> = Vec::new();
        let mut texts = Vec::new();
        let mut numbers = HashMap::new();
        let mut has_lengths = false;
        for entry in entries {
            match &entry.returned {
                Some((_, Observation::Text(text))) => read.push(text),
                Some((_, Observation::Length(_))) => has_lengths = true,
                _ => {}
            }
            if let KvOp::Put(text) | KvOp::Append(text) = &entry.op {
                numbers.entry(text.as_str()).or_insert_with(|| {
                    texts.push(text.as_str());
                    texts.len() as u32 - 1
                });
            }
        }
        // Always include the empty string, so that the initial state has an ID.
        read.push("");
        read.sort_unstable();
        read.dedup();
        let cache = PrefixCache { prefixes: vec![(u32::MAX, usize::MAX)], ..PrefixCache::default() };
        let mut prefixes = Prefixes { read, texts, numbers, start: 0, has_lengths, cache: RefCell::new(cache) };
        prefixes.start = prefixes.intern("");
        prefixes
    }

    /// The prefix ID of `text`, or [`UNSEEN`] if no read result starts with it. The empty string always has an ID.
    fn intern(&self, text: &str) -> u32 {
        let first = self.read.partition_point(|read| *read < text);
        if !self.read.get(first).is_some_and(|read| read.starts_with(text)) {
            return UNSEEN;
        }
        let cache = &mut *self.cache.borrow_mut();
        let prefix = (first as u32, text.len());
        *cache.numbers.entry(prefix).or_insert_with(|| {
            cache.prefixes.push(prefix);
            cache.prefixes.len() as u32 - 1
        })
    }

    /// The state after appending `text` to `prefix`.
    fn after(&self, prefix: u32, text: u32) -> u32 {
        if prefix == UNSEEN {
            return UNSEEN;
        }
        if let Some(cache) = self.cache.borrow().steps.get(&(prefix, text)) {
            return *cache;
        }
        let (first, length) = self.cache.borrow().prefixes[prefix as usize];
        let mut whole = String::from(&self.read[first as usize][..length]);
        whole.push_str(self.texts[text as usize]);
        let after = self.intern(&whole);
        self.cache.borrow_mut().steps.insert((prefix, text), after);
        after
    }

    fn entries(&self, entries: &Entries<ObservedText>) -> Vec<Entry<PrefixOp, PrefixRet>> {
        let reads = ReadIndex::new(entries);
        let number = |text: &SmolStr| self.numbers.get(text.as_str()).copied().unwrap_or_default();
        entries
            .iter()
            .enumerate()
            .map(|(at, entry)| {
                let op = match &entry.op {
                    KvOp::Get => PrefixOp::Get,
                    KvOp::Put(text) => PrefixOp::Put(number(text), reads.is_observed(at, entry)),
                    KvOp::Append(text) => PrefixOp::Append(number(text), reads.is_observed(at, entry)),
                };
                let to_prefix_ret = |ret: &Observation| match ret {
                    Observation::Done => PrefixRet::Done,
                    Observation::Text(text) => PrefixRet::Text(self.intern(text)),
                    Observation::Length(length) => PrefixRet::Length(u32::try_from(*length).unwrap_or(u32::MAX)),
                };
                let returned = entry.returned.as_ref().map(|(end, ret)| (*end, to_prefix_ret(ret)));
                Entry { op, invoked: entry.invoked, returned, passive: entry.passive }
            })
            .collect()
    }
}

/// Determines which updates are definitely read before they can be overwritten.
struct ReadIndex {
    /// Per get, in invocation order: its invocation, and the earliest return among it and all later gets.
    gets: Vec<(u64, u64)>,
    /// Per put, in invocation order: its invocation, and the two latest returns so far with their call indices.
    puts: Vec<(u64, [(u64, usize); 2])>,
}

impl ReadIndex {
    fn new(entries: &Entries<ObservedText>) -> ReadIndex {
        let mut gets = Vec::new();
        let mut puts: Vec<(u64, [(u64, usize); 2])> = Vec::new();
        for (at, entry) in entries.iter().enumerate() {
            let end = entry.returned.as_ref().map_or(u64::MAX, |(end, _)| *end);
            match entry.op {
                KvOp::Get => gets.push((entry.invoked, end)),
                KvOp::Put(_) => {
                    let [first, second] = puts.last().map_or([(0, usize::MAX); 2], |(_, latest)| *latest);
                    let this = (end, at);
                    let latest = if this > first { [this, first] } else { [first, second.max(this)] };
                    puts.push((entry.invoked, latest));
                }
                KvOp::Append(_) => {}
            }
        }
        for at in (1..gets.len()).rev() {
            gets[at - 1].1 = gets[at - 1].1.min(gets[at].1);
        }
        ReadIndex { gets, puts }
    }

    /// Whether some get starts after the call returns, with no other put able to intervene.
    fn is_observed(&self, call: usize, entry: &Entry<KvOp, Observation>) -> bool {
        let Some((end, _)) = &entry.returned else { return false };
        let next = self.gets.partition_point(|(invoked, _)| invoked <= end);
        let Some((_, read)) = self.gets.get(next) else { return false };
        let before = self.puts.partition_point(|(invoked, _)| invoked < read);
        let Some((_, latest)) = before.checked_sub(1).map(|at| self.puts[at]) else { return true };
        let other = if latest[0].1 == call { latest[1] } else { latest[0] };
        other.1 == usize::MAX || other.0 < entry.invoked
    }
}
