//! Reads JSON Lines into rows.
//!
//! The fast path cuts an operation's line into pieces, as [`jsonl::write`] lays it out. Most pieces repeat, so each is
//! parsed once and then found by its bytes. Any other line goes to the general parser.

use std::io::BufRead;
use std::ops::ControlFlow;

use foldhash::HashMap;
use smol_str::SmolStr;

use super::builder::{Builder, add};
use super::{NIL, NONE, PackedRun, Reply};
use crate::history::jsonl::{self, ReadError};
use crate::history::{Client, Function, Outcome, Process, Time, Value};

/// A cache is emptied when it has this many pieces, so that it stays in the processor's own cache.
const MAX_PIECES: usize = 1 << 14;
/// A longer piece rarely repeats.
const MAX_PIECE_BYTES: usize = 256;
/// The number of recent invocations whose text is kept, so that their completions need not parse it again.
const RECENT: usize = 256;
/// Deeper values are left to the general parser, which has its own limit.
const MAX_DEPTH: usize = 32;
/// Keeps the indices of events and values within 32 bits.
const MAX_BYTES: usize = 120 << 30;

impl PackedRun {
    /// Like [`jsonl::read`]. Returns `None` once the history needs more than `max_bytes` of [memory](Self::bytes).
    pub fn read(from: &mut dyn BufRead, max_bytes: usize) -> Result<Option<PackedRun>, ReadError> {
        let (values, requests, replies) = Default::default();
        let recent = vec![(usize::MAX, Vec::new()); RECENT];
        let mut scanner = Scanner { builder: Builder::new(), values, requests, replies, recent };
        let truncated = jsonl::for_each_line(from, |number, line| {
            if scanner.scan(Cursor(line)).is_none() {
                jsonl::parse_line(number, line)?.into_iter().for_each(|event| scanner.builder.push(event));
            }
            let fits = scanner.builder.run.bytes() <= max_bytes.min(MAX_BYTES);
            Ok(if fits { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok(truncated.map(|truncated| PackedRun { is_whole: !truncated, ..scanner.builder.run }))
    }
}

/// The index that each piece of text has in its table.
#[derive(Default)]
struct Cache(HashMap<Box<[u8]>, u32>);

impl Cache {
    #[inline]
    fn get(&mut self, piece: &[u8], add: impl FnOnce(Cursor<'_>) -> Option<u32>) -> Option<u32> {
        if let Some(index) = self.0.get(piece) {
            return Some(*index);
        }
        let index = add(Cursor(piece))?;
        if self.0.len() == MAX_PIECES {
            self.0.clear();
        }
        self.0.extend((piece.len() <= MAX_PIECE_BYTES).then(|| (piece.into(), index)));
        Some(index)
    }
}

struct Scanner {
    builder: Builder,
    values: Cache,
    requests: Cache,
    replies: Cache,
    /// For each process, modulo [`RECENT`]: its last row, and the text of that row's function, key and value.
    recent: Vec<(usize, Vec<u8>)>,
}

impl Scanner {
    /// `None` if the line needs the general parser. No event was added then.
    fn scan(&mut self, mut line: Cursor<'_>) -> Option<()> {
        let time = Time(line.skip(br#"{"time":"#)?.number()?);
        if line.skip(br#","type":"invoke","process":"#).is_some() {
            return self.invocation(time, Process(line.number()?), line);
        }
        let process = Process(line.skip(br#","type":"complete","process":"#)?.number()?);
        let outcome = match line.skip(br#","outcome":"#)?.string()? {
            b"\"ok\"" => Outcome::Ok,
            b"\"fail\"" => Outcome::Fail,
            b"\"info\"" => Outcome::Info,
            _ => return None,
        };
        let (at, (row, text)) = (self.builder.open_row(process)?, &self.recent[process.0 as usize % RECENT]);
        line.0 = line.0.strip_prefix(&text[..]).filter(|_| *row == at)?;
        let result = self.field(&mut line, br#","result":"#, NIL)?;
        let reply = self.replies.get(line.0, |mut rest| {
            let error = rest.text_field(br#","error":"#)?.map(Value::Keyword);
            let node = rest.text_field(br#","by":"#)?;
            let term = rest.skip(br#","term":"#).map_or(Some(None), |rest| rest.number().map(Some))?;
            (rest.0 == b"}\n").then(|| add(&mut self.builder.run.replies, Reply { error, node, term }))
        })?;
        self.builder.complete(time, at, outcome, [result, reply]);
        Some(())
    }

    fn invocation(&mut self, time: Time, process: Process, mut line: Cursor<'_>) -> Option<()> {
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
            Some(add(&mut self.builder.run.requests, (client, Function::named(&name))))
        })?;
        let (key, value) = (self.field(&mut line, br#","key":"#, NONE)?, self.field(&mut line, br#","value":"#, NIL)?);
        (line.0 == b"}\n").then_some(())?;
        let (row, text) = &mut self.recent[process.0 as usize % RECENT];
        *row = self.builder.run.rows.len();
        line.since(op).clone_into(text);
        self.builder.invoke(time, process, [request, key, value]);
        Some(())
    }

    /// The index of an optional field's value.
    #[inline]
    fn field<const N: usize>(&mut self, line: &mut Cursor<'_>, name: &[u8; N], missing: u32) -> Option<u32> {
        let Some(line) = line.skip(name) else { return Some(missing) };
        let parse = |piece: Cursor<'_>| Some(self.builder.value(Value::from_json(str::from_utf8(piece.0).ok()?)?));
        self.values.get(line.value()?, parse)
    }
}

/// The rest of a line.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    #[inline]
    fn skip<const N: usize>(&mut self, text: &[u8; N]) -> Option<&mut Self> {
        self.0 = self.0.split_first_chunk().filter(|(start, _)| *start == text)?.1;
        Some(self)
    }

    fn since(&self, start: &'a [u8]) -> &'a [u8] {
        &start[..start.len() - self.0.len()]
    }

    #[inline]
    fn number(&mut self) -> Option<u64> {
        let (mut number, mut length) = (0, 0);
        // Any 19 digits fit. The caller's next step fails at a further one.
        for digit in self.0.iter().take(19).take_while(|byte| byte.is_ascii_digit()) {
            (number, length) = (number * 10 + u64::from(digit - b'0'), length + 1);
        }
        matches!(self.0.split_off(..length)?, [_] | [b'1'..=b'9', ..]).then_some(number)
    }

    /// The text of a string, with its quotes.
    #[inline]
    fn string(&mut self) -> Option<&'a [u8]> {
        let mut end = (*self.0.first()? == b'"').then_some(1)?;
        loop {
            match self.0.get(end)? {
                b'"' => return self.0.split_off(..=end),
                b'\\' => end += 2,
                _ => end += 1,
            }
        }
    }

    /// The text up to the end of a field, which may not be a valid value.
    #[inline]
    fn value(&mut self) -> Option<&'a [u8]> {
        let (start, mut depth) = (self.0, 0usize);
        loop {
            match self.0.first()? {
                b',' | b'}' if depth == 0 => return Some(self.since(start)),
                b'"' => {
                    self.string()?;
                    continue;
                }
                b'[' | b'{' => depth = (depth < MAX_DEPTH).then_some(depth + 1)?,
                b']' | b'}' => depth = depth.checked_sub(1)?,
                _ => {}
            }
            self.0 = &self.0[1..];
        }
    }

    /// An optional field with a string. The outer `None` is an error.
    fn text_field<const N: usize>(&mut self, name: &[u8; N]) -> Option<Option<SmolStr>> {
        self.skip(name).map_or(Some(None), |rest| serde_json::from_slice(rest.string()?).ok())
    }
}
