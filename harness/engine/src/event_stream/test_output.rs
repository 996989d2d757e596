//! The output of the test commands that did not succeed.

use std::io::{Read, Seek, SeekFrom};

use duress_core::history::commands::{CommandRecord, CommandStatus};
use duress_core::history::packed::PackedRun;
use duress_core::history::{Event, EventKind, Time};
use duress_secrets::Mask;
use duress_stream::{Detail, StreamEvent, escape};

use crate::RunDir;

const MAX_LOGS: usize = 200;
/// How much of the end of each log enters a stream.
const TAIL_BYTES: u64 = 32 << 10;
const MAX_LINE_BYTES: usize = 1024;

/// The executions that did not succeed, each with its end and the path of its log in the run directory.
pub fn failed_test_logs(events: &[Event]) -> Vec<(Time, CommandRecord, String)> {
    let mut executions = CommandRecord::all(events);
    // Executions are numbered in the order of their starts. A command that never started has the time 0.
    executions.retain(|(_, execution)| execution.started > Time(0));
    executions.sort_by_key(|(_, execution)| execution.started);
    let mut failed = Vec::new();
    for (index, (ended, execution)) in executions.into_iter().enumerate() {
        if execution.status != CommandStatus::Succeeded {
            let log = format!("actions/{}/test-{}.log", execution.host, index + 1);
            failed.push((ended, execution, log));
        }
    }
    // A report quotes either the first failure or one after the last fault.
    if failed.len() > MAX_LOGS {
        failed.drain(MAX_LOGS / 2..failed.len() - MAX_LOGS / 2);
    }
    failed
}

pub(super) fn events(directory: &RunDir, run: &PackedRun, mask: &Mask) -> Vec<StreamEvent> {
    if !directory.path().join("actions").is_dir() {
        return Vec::new();
    }
    let facts = run.events().filter(|event| matches!(event.kind, EventKind::Fact(_)));
    let facts: Vec<Event> = facts.map(std::borrow::Cow::into_owned).collect();
    let mut events = Vec::new();
    for (ended, execution, log) in failed_test_logs(&facts) {
        let command = escape(execution.name.as_bytes(), MAX_LINE_BYTES);
        for line in last_lines(directory, &log).unwrap_or_default() {
            if !line.plain().trim().is_empty() {
                let text = escape(mask.text(line.plain()).0.as_bytes(), MAX_LINE_BYTES);
                let detail = Detail::TestOutput { command: command.as_str().into(), text };
                events.push(StreamEvent { time: Some(ended), host: execution.host.clone(), detail });
            }
        }
    }
    events
}

fn last_lines(directory: &RunDir, log: &str) -> Option<Vec<duress_logs::Line>> {
    let mut file = directory.open_file(log)?;
    let mut bytes = Vec::new();
    let start = file.metadata().ok()?.len().saturating_sub(TAIL_BYTES);
    file.seek(SeekFrom::Start(start)).ok()?;
    file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
    // The first line of a tail is cut, and so may be a credential in it.
    Some(duress_logs::lines(&bytes).into_iter().skip(usize::from(start > 0)).collect())
}
