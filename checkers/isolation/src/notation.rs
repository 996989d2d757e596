//! A text notation for small histories, used by tests and planted anomalies.
//!
//! Each line is a transaction: session, start and end times, and steps. `x+1` appends or writes 1 to x. `x=[1 2]` reads
//! a list; for a register, the last element is the value read. After the end time, `!` means aborted and `?`
//! indeterminate.
//!
//! ```text
//! a 0-2: x=[] y+1
//! b 1-3: y=[] x+1
//! ```

use std::collections::BTreeMap;

use crate::history::{Builder, End, History, Kind, NONE, Transaction, What};

/// A parsed micro-operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// Writes, or appends, a value to a key.
    Write(String, i64),
    /// Reads these values of a key.
    Read(String, Vec<i64>),
}

/// A parsed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Noted {
    /// The session name.
    pub session: String,
    /// The invocation time.
    pub begin: u32,
    /// The completion time.
    pub end: u32,
    /// The outcome.
    pub outcome: End,
    /// The micro-operations.
    pub steps: Vec<Note>,
}

/// Reads transactions; the error says which line is wrong and why.
pub fn parse(text: &str) -> Result<Vec<Noted>, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let parsed: Result<Vec<Noted>, String> =
        lines.map(|line| noted(line).map_err(|e| format!("{line}: {e}"))).collect();
    let mut parsed = parsed?;
    parsed.sort_by_key(|noted| noted.begin);
    Ok(parsed)
}

fn noted(line: &str) -> Result<Noted, String> {
    let (head, steps) = line.split_once(':').ok_or("there is no colon")?;
    let (session, times) = head.trim().split_once(' ').ok_or("there are no times")?;
    let (begin, end) = times.trim().split_once('-').ok_or("times are begin-end")?;
    let (end, outcome) = match end.chars().last() {
        Some('!') => (&end[..end.len() - 1], End::Aborted),
        Some('?') => (&end[..end.len() - 1], End::Unknown),
        _ => (end, End::Committed),
    };
    let number = |text: &str| text.trim().parse::<u32>().map_err(|_| format!("{text} is no time"));
    let value = |text: &str| text.trim().parse::<i64>().map_err(|_| format!("{text} is no value"));
    let mut parsed = Vec::new();
    let mut rest = steps.trim();
    while !rest.is_empty() {
        let operator = rest.find(['+', '=']).ok_or("a step is x+1 or x=[1 2]")?;
        let key = rest[..operator].trim().to_string();
        let after = &rest[operator + 1..];
        if rest[operator..].starts_with('+') {
            let length = after.find(' ').unwrap_or(after.len());
            parsed.push(Note::Write(key, value(&after[..length])?));
            rest = after[length..].trim_start();
        } else {
            let inside = after.strip_prefix('[').ok_or("a read is x=[1 2]")?;
            let length = inside.find(']').ok_or("a read has no end")?;
            let values: Result<Vec<i64>, String> = inside[..length].split_whitespace().map(value).collect();
            parsed.push(Note::Read(key, values?));
            rest = inside[length + 1..].trim_start();
        }
    }
    Ok(Noted { session: session.to_string(), begin: number(begin)?, end: number(end)?, outcome, steps: parsed })
}

/// Interns key names and values as ids.
#[derive(Clone, Debug, Default)]
pub struct Names {
    keys: BTreeMap<String, u32>,
    versions: BTreeMap<(u32, i64), u32>,
}

impl Names {
    /// Adds a transaction's steps to a history.
    pub fn steps(&mut self, builder: &mut Builder, kind: Kind, noted: &Noted) {
        for step in &noted.steps {
            let (Note::Write(key, _) | Note::Read(key, _)) = step;
            let key = *self.keys.entry(key.clone()).or_insert_with(|| builder.key());
            let mut version = |builder: &mut Builder, value: i64| {
                *self.versions.entry((key, value)).or_insert_with(|| builder.version(key))
            };
            match (step, kind) {
                (Note::Write(_, value), _) => {
                    let version = version(builder, *value);
                    builder.step(key, What::Write(version));
                }
                (Note::Read(..), _) if noted.outcome != End::Committed => builder.step(key, What::Unseen),
                (Note::Read(_, values), Kind::ListAppend) => {
                    let versions: Vec<u32> = values.iter().map(|value| version(builder, *value)).collect();
                    builder.list(key, &versions);
                }
                (Note::Read(_, values), Kind::Register) => {
                    let version = values.last().map_or(NONE, |value| version(builder, *value));
                    builder.step(key, What::Read(version));
                }
            }
        }
    }
}

/// The history of some transactions. The error says which value was written twice.
pub fn history(kind: Kind, noted: &[Noted]) -> Result<History, String> {
    let mut builder = Builder::new(kind, true);
    let mut names = Names::default();
    let mut sessions: Vec<&str> = Vec::new();
    for noted in noted {
        names.steps(&mut builder, kind, noted);
        let session = sessions.iter().position(|other| *other == noted.session).unwrap_or_else(|| {
            sessions.push(&noted.session);
            sessions.len() - 1
        });
        let completed = if noted.outcome == End::Committed { noted.end } else { NONE };
        builder.end(Transaction { session: session as u32, end: noted.outcome, invoked: noted.begin, completed });
    }
    builder.finish().map_err(|reused| format!("{reused:?}"))
}
