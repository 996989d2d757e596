//! Scans a block of JSON Lines, independently of the other blocks.
//!
//! The fast path cuts an operation's line into pieces, as [`jsonl::write`] lays it out. Most pieces repeat, so each is
//! parsed once and then found by its bytes. Any other line goes to the general parser.

use foldhash::{HashMap, HashMapExt};

use super::cursor::Cursor;
use super::tables::{add, nested_bytes};
use super::{NIL, NONE, Reply, Request};
use crate::history::jsonl::{self, ReadError};
use crate::history::{Client, Completion, Event, EventKind, Function, Invocation, Outcome, Process, Time, Value};

/// The number of pending invocations whose text is kept, so that their completions need not parse it again.
const PENDING: usize = 1024;
/// The number of recent integers whose index is kept.
const INTEGERS: usize = 1024;

/// A line that is not blank. Its parts are indices into the tables of its [`Block`].
#[derive(Clone, Copy)]
pub(super) enum Line {
    Invocation {
        time: Time,
        process: Process,
        request: u32,
        key: u32,
        value: u32,
    },
    /// Invariant: the last line of this process is in the same block, and is the matching invocation.
    Completion {
        time: Time,
        process: Process,
        outcome: Outcome,
        result: u32,
        reply: u32,
    },
    /// The next of [`Block::events`].
    Event,
}

/// A part of a history that starts with a line. Its buffers are used again for later parts.
#[derive(Default)]
pub(super) struct Block {
    pub(super) lines: Vec<Line>,
    /// The first is nil.
    pub(super) values: Vec<Value>,
    pub(super) requests: Vec<Request>,
    pub(super) replies: Vec<Reply>,
    pub(super) events: Vec<Event>,
    /// The memory that the values own.
    pub(super) nested_bytes: usize,
    /// The number of complete lines, including blank ones.
    pub(super) line_count: usize,
}

impl Block {
    /// Scans the complete lines of `text` into a block whose tables are empty. An error counts lines from its start.
    pub(super) fn scan(&mut self, text: &[u8]) -> Result<(), ReadError> {
        self.values.push(Value::Nil);
        (self.nested_bytes, self.line_count) = (0, 0);
        let [values, requests, replies] = [(); 3].map(|()| Cache(HashMap::with_capacity(text.len() / 1024)));
        let pending = [None; PENDING];
        let integers = [NIL; INTEGERS];
        let stack = Vec::new();
        let mut scanner = Scanner { block: self, values, requests, replies, pending, integers, stack };
        let mut start = 0;
        for end in memchr::memchr_iter(b'\n', text) {
            let line = &text[start..=end];
            start = end + 1;
            scanner.block.line_count += 1;
            jsonl::check_length(scanner.block.line_count, line.len())?;
            match scanner.operation(Cursor(line)) {
                Some(line) => scanner.block.lines.push(line),
                None => scanner.event(line)?,
            }
        }
        jsonl::check_length(self.line_count + 1, text.len() - start)
    }

    fn add_value(&mut self, value: Value) -> u32 {
        self.nested_bytes += nested_bytes(&value);
        if value.is_nil() { NIL } else { add(&mut self.values, value) }
    }
}

/// The index that each piece of text has in its table.
struct Cache<'t>(HashMap<&'t [u8], u32>);

impl<'t> Cache<'t> {
    #[inline(always)]
    fn get(&mut self, piece: &'t [u8], add: impl FnOnce(Cursor<'_>) -> Option<u32>) -> Option<u32> {
        if let Some(index) = self.0.get(piece) {
            return Some(*index);
        }
        let index = add(Cursor(piece))?;
        self.0.insert(piece, index);
        Some(index)
    }
}

struct Scanner<'t> {
    block: &'t mut Block,
    values: Cache<'t>,
    requests: Cache<'t>,
    replies: Cache<'t>,
    /// By process, modulo the length: a pending operation's process, and the text of its function, key and value.
    pending: [Option<(Process, &'t [u8])>; PENDING],
    /// By integer, modulo the length: its index among the values.
    integers: [u32; INTEGERS],
    /// The items of the vectors that are being parsed.
    stack: Vec<Value>,
}

impl<'t> Scanner<'t> {
    #[cold]
    fn event(&mut self, line: &[u8]) -> Result<(), ReadError> {
        let Some(event) = jsonl::parse_line(self.block.line_count, line)? else { return Ok(()) };
        if let EventKind::Invoke(Invocation { process, .. }) | EventKind::Complete(Completion { process, .. }) =
            &event.kind
        {
            self.pending[process.0 as usize % PENDING] = None;
        }
        self.block.lines.push(Line::Event);
        self.block.events.push(event);
        Ok(())
    }

    /// `None` if the line needs the general parser.
    #[inline(always)]
    fn operation(&mut self, mut line: Cursor<'t>) -> Option<Line> {
        let time = Time(line.skip(br#"{"time":"#)?.number()?);
        if line.skip(br#","type":"invoke","process":"#).is_some() {
            return self.invocation(time, Process(line.number()?), line);
        }
        let process = Process(line.skip(br#","type":"complete","process":"#)?.number()?);
        let outcome = match () {
            () if line.skip(br#","outcome":"ok""#).is_some() => Outcome::Ok,
            () if line.skip(br#","outcome":"fail""#).is_some() => Outcome::Fail,
            () => line.skip(br#","outcome":"info""#).map(|_| Outcome::Info)?,
        };
        let (_, op) = self.pending[process.0 as usize % PENDING].take().filter(|(owner, _)| *owner == process)?;
        line.0 = line.0.strip_prefix(op)?;
        let result = self.field(&mut line, br#","result":"#, NIL)?;
        let reply = self.replies.get(line.0, |mut rest| {
            let error = rest.text_field(br#","error":"#)?.map(Value::Keyword);
            let node = rest.text_field(br#","by":"#)?;
            let term = rest.skip(br#","term":"#).map_or(Some(None), |rest| rest.number().map(Some))?;
            (rest.0 == b"}\n").then(|| add(&mut self.block.replies, Reply { error, node, term }))
        })?;
        Some(Line::Completion { time, process, outcome, result, reply })
    }

    #[inline(always)]
    fn invocation(&mut self, time: Time, process: Process, mut line: Cursor<'t>) -> Option<Line> {
        let start = line.0;
        if let Some(line) = line.skip(br#","host":"#) {
            line.string()?;
            line.skip(br#","node":"#)?.string()?;
        }
        let op = line.0;
        line.skip(br#","f":"#)?.string()?;
        let request = self.requests.get(line.since(start), |mut piece| {
            let hosts = piece.text_field(br#","host":"#)?.zip(piece.text_field(br#","node":"#)?);
            // Format 1 has this name for the read of a set.
            let name = piece.text_field(br#","f":"#)?.filter(|name| name != "elements")?;
            let client = hosts.map(|(host, node)| Client { host, node });
            Some(add(&mut self.block.requests, (client, Function::named(&name))))
        })?;
        let key = self.field(&mut line, br#","key":"#, NONE)?;
        let value = self.field(&mut line, br#","value":"#, NIL)?;
        (line.0 == b"}\n").then_some(())?;
        self.pending[process.0 as usize % PENDING] = Some((process, line.since(op)));
        Some(Line::Invocation { time, process, request, key, value })
    }

    /// The index of an optional field's value.
    #[inline(always)]
    fn field<const N: usize>(&mut self, line: &mut Cursor<'t>, name: &[u8; N], missing: u32) -> Option<u32> {
        let Some(line) = line.skip(name) else { return Some(missing) };
        let mut rest = *line;
        if let Some(integer) = rest.integer().filter(|_| matches!(rest.0, [b',' | b'}', ..])) {
            *line = rest;
            let index = &mut self.integers[integer as usize % INTEGERS];
            if self.block.values[*index as usize].as_int() != Some(integer) {
                *index = add(&mut self.block.values, Value::Int(integer));
            }
            return Some(*index);
        }
        self.values.get(line.value()?, |piece| Some(self.block.add_value(piece.parse_value(&mut self.stack)?)))
    }
}
