//! Transcodes DBCop's `history.bincode` and Cobra's client logs to Plume text.

use std::fmt::Write as _;
use std::io::{self, Read};

/// The number of bytes needed to detect a format.
pub(crate) const MAGIC: usize = 10;

/// A binary format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binary {
    DbCop,
    /// One client's log, which becomes the session of this number.
    Cobra {
        session: usize,
    },
}

/// Detects a format from its first bytes. Neither has a magic number, but no text starts like them.
pub(crate) fn recognize(magic: &[u8]) -> Option<Binary> {
    let (first, rest) = magic.split_first_chunk::<8>()?;
    let number = u64::from_le_bytes(*first);
    match (first[0], rest) {
        // A transaction ID and its first record type.
        (b'S', [last, b'R' | b'W' | b'C' | b'A']) if !first[1..].iter().chain([last]).all(u8::is_ascii_graphic) => {
            Some(Binary::Cobra { session: 0 })
        }
        // The history ID and the node count.
        _ if number < 1 << 32 => Some(Binary::DbCop),
        _ => None,
    }
}

/// Transcodes at most `limit` bytes of input to text.
pub(crate) fn text(from: impl Read, binary: Binary, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("the history is longer than {limit} bytes")));
    }
    let mut reader = Bytes { all: &bytes, at: 0 };
    let (text, name) = match binary {
        Binary::DbCop => (reader.dbcop(), "a DBCop history"),
        Binary::Cobra { session } => (reader.cobra(session), "a Cobra log"),
    };
    let broken = |reason: String| format!("byte {}: the file looks like {name}, but {reason}", reader.at);
    text.map(String::into_bytes).map_err(|reason| io::Error::new(io::ErrorKind::InvalidData, broken(reason)))
}

struct Bytes<'b> {
    all: &'b [u8],
    at: usize,
}

impl Bytes<'_> {
    fn take<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let found = self.all[self.at..].first_chunk::<N>().ok_or("it is truncated")?;
        self.at += N;
        Ok(*found)
    }

    fn u64_le(&mut self) -> Result<u64, String> {
        self.take().map(u64::from_le_bytes)
    }

    fn i64_be(&mut self) -> Result<i64, String> {
        self.take().map(i64::from_be_bytes)
    }

    fn flag(&mut self) -> Result<bool, String> {
        match self.take()? {
            [0] => Ok(false),
            [1] => Ok(true),
            [other] => Err(format!("{other} is neither true nor false")),
        }
    }

    fn dbcop(&mut self) -> Result<String, String> {
        // Skip the ID and the counts of nodes, variables, transactions and events.
        for _ in 0..5 {
            self.u64_le()?;
        }
        // Skip the description and the start and end times.
        for _ in 0..3 {
            let length = usize::try_from(self.u64_le()?).unwrap_or(usize::MAX);
            self.at = self.at.checked_add(length).filter(|at| *at <= self.all.len()).ok_or("it is truncated")?;
        }
        let mut text = String::new();
        let mut number = 0u64;
        for session in 0..self.u64_le()? {
            for _ in 0..self.u64_le()? {
                let from = text.len();
                let mut events = Vec::new();
                for _ in 0..self.u64_le()? {
                    events.push((self.flag()?, self.u64_le()?, self.u64_le()?, self.flag()?));
                }
                let committed = self.flag()?;
                for (writes, key, value, done) in events {
                    let kind = if writes { 'w' } else { 'r' };
                    match committed && done {
                        true => writeln!(text, "{kind}({key},{value},{session},{number})"),
                        // Keep aborted writes, but drop aborted reads.
                        false if writes => writeln!(text, "w({key},{value},{session},-1)"),
                        false => Ok(()),
                    }
                    .map_err(|e| e.to_string())?;
                }
                number += u64::from(text.len() > from);
            }
        }
        if self.at < self.all.len() {
            return Err("it has trailing data".into());
        }
        Ok(text)
    }

    fn cobra(&mut self, session: usize) -> Result<String, String> {
        /// The write IDs that denote the initial state.
        const INITIAL: [i64; 2] = [0xbebe_ebee, 0xdead_beef];
        let mut text = String::new();
        // The steps of the current transaction.
        let mut steps: Vec<(char, i64, i64)> = Vec::new();
        let mut open = None;
        let mut number = 0u64;
        let mut put = |steps: &mut Vec<(char, i64, i64)>, name: &str| {
            for (kind, key, write) in steps.drain(..).filter(|(kind, ..)| *kind == 'w' || name != "-1") {
                let _ = writeln!(text, "{kind}({key},{write},{session},{name})");
            }
        };
        while self.at < self.all.len() {
            match (self.take::<1>()?[0], open) {
                (b'S', None) => open = Some(self.i64_be()?),
                (end @ (b'C' | b'A'), Some(begun)) => {
                    if self.i64_be()? != begun {
                        return Err("a transaction ends without having begun".into());
                    }
                    let name = if end == b'C' { number.to_string() } else { "-1".into() };
                    put(&mut steps, &name);
                    number += 1;
                    open = None;
                }
                (b'W', Some(_)) => {
                    let write = self.i64_be()?;
                    let key = self.i64_be()?;
                    let _ = self.i64_be()?;
                    steps.push(('w', key, write));
                }
                (b'R', Some(_)) => {
                    let _ = self.i64_be()?;
                    let write = self.i64_be()?;
                    let key = self.i64_be()?;
                    let _ = self.i64_be()?;
                    steps.push(('r', key, if INITIAL.contains(&write) { 0 } else { write }));
                }
                (other, _) => return Err(format!("{:?} is unexpected here", char::from(other))),
            }
        }
        // An unfinished last transaction is indeterminate.
        put(&mut steps, "?");
        Ok(text)
    }
}
