//! Draws the packets among the events of a simulated run of programs.

use duress_core::history::Time;
use duress_report::diagram::Diagram;
use duress_stream::{Detail, EventStream, Message};

/// Adds the packets between `from` and `to`. They have no send times, so the arrows are horizontal.
pub(crate) fn draw(stream: &EventStream, from: Time, to: Time, diagram: &mut Diagram) {
    for event in &stream.events()[stream.between(from, to)] {
        let (Some(at), Detail::Message(Message { to, is_dropped, payload, .. })) = (event.time, &event.detail) else {
            continue;
        };
        if *is_dropped {
            // The label differs from that of a retransmission, which would otherwise complete this arrow.
            diagram.sent(at, &event.host, to, &format!("{} (dropped)", payload.text()));
        } else {
            diagram.sent(at, &event.host, to, payload.text());
            diagram.received(at, &event.host, to, payload.text());
        }
    }
}
