//! Collects packets and log lines as text.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use duress_program_sim_api::trace_text;
use duress_secrets::Mask;
use duress_subsystems::network::{Packet, PacketKind, Protocol};
use duress_supervisor::Nanos;

const MAX_PAYLOAD_BYTES: usize = 400;
const MAX_LOG_LINE_BYTES: usize = 4096;
const MAX_TRACE_BYTES: usize = 256 << 20;

/// The lines stay in memory until the run ends, so that programs cannot notice them.
#[derive(Default)]
pub(super) struct Trace {
    lines: Vec<(Nanos, String)>,
    bytes: usize,
    mask: Option<Mask>,
}

impl Trace {
    pub(super) fn new(mask: Option<Mask>) -> Trace {
        Trace { mask, ..Trace::default() }
    }

    /// Masks first, because escaping and cutting would disguise a credential.
    fn text(&self, bytes: &[u8], limit: usize) -> String {
        trace_text(self.mask.as_ref().map(|mask| mask.bytes(bytes)).as_deref().unwrap_or(bytes), limit)
    }

    fn push(&mut self, time: Nanos, text: String) {
        if self.bytes > MAX_TRACE_BYTES {
            return;
        }
        self.bytes += text.len();
        self.lines.push((time, text));
        if self.bytes > MAX_TRACE_BYTES {
            let limit = MAX_TRACE_BYTES >> 20;
            self.lines.push((time, format!("The trace exceeds {limit} MiB. Later messages and logs are omitted.")));
        }
    }

    pub(super) fn log_line(&mut self, time: Nanos, source: &str, line: &[u8]) {
        self.push(time, self.text(&[source.as_bytes(), b" | ", line].concat(), MAX_LOG_LINE_BYTES));
    }

    pub(super) fn packet(&mut self, packet: &Packet) {
        let Packet { time, from, to, payload, .. } = packet;
        let (protocol, messages) = match packet.protocol {
            Protocol::Tcp => ("tcp", None),
            Protocol::Udp => ("udp", json_lines(payload)),
        };
        let dropped = if packet.dropped { " dropped" } else { "" };
        for message in messages.unwrap_or_else(|| vec![payload]) {
            let contents = match packet.kind {
                PacketKind::Data => &self.text(message, MAX_PAYLOAD_BYTES),
                PacketKind::Connect => "[SYN]",
                PacketKind::Close => "[FIN]",
                PacketKind::Reset => "[RST]",
            };
            self.push(*time, format!("{}:{} -> {}:{} {protocol}{dropped} {contents}", from.0, from.1, to.0, to.1));
        }
    }

    /// Writes the lines with times that count from `origin`.
    pub(super) fn write(mut self, origin: Nanos, path: &Path) -> io::Result<()> {
        // The network reports packets in batches.
        self.lines.sort_by_key(|(time, _)| *time);
        let mut file = BufWriter::new(File::create(path)?);
        for (time, text) in self.lines {
            writeln!(file, "{} {text}", time.saturating_sub(origin))?;
        }
        file.flush()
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
