//! The lines of the nodes' logs, for a run without the simulator's events.

use std::collections::BTreeMap;

use duress_core::history::packed::PackedRun;
use duress_core::history::{EventKind, Time};
use duress_secrets::Mask;
use duress_stream::{Detail, StreamEvent, Timestamp, escape};

use crate::node_logs::{self, LogFile};
use crate::{RunDir, files};

/// The [`Arrivals`] of a real run, as JSON.
pub(super) const ARRIVALS_FILE: &str = "log-times.json";
/// This log repeats the messages of a Maelstrom node.
const MESSAGES: &str = "messages.log";
const MAX_LINE_BYTES: usize = 4096;

/// For each log by its name, the lengths that it has reached, each with the time in Unix nanoseconds.
/// Invariant: the lengths of a log increase.
pub(super) type Arrivals = BTreeMap<String, Vec<(u64, u64)>>;

/// The last `limit` lines of each log, and the time from which none is missing.
pub(super) fn events(directory: &RunDir, run: &PackedRun, mask: &Mask, limit: usize) -> (Vec<StreamEvent>, Time) {
    let started_ms = match run.events().next().as_deref().map(|event| &event.kind) {
        Some(EventKind::Header(header)) => header.started_unix_ms,
        _ => 0,
    };
    let arrivals: Arrivals = files::read_json(&directory.path().join(ARRIVALS_FILE)).unwrap_or_default();
    let reader = Reader { began_ns: started_ms.saturating_mul(1_000_000), end: run.end(), mask, limit };
    let mut events = Vec::new();
    let mut complete_from = Time(0);
    for log in node_logs::list(directory, []).into_iter().filter(|log| log.file != MESSAGES) {
        let (lines, is_whole) = reader.lines(&log, arrivals.get(&log.name()).map_or(&[], Vec::as_slice));
        if !is_whole {
            complete_from = complete_from.max(lines.first().and_then(|line| line.time).unwrap_or_default());
        }
        events.extend(lines);
    }
    (events, complete_from)
}

struct Reader<'a> {
    /// The start of the history, in Unix nanoseconds.
    began_ns: u64,
    end: Time,
    mask: &'a Mask,
    limit: usize,
}

impl Reader<'_> {
    /// The last lines of a log, and whether they are all.
    fn lines(&self, log: &LogFile, arrivals: &[(u64, u64)]) -> (Vec<StreamEvent>, bool) {
        let Some((start, bytes)) = log.tail() else { return (Vec::new(), true) };
        let lines = duress_logs::lines(&bytes);
        // The first line of a tail is cut, and so may be a credential in it.
        let skipped = lines.len().saturating_sub(self.limit).max(usize::from(start > 0));
        let host = escape(log.node.as_bytes(), MAX_LINE_BYTES);
        let sidecar = log.file.strip_suffix(".log").map(|name| escape(name.as_bytes(), MAX_LINE_BYTES).into());
        let mut events = Vec::new();
        let mut time = None;
        for line in lines.iter().skip(skipped).filter(|line| !line.plain().trim().is_empty()) {
            // A line without a timestamp continues the one before it.
            time = self.arrival(arrivals, start + line.end).or_else(|| self.own_time(line.plain())).or(time);
            let text = escape(self.mask.text(line.plain()).0.as_bytes(), MAX_LINE_BYTES);
            let detail = Detail::Log { sidecar: Option::clone(&sidecar), text };
            events.push(StreamEvent { time, host: host.as_str().into(), detail });
        }
        (events, skipped == 0)
    }

    /// The time at which a log had this length.
    fn arrival(&self, arrivals: &[(u64, u64)], length: u64) -> Option<Time> {
        let (_, unix_ns) = arrivals.get(arrivals.partition_point(|(reached, _)| *reached < length))?;
        Some(Time(unix_ns.saturating_sub(self.began_ns)))
    }

    /// A clock fault or a time zone can put a timestamp outside the run.
    fn own_time(&self, line: &str) -> Option<Time> {
        let time = Time(Timestamp::find(line)?.unix_ns.checked_sub(self.began_ns)?);
        (time <= self.end).then_some(time)
    }
}
