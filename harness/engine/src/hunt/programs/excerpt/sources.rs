//! Reads the log lines and messages of a stored run, masked and safe to print.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::time::UNIX_EPOCH;

use duress_checker_api::Run;
use duress_core::history::Time;
use duress_program_sim_api::{TRACE_FILE, trace_text};
use duress_secrets::Mask;
use smol_str::SmolStr;

use crate::{RunDir, node_logs};

/// The number of log lines, and of messages, that are considered. The earliest go first.
const MAX_LINES: usize = 200_000;
const MAX_LINE_BYTES: usize = 4096;
/// The fields of a structured log line that say nothing about the event.
const ROUTINE_FIELDS: [&str; 8] = ["ts", "time", "timestamp", "@timestamp", "t", "caller", "logger", "stacktrace"];

/// A line of a log.
pub(super) struct Line {
    pub(super) time: Option<Time>,
    /// `n1` for a node's main program, and `n1/NAME` for a sidecar.
    pub(super) source: SmolStr,
    pub(super) text: String,
}

impl Line {
    pub(super) fn node(&self) -> &str {
        self.source.split('/').next().unwrap_or_default()
    }

    /// The text without a leading timestamp. A JSON object becomes its message, followed by its other fields.
    pub(super) fn brief(&self) -> String {
        let Ok(mut fields) = serde_json::from_str::<serde_json::Map<_, _>>(&self.text) else {
            let rest = timestamp(&self.text).filter(|(_, range)| range.start <= 1).map(|(_, range)| range.end);
            return self.text[rest.unwrap_or(0)..].trim_start_matches(['Z', ']', ' ']).into();
        };
        fields.retain(|name, _| !ROUTINE_FIELDS.contains(&name.as_str()));
        let plain = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), String::from);
        let mut parts: Vec<String> =
            ["level", "msg", "message"].iter().filter_map(|name| fields.remove(*name)).map(|one| plain(&one)).collect();
        parts.extend(fields.iter().map(|(name, value)| format!("{name}={}", plain(value))));
        // Parsing has undone the escapes.
        trace_text(parts.join(" ").as_bytes(), MAX_LINE_BYTES)
    }
}

/// A packet with data.
pub(super) struct Message {
    pub(super) time: Time,
    pub(super) from: SmolStr,
    pub(super) to: SmolStr,
    pub(super) is_dropped: bool,
    pub(super) payload: String,
}

/// The log lines and messages of a run.
#[derive(Default)]
pub(in crate::hunt::programs) struct Lines {
    pub(super) logs: Vec<Line>,
    pub(super) messages: Vec<Message>,
}

impl Lines {
    /// Reads a run's trace, which the simulator has masked, or else its logs.
    pub(in crate::hunt::programs) fn read(directory: &RunDir, run: &Run<'_>, mask: &Mask) -> Lines {
        let trace = Some(directory.path().join(TRACE_FILE)).filter(|file| file.is_file());
        if let Some(trace) = trace.and_then(|file| File::open(file).ok()) {
            return Lines::from_trace(BufReader::new(trace).lines().map_while(Result::ok));
        }
        let mut lines = Lines::default();
        let began = run.header.as_ref().map_or(0, |header| header.started_unix_ms.saturating_mul(1_000_000));
        for (source, log) in
            node_logs::tails(directory).into_iter().filter(|(name, _)| !name.ends_with("/messages.log"))
        {
            let (source, mut time) = (SmolStr::from(trace_text(source.as_bytes(), MAX_LINE_BYTES)), None);
            for line in log.lines().filter(|line| !line.trim().is_empty()) {
                // A clock fault or a time zone can put a timestamp outside the run.
                let stamp = timestamp(line).and_then(|(nanos, _)| nanos.checked_sub(began)).map(Time);
                time = stamp.filter(|at| *at <= run.end).or(time);
                let text = trace_text(&mask.bytes(line.as_bytes()), MAX_LINE_BYTES);
                push(&mut lines.logs, Line { time, source: source.clone(), text });
            }
        }
        lines
    }

    /// Parses the lines of a trace. Those about the history are skipped.
    pub(in crate::hunt::programs) fn from_trace(trace: impl Iterator<Item = String>) -> Lines {
        let mut lines = Lines::default();
        trace.for_each(|line| _ = lines.add(&line));
        lines
    }

    fn add(&mut self, line: &str) -> Option<()> {
        let (seconds, rest) = line.trim_start().split_once("s  ")?;
        let (time, (source, rest)) = (Time((seconds.parse::<f64>().ok()? * 1e9) as u64), rest.split_once(' ')?);
        if let Some(text) = rest.strip_prefix("| ") {
            push(&mut self.logs, Line { time: Some(time), source: source.into(), text: text.into() });
            return Some(());
        }
        let (destination, rest) = rest.strip_prefix("-> ")?.split_once(' ')?;
        let (from, to, rest) = (source.split_once(':')?.0, destination.split_once(':')?.0, rest.split_once(' ')?.1);
        let payload = rest.strip_prefix("dropped ").unwrap_or(rest);
        if from != to && !["[SYN]", "[FIN]", "[RST]"].contains(&payload) {
            let (from, to, is_dropped) = (from.into(), to.into(), payload.len() < rest.len());
            push(&mut self.messages, Message { time, from, to, is_dropped, payload: payload.into() });
        }
        Some(())
    }
}

fn push<T>(items: &mut Vec<T>, item: T) {
    if items.len() == MAX_LINES {
        items.drain(..MAX_LINES / 4);
    }
    items.push(item);
}

/// The first timestamp like `2026-01-02T03:04:05.678` near the start of a line, in Unix nanoseconds, and its position.
fn timestamp(line: &str) -> Option<(u64, std::ops::Range<usize>)> {
    const SECONDS: usize = "2026-01-02T03:04:05".len();
    line.match_indices("20").take_while(|(at, _)| *at < 80).find_map(|(at, _)| {
        let fraction = line.get(at + SECONDS..)?.strip_prefix(['.', ',']).unwrap_or_default();
        let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
        let range = at..at + SECONDS + digits + usize::from(digits > 0);
        let stamp = line[range.clone()].replace(',', ".").replace('/', "-");
        let time = humantime::parse_rfc3339_weak(Some(&stamp).filter(|stamp| stamp.is_ascii())?).ok()?;
        Some((u64::try_from(time.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()?, range))
    })
}
