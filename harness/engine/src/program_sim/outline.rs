//! Short digests of a run's history and logs, by which a replay finds its first difference without the recorded run.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use duress_core::history::{Event, EventKind, jsonl};
use duress_hunt::counterexample::describe_event;
use duress_logs::one_line;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::{RunDir, event_stream, node_logs};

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
        let Digests(length, recorded) = self;
        let Digests(_, own) = Digests::new(lines, self.0);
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

/// A simulation can end before its first event, and then has no history.
fn stored_events(directory: &RunDir) -> Vec<Event> {
    let history = File::open(directory.history()).ok().and_then(|file| jsonl::read(BufReader::new(file)).ok());
    history.map(|history| history.events).unwrap_or_default()
}

/// The history and the logs of a run.
fn streams(directory: &RunDir) -> BTreeMap<String, Vec<Line>> {
    let mask = directory.mask();
    let mut streams = BTreeMap::new();
    let mut events = Vec::new();
    let mut times = Vec::new();
    for event in stored_events(directory) {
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
        let Some(file) = open_log(&log.path) else { continue };
        let mut lines = Vec::new();
        for bytes in BufReader::new(file).split(b'\n').map_while(Result::ok) {
            lines.push(Line { compared: mask.identifier(&String::from_utf8_lossy(&bytes)), shown: None });
        }
        streams.insert(format!("{}/{}", log.node, log.file), lines);
    }
    streams
}

/// A hash of the events and the output of a run, without their times.
///
/// Two runs with the same course show the same finding in the same way. Their trace hashes may differ, because those
/// also cover the addresses in a program, which one more variable or one more name in a directory moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Course(u128);

impl Course {
    /// The course of a stored run.
    pub fn of(directory: &RunDir) -> Course {
        let mut hasher = Xxh3::new();
        let mut logs: Vec<PathBuf> = node_logs::list(directory, []).into_iter().map(|log| log.path).collect();
        let events = stored_events(directory);
        for event in events.iter().filter(|event| !matches!(event.kind, EventKind::Header(_))) {
            let json = serde_json::to_vec(&event.kind).unwrap_or_default();
            match event.kind {
                EventKind::Invoke(_) | EventKind::Complete(_) => hasher.update(&json),
                _ => hasher.update(&without_digits(json)),
            }
        }
        logs.extend(event_stream::failed_test_logs(&events).into_iter().map(|(.., log)| directory.path().join(log)));
        for log in logs {
            let mut text = Vec::new();
            if open_log(&log).is_some_and(|mut file| file.read_to_end(&mut text).is_ok()) {
                hasher.update(&without_digits(text));
            }
        }
        Course(hasher.digest128())
    }
}

/// Logs and measurements have times in any format.
fn without_digits(mut text: Vec<u8>) -> Vec<u8> {
    text.retain(|byte| !byte.is_ascii_digit());
    text
}

/// Opens the start of a log. A link in a received run could lead to any file of this machine, so none is followed.
fn open_log(path: &Path) -> Option<impl Read> {
    let is_regular = path.canonicalize().is_ok_and(|real| real == path && real.is_file());
    Some(File::open(is_regular.then_some(path)?).ok()?.take(MAX_LOG_BYTES))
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
