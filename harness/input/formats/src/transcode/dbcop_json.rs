//! dbcop's JSON histories, converted to Plume's text.
//!
//! A history is a list of sessions, alone or in the field `data`. A session is a list of transactions. dbcop 0.2
//! spells an event `{"Read": {"variable": 1, "version": null}}`; earlier versions
//! `{"write": false, "variable": 1, "value": 0, "success": true}`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{self, Read};

use serde::Deserialize;

/// The number of bytes that [`is_json`] needs.
pub(crate) const HEAD: usize = 256;

#[derive(Deserialize)]
struct History {
    data: Vec<Vec<Transaction>>,
}

#[derive(Deserialize)]
struct Transaction {
    events: Vec<Event>,
    #[serde(alias = "success")]
    committed: bool,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Event {
    Tagged(Access),
    Flat { write: bool, variable: u64, value: u64, success: bool },
}

#[derive(Deserialize)]
enum Access {
    Read { variable: u64, version: Option<u64> },
    Write { variable: u64, version: u64 },
}

impl Event {
    /// Whether it writes, its key, its value unless it read the initial state, and whether it succeeded.
    fn parts(&self) -> (bool, u64, Option<u64>, bool) {
        match *self {
            Event::Tagged(Access::Read { variable, version }) => (false, variable, version, true),
            Event::Tagged(Access::Write { variable, version }) => (true, variable, Some(version), true),
            Event::Flat { write, variable, value, success } => (write, variable, Some(value), success),
        }
    }
}

/// Whether a text begins like one of dbcop's JSON files.
pub(crate) fn is_json(head: &[u8]) -> bool {
    let dense: String = String::from_utf8_lossy(head).split_whitespace().collect();
    if let Some(params) = dense.strip_prefix("{\"params\":{") {
        return params.contains("\"n_node\":");
    }
    let sessions = dense.strip_prefix("{\"data\":").unwrap_or(&dense);
    // The first sessions may be empty.
    let first = sessions.trim_start_matches(['[', ']', ',']);
    sessions.starts_with("[[") && ["{\"events\":", "{\"committed\":"].iter().any(|start| first.starts_with(start))
}

/// The history as Plume's text. The JSON may be `limit` bytes long.
pub(crate) fn text(from: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("the history is longer than {limit} bytes")));
    }
    let sessions = match bytes.trim_ascii_start().first() {
        Some(b'[') => serde_json::from_slice(&bytes),
        _ => serde_json::from_slice(&bytes).map(|history: History| history.data),
    };
    let sessions: Vec<Vec<Transaction>> =
        sessions.map_err(|error| io::Error::other(format!("invalid dbcop JSON: {error}")))?;
    let events = || sessions.iter().flatten().flat_map(|transaction| &transaction.events).map(Event::parts);
    // Plume's text spells the initial state 0. Where version 0 is also written, that write is shown as -1.
    let read_initial: BTreeSet<u64> = events().filter(|event| event.2.is_none()).map(|event| event.1).collect();
    let clashes: BTreeSet<u64> = events()
        .filter(|(writes, key, value, _)| *writes && *value == Some(0) && read_initial.contains(key))
        .map(|event| event.1)
        .collect();
    let mut text = String::new();
    for (session, transactions) in sessions.iter().enumerate() {
        for (number, transaction) in transactions.iter().enumerate() {
            for (writes, key, value, succeeded) in transaction.events.iter().map(Event::parts) {
                let value = match value {
                    Some(0) if clashes.contains(&key) => -1,
                    value => i128::from(value.unwrap_or(0)),
                };
                let kind = if writes { 'w' } else { 'r' };
                // Writing to a string can't fail.
                if transaction.committed && succeeded {
                    let _ = writeln!(text, "{kind}({key},{value},{session},{number})");
                } else if writes {
                    let _ = writeln!(text, "w({key},{value},{session},-1)");
                }
            }
        }
    }
    Ok(text.into_bytes())
}
