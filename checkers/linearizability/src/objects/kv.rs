//! Decodes and searches histories of string values with get, put and append.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::values::ValueInterner;
use duress_core::history::{Function, KnownEffect, Operation, Value};
use smol_str::SmolStr;

use super::unsupported;
use crate::models::kv::{KvOp, KvRet, Text};
use crate::object::{DecodedCall, MAX_CUTS, Object};
use crate::search::entry::Entries;
use crate::search::{Entry, Outcome, SequentialSpec, forward};

/// A key-value store whose values are initially empty.
#[derive(Clone, Copy)]
pub(crate) struct KeyValue;

impl Object for KeyValue {
    type Spec = Text;

    fn name(&self) -> &'static str {
        "kv"
    }

    fn description(&self) -> &'static str {
        "string key-value stores: get k -> s, put k s, append k s, delete k; a missing key reads \"\""
    }

    fn initial(&self) -> Text {
        Text::default()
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
        calls: &mut Vec<DecodedCall<Text>>,
    ) -> Result<(), String> {
        let text = |value: &Value| match value {
            Value::Text(text) => Ok(text.clone()),
            Value::Nil => Ok(SmolStr::default()),
            other => Err(format!("{other} is not a string")),
        };
        let done = matches!(cache, KnownEffect::Happened(_)).then_some(KvRet::Done);
        calls.push(match (&operation.op.f, cache) {
            (Function::Get | Function::Read, KnownEffect::Happened(read)) => {
                DecodedCall::read_only(KvOp::Get, KvRet::Text(text(read)?))
            }
            (Function::Get | Function::Read, _) => return Ok(()),
            (Function::Put | Function::Write, _) => DecodedCall::new(KvOp::Put(text(&operation.op.value)?), done),
            (Function::Append, _) => DecodedCall::new(KvOp::Append(text(&operation.op.value)?), done),
            (Function::Other(name), _) if name == "delete" => DecodedCall::new(KvOp::Put(SmolStr::default()), done),
            _ => return unsupported(operation, "get, put, append and delete"),
        });
        Ok(())
    }

    /// A put hides the updates that returned before its invocation. Gets that may precede the put are dropped with
    /// them.
    fn cuts(&self, entries: &Entries<Text>, calls: &[usize]) -> Vec<Vec<usize>> {
        let end = |at: usize| entries[at].returned.as_ref().map(|(end, _)| *end);
        let puts = calls.iter().rev().filter(|at| matches!(entries[**at].op, KvOp::Put(_)));
        let cut = |put: &usize| {
            let (from, to) = (entries[*put].invoked, end(*put)?);
            let after = |at: &usize| match entries[*at].op {
                KvOp::Get => entries[*at].invoked > to,
                _ => end(*at).is_none_or(|end| end > from),
            };
            Some(calls.iter().copied().filter(after).collect())
        };
        puts.filter_map(cut).take(MAX_CUTS).collect()
    }

    /// Each get is removable. So is an indeterminate append that was never read: if it took effect, a put preceded the
    /// next get.
    fn classes(&self, entries: &Entries<Text>) -> Vec<Option<u64>> {
        let read = |text: &str| {
            entries.iter().any(|entry| match &entry.returned {
                Some((_, KvRet::Text(read))) => read.contains(text),
                _ => false,
            })
        };
        let is_removable = |entry: &Entry<KvOp, KvRet>| match &entry.op {
            KvOp::Append(text) if entry.returned.is_none() => !read(text),
            _ => entry.passive,
        };
        entries.iter().enumerate().map(|(at, entry)| is_removable(entry).then_some(at as u64)).collect()
    }

    fn looks_ahead(&self) -> bool {
        true
    }

    fn search(&self, entries: &Entries<Text>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let table = Prefixes::new(entries);
        let initial_state = PrefixState { prefixes: &table, at: table.start };
        forward::search_with_fallback(initial_state, &table.entries(entries), deadline, memory_bytes, certify)
    }
}

/// The observable state of a value: a prefix of some get's result, or [`UNSEEN`] until the next put.
struct PrefixState<'t> {
    prefixes: &'t Prefixes<'t>,
    at: u32,
}

impl Clone for PrefixState<'_> {
    fn clone(&self) -> Self {
        PrefixState { ..*self }
    }
}

impl PartialEq for PrefixState<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for PrefixState<'_> {}

impl Hash for PrefixState<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.at.hash(state);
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
}

impl SequentialSpec for PrefixState<'_> {
    type Op = PrefixOp;
    type Ret = PrefixRet;

    /// Called only for indeterminate calls. One that leads to an unobservable state has no effect, so the search skips
    /// it.
    fn invoke(&mut self, op: &PrefixOp) -> PrefixRet {
        self.at = Some(self.after(*op)).filter(|at| *at != UNSEEN).unwrap_or(self.at);
        PrefixRet::Done
    }

    fn is_valid_step(&mut self, op: &PrefixOp, ret: &PrefixRet) -> bool {
        self.at = self.after(*op);
        match op {
            PrefixOp::Get => *ret == PrefixRet::Text(self.at),
            PrefixOp::Put(_, read) | PrefixOp::Append(_, read) => {
                *ret == PrefixRet::Done && !(*read && self.at == UNSEEN)
            }
        }
    }
}

impl PrefixState<'_> {
    fn after(&self, op: PrefixOp) -> u32 {
        match op {
            PrefixOp::Get => self.at,
            PrefixOp::Put(text, _) => self.prefixes.after(self.prefixes.start, text),
            PrefixOp::Append(text, _) => self.prefixes.after(self.at, text),
        }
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
    fn new(entries: &'t Entries<Text>) -> Prefixes<'t> {
        let mut read: Vec<&str> = Vec::new();
        let mut texts = Vec::new();
        let mut numbers = HashMap::new();
        for entry in entries {
            match (&entry.op, &entry.returned) {
                (KvOp::Get, Some((_, KvRet::Text(text)))) => read.push(text),
                (KvOp::Put(text) | KvOp::Append(text), _) => {
                    numbers.entry(text.as_str()).or_insert_with(|| {
                        texts.push(text.as_str());
                        texts.len() as u32 - 1
                    });
                }
                _ => {}
            }
        }
        // Always include the empty string, so that the initial state has an ID.
        read.push("");
        read.sort_unstable();
        read.dedup();
        let cache = PrefixCache { prefixes: vec![(u32::MAX, usize::MAX)], ..PrefixCache::default() };
        let mut prefixes = Prefixes { read, texts, numbers, start: 0, cache: RefCell::new(cache) };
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

    fn entries(&self, entries: &Entries<Text>) -> Vec<Entry<PrefixOp, PrefixRet>> {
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
                let to_prefix_ret = |ret: &KvRet| match ret {
                    KvRet::Done => PrefixRet::Done,
                    KvRet::Text(text) => PrefixRet::Text(self.intern(text)),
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
    fn new(entries: &Entries<Text>) -> ReadIndex {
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
    fn is_observed(&self, call: usize, entry: &Entry<KvOp, KvRet>) -> bool {
        let Some((end, _)) = &entry.returned else { return false };
        let next = self.gets.partition_point(|(invoked, _)| invoked <= end);
        let Some((_, read)) = self.gets.get(next) else { return false };
        let before = self.puts.partition_point(|(invoked, _)| invoked < read);
        let Some((_, latest)) = before.checked_sub(1).map(|at| self.puts[at]) else { return true };
        let other = if latest[0].1 == call { latest[1] } else { latest[0] };
        other.1 == usize::MAX || other.0 < entry.invoked
    }
}
