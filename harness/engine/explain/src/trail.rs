//! Follows the value of an update through messages and files.

use std::collections::BTreeMap;

use duress_checker_api::RunView;
use duress_core::history::{Host, Operation, Time, kills};
use duress_stream::{Detail, FileCall, FileChange, Message, Payload, Recording};

use crate::faults::undone_by;
use crate::selection::Selection;
use crate::values::Marks;

/// The time after an acknowledgement within which a message with only the value still counts as its replication.
const REPLICATION_DELAY_NS: u64 = 5_000_000;
/// The precision of the times of a real process's log lines.
const LOG_TIME_ERROR_NS: u64 = 10_000_000;

/// An acknowledged update.
pub(crate) struct Trail<'a> {
    update: &'a Operation,
    acknowledged: Time,
    marks: Marks,
}

impl<'a> Trail<'a> {
    /// `None` if the update has not completed.
    pub(crate) fn new(update: &'a Operation) -> Option<Trail<'a>> {
        Some(Trail { update, acknowledged: update.completed_at()?, marks: Marks::new(update) })
    }

    fn client(&self) -> Option<&Host> {
        Some(&self.update.client.as_ref()?.host)
    }

    fn server(&self) -> Option<&Host> {
        self.update.node.as_ref().or(Some(&self.update.client.as_ref()?.node))
    }

    /// The client's port, if a message is from or to the client's host.
    fn client_port(&self, from: &Host, message: &Message) -> Option<u16> {
        if self.client() == Some(from) {
            Some(message.ports.0)
        } else if self.client() == Some(&message.to) {
            Some(message.ports.1)
        } else {
            None
        }
    }

    /// The client's port of the update. Several processes share a host, so this takes the connection whose messages
    /// best span the time from the invocation to the completion.
    fn own_port(&self, selection: &Selection<'_>) -> Option<u16> {
        let mut first_sent = BTreeMap::new();
        let mut spans = BTreeMap::new();
        for (_, event) in selection.between(self.update.invoked_at(), self.acknowledged) {
            let (Detail::Message(message), Some(arrived)) = (&event.detail, event.time) else { continue };
            let Some(port) = self.client_port(&event.host, message) else { continue };
            let sent = arrived.0.saturating_sub(message.transit_ns);
            if self.client() == Some(&event.host) {
                if sent >= self.update.invoked_at().0 {
                    first_sent.entry(port).or_insert(sent);
                }
            } else if let Some(first) = first_sent.get(&port) {
                spans.insert(port, arrived.0.saturating_sub(*first));
            }
        }
        let (port, _) = spans.into_iter().max_by_key(|(_, span)| *span)?;
        Some(port)
    }

    /// Adds the first message with the value on the update's connection.
    pub(crate) fn add_request(&self, selection: &mut Selection<'_>) {
        let Some(port) = self.own_port(selection).filter(|_| self.marks.has_value()) else { return };
        for (position, event) in selection.between(self.update.invoked_at(), self.acknowledged) {
            if let Detail::Message(message @ Message { payload: Payload::Data(data), is_dropped: false, .. }) =
                &event.detail
                && self.client_port(&event.host, message) == Some(port)
                && self.marks.value_is_in(data)
            {
                return selection.add(position);
            }
        }
        selection.add_closing_note("The value cannot be followed through the messages, as under TLS or an encoding.");
    }

    /// Adds the first line with the value that the answering node has logged during the update.
    pub(crate) fn add_log_line(&self, selection: &mut Selection<'_>) {
        let error = if selection.stream.recording == Recording::Logs { LOG_TIME_ERROR_NS } else { 0 };
        let from = Time(self.update.invoked_at().0.saturating_sub(error));
        for (position, event) in selection.between(from, Time(self.acknowledged.0.saturating_add(error))) {
            if let Detail::Log { text, .. } = &event.detail
                && Some(&event.host) == self.server()
                && self.marks.value_is_named_in(text)
            {
                return selection.add(position);
            }
        }
    }

    /// Adds the first delivered and the first dropped message with the value between two nodes.
    pub(crate) fn add_replication(&self, selection: &mut Selection<'_>) {
        let mut delivered = None;
        let mut dropped = None;
        for (position, event) in selection.between(self.update.invoked_at(), selection.end) {
            let Detail::Message(Message { to, payload: Payload::Data(data), is_dropped, .. }) = &event.detail else {
                continue;
            };
            if Some(&event.host) != self.server() || *to == event.host || self.client() == Some(to) {
                continue;
            }
            let is_during = event.time <= Some(Time(self.acknowledged.0.saturating_add(REPLICATION_DELAY_NS)));
            if self.marks.score(data) > 1 || (is_during && self.marks.value_is_in(data)) {
                let first = if *is_dropped { &mut dropped } else { &mut delivered };
                first.get_or_insert(position);
            }
        }
        for position in dropped.into_iter().chain(delivered) {
            selection.add(position);
        }
    }

    /// The latest time at which the reply can have left. The client's host may have had other replies meanwhile.
    fn replied(&self, selection: &Selection<'_>) -> Time {
        let mut latest = None;
        for (_, event) in selection.between(self.update.invoked_at(), self.acknowledged) {
            if let Detail::Message(Message { to, payload: Payload::Data(_), transit_ns, .. }) = &event.detail
                && self.client() == Some(to)
            {
                latest = latest.max(event.time.map(|arrived| Time(arrived.0.saturating_sub(*transit_ns))));
            }
        }
        latest.unwrap_or(self.acknowledged)
    }

    /// Adds the write of the value on the answering node, and what became of its file.
    pub(crate) fn add_writes(&self, selection: &mut Selection<'_>, run: &RunView<'_>) {
        let Some(server) = self.server().filter(|_| selection.stream.recording == Recording::Everything) else {
            return;
        };
        let mut with_value = None;
        let mut last = None;
        for (position, call) in calls(selection, server, self.update.invoked_at(), self.replied(selection)) {
            let FileChange::Write { data, .. } = &call.change else { continue };
            last = Some((position, call));
            if self.marks.value_is_in(data) {
                with_value.get_or_insert((position, call));
            }
        }
        match with_value.or(last) {
            Some((position, write)) => {
                selection.add(position);
                self.follow_file(selection, run, position, &write.path);
            }
            None => self.note_missing_write(selection, server),
        }
    }

    /// Adds the first write of the value on the answering node that has not been chosen yet.
    pub(crate) fn add_other_write(&self, selection: &mut Selection<'_>) {
        let Some(server) = self.server() else { return };
        for (position, call) in calls(selection, server, self.update.invoked_at(), self.replied(selection)) {
            if let FileChange::Write { data, .. } = &call.change
                && self.marks.value_is_in(data)
                && !selection.contains(position)
            {
                return selection.add(position);
            }
        }
    }

    /// Adds the first sync of a written file, its renames before the acknowledgement, and the first call that discards it.
    fn follow_file(&self, selection: &mut Selection<'_>, run: &RunView<'_>, written: usize, path: &str) {
        let write = &selection.stream.events()[written];
        let mut path = path;
        let mut steps = Vec::new();
        let mut is_synced = false;
        let acknowledgement = selection.stream.between(Time(0), self.acknowledged).end;
        let mut killed = selection.end;
        let mut end = selection.end;
        for fault in run.faults.iter().filter(|fault| kills(&fault.kind) && fault.hosts.contains(&write.host)) {
            let Some(start) = fault.start.filter(|start| Some(*start) >= write.time && *start < end) else { continue };
            killed = killed.min(start);
            // The power loss has changed the file, so later calls may not concern the value.
            if undone_by(run, fault).iter().any(|change| change.host == write.host && change.path == path) {
                end = start;
            }
        }
        // A sync after a restart may find the value gone, so it would mislead.
        let restart = selection.stream.between(Time(0), killed).end;

        for (position, call) in calls(selection, &write.host, self.update.invoked_at(), end) {
            if position <= written {
                continue;
            }
            if call.discards(path) {
                // The other steps matter less than the one that drops the value.
                steps.insert(0, position);
                break;
            }
            match &call.change {
                FileChange::Sync if call.path == path && !is_synced && position < restart => {
                    is_synced = true;
                    steps.push(position);
                }
                FileChange::Rename(target) if call.path == path => {
                    path = target;
                    steps.extend((position < acknowledgement).then_some(position));
                }
                _ => {}
            }
        }
        for position in steps {
            selection.add(position);
        }
    }

    fn note_missing_write(&self, selection: &mut Selection<'_>, server: &Host) {
        let Some(position) = selection.position_of(self.update) else { return };
        let all_calls = calls(selection, server, Time(0), Time(u64::MAX));
        let ever_writes = all_calls.iter().any(|(_, call)| matches!(call.change, FileChange::Write { .. }));
        let limit = if ever_writes { "" } else { " Mapped and asynchronous writes are not recorded." };
        let note = format!("{server} has completed no write to a file between the request and its reply.{limit}");
        selection.add_note(position, &note);
    }
}

/// The successful calls on files of a host, with their positions.
fn calls<'a>(selection: &Selection<'a>, host: &Host, from: Time, to: Time) -> Vec<(usize, &'a FileCall)> {
    let mut found = Vec::new();
    for (position, event) in selection.between(from, to) {
        if let Detail::Disk { call, error: None, .. } = &event.detail
            && event.host == *host
        {
            found.push((position, call));
        }
    }
    found
}
