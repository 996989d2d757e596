//! Decodes and searches histories of string values with get, put and append.

use std::cell::RefCell;
use std::collections::HashMap;
use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::values::Values;
use duress_core::history::{Function, Known, Operation, Value};
use smol_str::SmolStr;

use super::cannot;
use crate::models::kv::{KvOp, KvRet, Text};
use crate::object::{CUTS, Call, Object};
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

    fn about(&self) -> &'static str {
        "key-value stores of texts: get k -> text, put k text, append k text, delete k; a missing key reads \"\""
    }

    fn initial(&self) -> Text {
        Text::default()
    }

    fn begin(&self, state: &Value, _: &mut Values) -> Result<Vec<KvOp>, String> {
        // `--initial 0` means the text "0".
        let text = state.as_text().cloned().or_else(|| state.as_int().map(|number| number.to_string().into()));
        Ok(vec![KvOp::Put(text.ok_or_else(|| format!("{state} is no text"))?)])
    }

    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        _: &mut Values,
        calls: &mut Vec<Call<Text>>,
    ) -> Result<(), String> {
        let text = |value: &Value| match value {
            Value::Text(text) => Ok(text.clone()),
            Value::Nil => Ok(SmolStr::default()),
            other => Err(format!("{other} is no text")),
        };
        let done = matches!(known, Known::Happened(_)).then_some(KvRet::Done);
        calls.push(match (&operation.op.f, known) {
            (Function::Get | Function::Read, Known::Happened(read)) => Call::look(KvOp::Get, KvRet::Text(text(read)?)),
            (Function::Get | Function::Read, _) => return Ok(()),
            (Function::Put | Function::Write, _) => Call::new(KvOp::Put(text(&operation.op.value)?), done),
            (Function::Append, _) => Call::new(KvOp::Append(text(&operation.op.value)?), done),
            (Function::Other(name), _) if name == "delete" => Call::new(KvOp::Put(SmolStr::default()), done),
            _ => return cannot(operation, "get, put, append and delete"),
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
        puts.filter_map(cut).take(CUTS).collect()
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
        let goes = |entry: &Entry<KvOp, KvRet>| match &entry.op {
            KvOp::Append(text) if entry.returned.is_none() => !read(text),
            _ => entry.passive,
        };
        entries.iter().enumerate().map(|(at, entry)| goes(entry).then_some(at as u64)).collect()
    }

    fn looks_ahead(&self) -> bool {
        true
    }

    fn search(&self, entries: &Entries<Text>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let table = Prefixes::new(entries);
        let trail = Trail { prefixes: &table, at: table.start };
        forward::either(trail, &table.entries(entries), deadline, memory_bytes, certify)
    }
}

/// The observable state of a value: a prefix of some get's result, or [`UNSEEN`] until the next put.
struct Trail<'t> {
    prefixes: &'t Prefixes<'t>,
    at: u32,
}

impl Clone for Trail<'_> {
    fn clone(&self) -> Self {
        Trail { ..*self }
    }
}

impl PartialEq for Trail<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for Trail<'_> {}

impl Hash for Trail<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.at.hash(state);
    }
}

/// A string that is not a prefix of any read result.
const UNSEEN: u32 = 0;

/// An operation with interned strings.
#[derive(Clone, Copy, PartialEq)]
enum Move {
    Get,
    /// A put or append. The flag is set if a get definitely observes the result.
    Put(u32, bool),
    Append(u32, bool),
}

/// A result with its string as a prefix ID.
#[derive(Clone, Copy, PartialEq)]
enum Moved {
    Done,
    Text(u32),
}

impl SequentialSpec for Trail<'_> {
    type Op = Move;
    type Ret = Moved;

    /// Called only for indeterminate calls. One that leads to an unobservable state has no effect, so the search skips
    /// it.
    fn invoke(&mut self, op: &Move) -> Moved {
        self.at = Some(self.after(*op)).filter(|at| *at != UNSEEN).unwrap_or(self.at);
        Moved::Done
    }

    fn is_valid_step(&mut self, op: &Move, ret: &Moved) -> bool {
        self.at = self.after(*op);
        match op {
            Move::Get => *ret == Moved::Text(self.at),
            Move::Put(_, read) | Move::Append(_, read) => *ret == Moved::Done && !(*read && self.at == UNSEEN),
        }
    }
}

impl Trail<'_> {
    fn after(&self, op: Move) -> u32 {
        match op {
            Move::Get => self.at,
            Move::Put(text, _) => self.prefixes.after(self.prefixes.start, text),
            Move::Append(text, _) => self.prefixes.after(self.at, text),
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
    known: RefCell<Met>,
}

/// The prefixes interned so far.
#[derive(Default)]
struct Met {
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
        let known = Met { prefixes: vec![(u32::MAX, usize::MAX)], ..Met::default() };
        let mut prefixes = Prefixes { read, texts, numbers, start: 0, known: RefCell::new(known) };
        prefixes.start = prefixes.of("");
        prefixes
    }

    /// The prefix ID of `text`, or [`UNSEEN`] if no read result starts with it. The empty string always has an ID.
    fn of(&self, text: &str) -> u32 {
        let first = self.read.partition_point(|read| *read < text);
        if !self.read.get(first).is_some_and(|read| read.starts_with(text)) {
            return UNSEEN;
        }
        let known = &mut *self.known.borrow_mut();
        let prefix = (first as u32, text.len());
        *known.numbers.entry(prefix).or_insert_with(|| {
            known.prefixes.push(prefix);
            known.prefixes.len() as u32 - 1
        })
    }

    /// The state after appending `text` to `prefix`.
    fn after(&self, prefix: u32, text: u32) -> u32 {
        if prefix == UNSEEN {
            return UNSEEN;
        }
        if let Some(known) = self.known.borrow().steps.get(&(prefix, text)) {
            return *known;
        }
        let (first, length) = self.known.borrow().prefixes[prefix as usize];
        let mut whole = String::from(&self.read[first as usize][..length]);
        whole.push_str(self.texts[text as usize]);
        let after = self.of(&whole);
        self.known.borrow_mut().steps.insert((prefix, text), after);
        after
    }

    fn entries(&self, entries: &Entries<Text>) -> Vec<Entry<Move, Moved>> {
        let reading = Reading::new(entries);
        let number = |text: &SmolStr| self.numbers.get(text.as_str()).copied().unwrap_or_default();
        entries
            .iter()
            .enumerate()
            .map(|(at, entry)| {
                let op = match &entry.op {
                    KvOp::Get => Move::Get,
                    KvOp::Put(text) => Move::Put(number(text), reading.follows(at, entry)),
                    KvOp::Append(text) => Move::Append(number(text), reading.follows(at, entry)),
                };
                let moved = |ret: &KvRet| match ret {
                    KvRet::Done => Moved::Done,
                    KvRet::Text(text) => Moved::Text(self.of(text)),
                };
                let returned = entry.returned.as_ref().map(|(end, ret)| (*end, moved(ret)));
                Entry { op, invoked: entry.invoked, returned, passive: entry.passive }
            })
            .collect()
    }
}

/// Determines which updates are definitely read before they can be overwritten.
struct Reading {
    /// Per get, in invocation order: its invocation, and the earliest return among it and all later gets.
    gets: Vec<(u64, u64)>,
    /// Per put, in invocation order: its invocation, and the two latest returns so far with their call indices.
    puts: Vec<(u64, [(u64, usize); 2])>,
}

impl Reading {
    fn new(entries: &Entries<Text>) -> Reading {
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
        Reading { gets, puts }
    }

    /// Whether some get starts after the call returns, with no other put able to intervene.
    fn follows(&self, call: usize, entry: &Entry<KvOp, KvRet>) -> bool {
        let Some((end, _)) = &entry.returned else { return false };
        let next = self.gets.partition_point(|(invoked, _)| invoked <= end);
        let Some((_, read)) = self.gets.get(next) else { return false };
        let before = self.puts.partition_point(|(invoked, _)| invoked < read);
        let Some((_, latest)) = before.checked_sub(1).map(|at| self.puts[at]) else { return true };
        let other = if latest[0].1 == call { latest[1] } else { latest[0] };
        other.1 == usize::MAX || other.0 < entry.invoked
    }
}
