//! The list of a run's events, which the page's script fills from embedded data.

use std::collections::BTreeMap;

use duress_core::history::{Host, Time};
use duress_stream::{Detail, EventStream, StreamEvent};
use maud::{Markup, html};
use serde::Serialize;

use crate::markup::script_data;

/// The limits on the events of a page, and on their text. Those around the violation are kept.
const MAX_EVENTS: usize = 100_000;
const MAX_TEXT_BYTES: usize = 12 << 20;
/// Longer lines are cut.
const MAX_LINE_BYTES: usize = 600;

/// The names of the filters, in the order of [`kind`].
const KINDS: [&str; 7] = ["operations", "faults", "logs", "messages", "disk", "processes", "other"];

fn kind(detail: &Detail) -> u8 {
    match detail {
        Detail::Invocation { .. } | Detail::Completion { .. } => 0,
        Detail::Fault { .. } => 1,
        Detail::Log { .. } | Detail::TestOutput { .. } => 2,
        Detail::Message(_) => 3,
        Detail::Disk { .. } => 4,
        Detail::Start { .. } | Detail::Exit { .. } | Detail::Thread(_) => 5,
        Detail::Leadership(_) | Detail::Note(_) => 6,
    }
}

/// The events of a page.
#[derive(Clone, Copy)]
pub struct EventList<'a> {
    pub stream: &'a EventStream,
    /// The time at which the list opens.
    pub cursor: Time,
    /// The hosts whose processes gdb can inspect in a replay.
    pub debuggable: &'a [Host],
}

/// The events in columns. Times are in µs.
#[derive(Default, Serialize)]
struct Columns<'a> {
    kinds: &'a [&'a str],
    hosts: Vec<&'a str>,
    debuggable: &'a [Host],
    cursor: u64,
    /// -1 if it is unknown.
    time: Vec<i64>,
    kind: Vec<u8>,
    /// An index into `hosts`.
    host: Vec<usize>,
    line: Vec<String>,
    /// For an operation, its process and whether the event is its completion. For a message, the receiver's index and the ports of both ends.
    link: Vec<Vec<u64>>,
}

impl<'a> Columns<'a> {
    fn new(list: &EventList<'a>, events: &'a [StreamEvent]) -> Columns<'a> {
        let debuggable = list.debuggable;
        let cursor = list.cursor.0 / 1_000;
        let mut columns = Columns { kinds: &KINDS, debuggable, cursor, ..Columns::default() };
        let mut indices = BTreeMap::new();
        let mut index_of = |host: &'a Host, hosts: &mut Vec<&'a str>| {
            *indices.entry(host).or_insert_with(|| {
                hosts.push(host);
                hosts.len() - 1
            })
        };
        for event in events {
            columns.time.push(event.time.map_or(-1, |time| (time.0 / 1_000) as i64));
            columns.kind.push(kind(&event.detail));
            columns.host.push(index_of(&event.host, &mut columns.hosts));
            columns.line.push(line(event));
            columns.link.push(match &event.detail {
                Detail::Invocation { process, .. } => vec![process.0, 0],
                Detail::Completion { process, .. } => vec![process.0, 1],
                Detail::Message(message) => {
                    vec![
                        index_of(&message.to, &mut columns.hosts) as u64,
                        message.ports.0.into(),
                        message.ports.1.into(),
                    ]
                }
                _ => Vec::new(),
            });
        }
        columns
    }
}

fn line(event: &StreamEvent) -> String {
    let mut line = event.to_string();
    if line.len() > MAX_LINE_BYTES {
        line.truncate(line.floor_char_boundary(MAX_LINE_BYTES));
        line.push('…');
    }
    line
}

/// Renders the list's container and embedded data.
pub(super) fn section(list: &EventList<'_>) -> Markup {
    let all = list.stream.events();
    let mut count = MAX_EVENTS;
    let columns = loop {
        let columns = Columns::new(list, &all[list.stream.around(list.cursor, count)]);
        let bytes: usize = columns.line.iter().map(String::len).sum();
        if bytes <= MAX_TEXT_BYTES {
            break columns;
        }
        count = columns.line.len() * 2 / 3;
    };
    // The columns hold only numbers, strings and lists, so serializing cannot fail.
    let data = serde_json::to_string(&columns).unwrap_or_default();
    html! {
        section #events {
            h2 { "Events" }
            noscript { p { "The list of events requires JavaScript." } }
            div #event-tools role="toolbar" aria-label="Events" {}
            div #event-list tabindex="0" role="listbox" aria-label="Events" { div #event-rows {} }
            div #event-detail aria-live="polite" {}
            p.remark {
                "j and k or ↓ and ↑ move the cursor, v returns to where the list opened, and f searches. "
                "Select an operation to highlight its messages, and the log lines and disk calls of its node meanwhile."
                @if columns.line.len() < all.len() {
                    " The page has " (columns.line.len()) " of " (all.len()) " events."
                }
                @if list.stream.complete_from > Time(0) { " Some events before " (list.stream.complete_from) " are omitted." }
            }
            script #event-data type="application/json" { (script_data(&data)) }
        }
    }
}
