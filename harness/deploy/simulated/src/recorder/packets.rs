//! Records packets.

use duress_stream::{Detail, Message, Payload};
use duress_subsystems::network::{Packet, PacketKind, Protocol};

use super::{MAX_DATA_BYTES, Record};

impl Record {
    pub(super) fn add_packet(&mut self, packet: &Packet) {
        let Packet { time, sent, from, to, payload, dropped, .. } = packet;
        let (protocol, parts) = match packet.protocol {
            Protocol::Tcp => ("tcp", None),
            Protocol::Udp => ("udp", json_lines(payload)),
        };
        for part in parts.unwrap_or_else(|| vec![payload]) {
            let payload = match packet.kind {
                PacketKind::Data => Payload::Data(self.text(part, MAX_DATA_BYTES)),
                PacketKind::Connect => Payload::Connect,
                PacketKind::Close => Payload::Close,
                PacketKind::Reset => Payload::Reset,
            };
            let text_bytes = payload.text().len();
            let message = Message {
                to: to.0.clone(),
                ports: (from.1, to.1),
                protocol: protocol.into(),
                is_dropped: *dropped,
                transit_ns: time.saturating_sub(*sent),
                payload,
            };
            self.push(*time, from.0.clone(), Detail::Message(message), text_bytes);
        }
    }
}

/// The Maelstrom messages in a relay's datagram, without its binary header and checksum.
fn json_lines(datagram: &[u8]) -> Option<Vec<&[u8]>> {
    let start = datagram.windows(2).position(|pair| pair == b"{\"")?;
    let end = datagram.windows(2).rposition(|pair| pair == b"}\n")?;
    let lines: Vec<_> = datagram.get(start..=end)?.split(|byte| *byte == b'\n').collect();
    let is_message =
        |line| serde_json::from_slice::<serde_json::Value>(line).is_ok_and(|json| json["dest"].is_string());
    lines.iter().copied().all(is_message).then_some(lines)
}
