//! The part of a stream that comes from the history.

use std::collections::BTreeMap;

use duress_core::history::packed::PackedRun;
use duress_core::history::{Event, EventKind, Host, NodeReport, Process, Time};
use duress_hunt::counterexample::describe_event;
use duress_secrets::Mask;
use duress_stream::{Detail, StreamEvent, escape};

/// Longer descriptions are cut. The result of a read can hold every element of a set.
const MAX_TEXT_BYTES: usize = 400;

/// The faults of a history and its last `limit` other events, and the time from which none is missing.
pub(super) fn events(run: &PackedRun, mask: &Mask, limit: usize) -> (Vec<StreamEvent>, Time) {
    let skipped = run.events().count().saturating_sub(limit);
    let mut converter = Converter::default();
    let mut events = Vec::new();
    let mut complete_from = Time(0);
    for (position, event) in run.events().enumerate() {
        if position < skipped && !matches!(event.kind, EventKind::Fault(_)) {
            complete_from = Time(event.time.0.saturating_add(1));
        } else if let Some(text) = describe_event(&event) {
            events.push(converter.convert(&event, escape(mask.text(&text).0.as_bytes(), MAX_TEXT_BYTES)));
        }
    }
    (events, complete_from)
}

#[derive(Default)]
struct Converter {
    /// The host of each process's last invocation.
    hosts: BTreeMap<Process, Host>,
    /// The term of each node that leads.
    leaders: BTreeMap<Host, Option<u64>>,
}

impl Converter {
    fn convert(&mut self, event: &Event, text: String) -> StreamEvent {
        let (host, detail) = match &event.kind {
            EventKind::Invoke(invocation) => {
                let host = invocation.client.as_ref().map(|client| client.host.clone()).unwrap_or_default();
                self.hosts.insert(invocation.process, host.clone());
                (host, Detail::Invocation { process: invocation.process, text })
            }
            EventKind::Complete(completion) => {
                let host = self.hosts.remove(&completion.process).unwrap_or_default();
                (host, Detail::Completion { process: completion.process, text })
            }
            EventKind::Fault(fault) => {
                let host = if let [only] = &fault.hosts[..] { only.clone() } else { Host::default() };
                (host, Detail::Fault { number: fault.fault, stage: fault.stage, text })
            }
            EventKind::Observation(report) if self.changes_leadership(report) => {
                (report.node.clone(), Detail::Leadership(text))
            }
            EventKind::Observation(report) => (report.node.clone(), Detail::Note(text)),
            EventKind::Fact(fact) => (fact.node.clone(), Detail::Note(text)),
            _ => (Host::default(), Detail::Note(text)),
        };
        StreamEvent { time: Some(event.time), host, detail }
    }

    fn changes_leadership(&mut self, report: &NodeReport) -> bool {
        if report.leads {
            self.leaders.insert(report.node.clone(), report.term) != Some(report.term)
        } else {
            self.leaders.remove(&report.node).is_some()
        }
    }
}
