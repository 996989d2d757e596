//! Short digests of a run's history and logs, by which a replay finds its first difference without the recorded run.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};

use duress_core::history::{EventKind, jsonl};
use duress_hunt::counterexample::describe_event;
use duress_logs::one_line;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::{RunDir, node_logs};

/// The name of the stream of events, and that of the same events with their times.
const EVENTS: &str = "events";
const TIMES: &str = "times";
/// Longer streams have one digest for several lines.
const MAX_EVENT_DIGESTS: usize = 400;
const MAX_LOG_DIGESTS: usize = 50;
const DIGEST_CHARS: usize = 4;
const MAX_LOGS: usize = 16;
const MAX_LOG_BYTES: u64 = 16 << 20;
const MAX_QUOTED_CHARS: usize = 200;

/// The digests of the history and of each log, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct Outline(BTreeMap<String, Digests>);

/// The number of lines in a block, and the hexadecimal digests of all blocks.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Digests(usize, String);

/// A line without credentials.
struct Line {
    compared: String,
    /// The text for the user, if that is another.
    shown: Option<String>,
}

impl Digests {
    fn new(lines: &[Line], block_length: usize) -> Digests {
        let mut digests = String::new();
        for block in lines.chunks(block_length.max(1)) {
            let mut hasher = Xxh3::new();
            block.iter().for_each(|line| hasher.update(line.compared.as_bytes()));
            let _ = write!(digests, "{:04x}", hasher.digest() as u16);
        }
        Digests(block_length, digests)
    }

    /// Describes the first block of `lines` that differs. `noun` is the word for a line.
    fn first_difference(&self, lines: &[Line], noun: &str) -> Option<String> {
        let (Digests(length, recorded), Digests(_, own)) = (self, Digests::new(lines, self.0));
        if *recorded == own {
            return None;
        }
        let same = recorded.bytes().zip(own.bytes()).take_while(|(one, other)| one == other).count();
        let first = (same / DIGEST_CHARS).saturating_mul(*length);
        let Some(line) = lines.get(first) else { return Some(format!("it ends early, after {} {noun}s", lines.len())) };
        let text = one_line(line.shown.as_ref().unwrap_or(&line.compared), MAX_QUOTED_CHARS);
        Some(match length {
            0 | 1 => format!("{noun} {}: {text}", first + 1),
            _ => format!("one of the {length} {noun}s from {noun} {} on: {text}", first + 1),
        })
    }
}

/// The history and the logs of a run.
fn streams(directory: &RunDir) -> BTreeMap<String, Vec<Line>> {
    let (mask, mut streams) = (directory.mask(), BTreeMap::new());
    let (mut events, mut times) = (Vec::new(), Vec::new());
    let history = File::open(directory.history()).ok().and_then(|file| jsonl::read(BufReader::new(file)).ok());
    for event in history.map(|history| history.events).unwrap_or_default() {
        if matches!(event.kind, EventKind::Header(_)) {
            continue;
        }
        let json = mask.json(&serde_json::to_string(&event.kind).unwrap_or_default()).0;
        let text = describe_event(&event).map_or_else(|| json.clone(), |text| mask.text(&text).0);
        let shown = Some(format!("{:.6}s {text}", event.time.seconds()));
        times.push(Line { compared: event.time.0.to_string(), shown: shown.clone() });
        events.push(Line { compared: json, shown });
    }
    streams.extend([(EVENTS.into(), events), (TIMES.into(), times)]);
    for log in node_logs::list(directory, []).into_iter().take(MAX_LOGS) {
        // A link in a received run could lead to any file of this machine.
        let is_regular = log.path.canonicalize().is_ok_and(|real| real == log.path && real.is_file());
        let Some(file) = is_regular.then(|| File::open(&log.path).ok()).flatten() else { continue };
        let mut lines = Vec::new();
        for bytes in BufReader::new(file.take(MAX_LOG_BYTES)).split(b'\n').map_while(Result::ok) {
            lines.push(Line { compared: mask.identifier(&String::from_utf8_lossy(&bytes)), shown: None });
        }
        streams.insert(format!("{}/{}", log.node, log.file), lines);
    }
    streams
}

impl Outline {
    pub(super) fn of(directory: &RunDir) -> Outline {
        let mut outline = Outline::default();
        for (name, lines) in streams(directory) {
            let max = if name == EVENTS || name == TIMES { MAX_EVENT_DIGESTS } else { MAX_LOG_DIGESTS };
            outline.0.insert(name, Digests::new(&lines, lines.len().div_ceil(max).max(1)));
        }
        outline
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The first place at which the history, and each log, of a run differs from the outlined one.
    pub(super) fn first_differences(&self, directory: &RunDir) -> Vec<String> {
        let mut differences = Vec::new();
        for (name, lines) in streams(directory) {
            let Some(recorded) = self.0.get(&name) else { continue };
            let (subject, noun) = match name.as_str() {
                EVENTS => ("the history".into(), "event"),
                TIMES => ("the times in the history".into(), "event"),
                log => (format!("nodes/{log}"), "line"),
            };
            differences.extend(recorded.first_difference(&lines, noun).map(|place| format!("{subject}: {place}")));
        }
        differences.sort_by_key(|line| line.starts_with("nodes/"));
        differences
    }
}
