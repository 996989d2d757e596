//! A run as a trace that <https://ui.perfetto.dev> opens: the JSON of Chrome's trace events.

use std::io::{self, Write};

use duress_checker_api::Run;
use duress_core::history::{Host, Time};
use serde_json::json;

/// Trace process IDs, which group the tracks of clients and of faults.
const CLIENTS: u32 = 1;
const FAULTS: u32 = 2;

/// Writes every operation and every fault of a run.
pub fn write(run: &Run<'_>, to: &mut dyn Write) -> io::Result<()> {
    let micros = |time: Time| time.0 as f64 / 1e3;
    to.write_all(b"{\"displayTimeUnit\":\"ms\",\"traceEvents\":[\n")?;
    let name =
        |pid: u32, name: &str| json!({ "ph": "M", "pid": pid, "name": "process_name", "args": { "name": name } });
    serde_json::to_writer(&mut *to, &name(CLIENTS, "operations"))?;
    let mut event = |event: serde_json::Value| {
        to.write_all(b",\n")?;
        serde_json::to_writer(&mut *to, &event).map_err(io::Error::from)
    };
    event(name(FAULTS, "faults"))?;
    for operation in run.operations.iter() {
        let began = operation.invoked_at();
        let ended = operation.completed_at().unwrap_or(run.end);
        event(json!({
            "ph": "X",
            "pid": CLIENTS,
            "tid": operation.process.0,
            "ts": micros(began),
            "dur": micros(Time(ended.0.saturating_sub(began.0))),
            "name": operation.op.to_string(),
            "cat": operation.outcome.to_string(),
            "args": {
                "outcome": operation.outcome,
                "result": operation.result.as_ref().map(ToString::to_string),
                "error": operation.error.as_ref().map(ToString::to_string),
                "node": operation.node,
                "term": operation.term,
            },
        }))?;
    }
    for fault in &run.faults {
        let Some(start) = fault.start else { continue };
        let end = fault.end.unwrap_or(run.end);
        let evidence: Vec<&str> = fault.evidence.iter().map(|evidence| evidence.what.as_str()).collect();
        let hosts: Vec<&Host> = fault.hosts.iter().collect();
        event(json!({
            "ph": "X",
            "pid": FAULTS,
            "tid": fault.fault,
            "ts": micros(start),
            "dur": micros(Time(end.0.saturating_sub(start.0))),
            "name": fault.what,
            "cat": fault.kind,
            "args": { "hosts": hosts, "evidence": evidence },
        }))?;
    }
    to.write_all(b"\n]}\n")
}
