//! Collects the log lines, disk operations and messages of a run with their times.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use duress_deploy_api::traps::DiskCall;
use duress_kernel::FileName;
use duress_logs::{Line, TraceTracker};
use duress_program_sim_api::{TimelineEntry, TimelineEvent};
use duress_subsystems::network::{Packet, PacketKind};
use duress_supervisor::Nanos;

/// Later events are left out.
const MAX_ENTRIES: usize = 50_000;
const MAX_LINE_BYTES: usize = 300;

/// The entries stay in memory until the run ends, so that programs cannot notice them.
#[derive(Default)]
pub(super) struct Timeline {
    entries: Vec<TimelineEntry>,
    /// By the source of a log.
    traces: BTreeMap<String, TraceTracker>,
}

impl Timeline {
    fn push(&mut self, at_ns: Nanos, host: &str, event: TimelineEvent, site: Option<u8>) {
        if self.entries.len() < MAX_ENTRIES {
            self.entries.push(TimelineEntry { at_ns, host: host.into(), event, site });
        }
    }

    /// `source` is a node's name, followed by that of a sidecar if it is one.
    pub(super) fn log_line(&mut self, time: Nanos, source: &str, line: &Line) {
        // A stack trace is one entry.
        if self.traces.entry(source.into()).or_default().continues(line) {
            return;
        }
        let text = line.headline().trim_ascii_end();
        let text = &text[..text.floor_char_boundary(MAX_LINE_BYTES)];
        self.push(time, source.split('/').next().unwrap_or(source), TimelineEvent::Log(text.into()), None);
    }

    pub(super) fn disk_call(&mut self, time: Nanos, host: &str, (call, site): (DiskCall, u8), file: &FileName) {
        let event = match call {
            DiskCall::Write => TimelineEvent::Write,
            DiskCall::Sync => TimelineEvent::Sync,
            DiskCall::Rename => TimelineEvent::Rename,
        };
        let event = event(String::from_utf8_lossy(file.as_bytes()).into());
        // A file is often written in many small pieces.
        let repeats = |last: &TimelineEntry| last.host == host && last.event == event && last.site == Some(site);
        if call != DiskCall::Write || !self.entries.last().is_some_and(repeats) {
            self.push(time, host, event, Some(site));
        }
    }

    pub(super) fn packet(&mut self, Packet { time, from, to, kind, dropped, payload, .. }: &Packet) {
        if *kind == PacketKind::Data && !dropped && from.0 != to.0 {
            let ports = (from.1, to.1);
            let bytes = payload.len();
            self.push(*time, &from.0, TimelineEvent::Message { to: to.0.to_string(), ports, bytes }, None);
        }
    }

    /// Writes the entries with times that count from `origin`.
    pub(super) fn write(mut self, origin: Nanos, path: &Path) -> io::Result<()> {
        self.entries.sort_by_key(|entry| entry.at_ns);
        self.entries.iter_mut().for_each(|entry| entry.at_ns = entry.at_ns.saturating_sub(origin));
        let mut file = BufWriter::new(File::create(path)?);
        serde_json::to_writer(&mut file, &self.entries)?;
        file.flush()
    }
}
