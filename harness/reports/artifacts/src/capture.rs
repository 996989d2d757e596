//! Draws the messages of a real run from its packet capture. With `--pcap`, the fabric records each frame as it is
//! sent, and whether it was dropped.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;

use duress_core::history::{Host, Time};
use duress_local::PROBE_PORT;
use duress_report::diagram::Diagram;

use crate::pcapng::sent_frames;

/// Adds the frames between `from` and `to` to the diagram. `started` is the run's start, in nanoseconds since the Unix
/// epoch.
pub(crate) fn draw(file: &Path, started: u64, from: Time, to: Time, diagram: &mut Diagram) -> std::io::Result<()> {
    let mut addresses: BTreeMap<[u8; 4], Host> = BTreeMap::new();
    for packet in sent_frames(File::open(file)?)? {
        let Some(frame) = Frame::parse(&packet.data) else { continue };
        addresses.insert(frame.from, packet.host.into());
        let at = Time(packet.at.saturating_sub(started));
        if at > to {
            break;
        }
        if at < from || frame.text.is_empty() {
            continue;
        }
        if let (Some(source), Some(target)) = (addresses.get(&frame.from), addresses.get(&frame.to)) {
            diagram.sent(at, source, target, &frame.text);
            if !packet.is_dropped {
                diagram.received(at, source, target, &frame.text);
            }
        }
    }
    Ok(())
}

/// A frame as its host sent it.
struct Frame {
    from: [u8; 4],
    to: [u8; 4],
    /// A summary of the payload. Empty if the frame has no payload.
    text: String,
}

impl Frame {
    fn parse(data: &[u8]) -> Option<Frame> {
        // Ethernet, then IPv4.
        let packet = data.get(14..).filter(|_| data[12..14] == [8, 0])?;
        let header_length = usize::from(packet.first()? & 15) * 4;
        let total_length = usize::from(u16::from_be_bytes(packet.get(2..4)?.try_into().ok()?));
        let inner = packet.get(header_length..)?;
        let port = |at: usize| Some(u16::from_be_bytes(inner.get(at..at + 2)?.try_into().ok()?));
        let (kind, skipped) = match packet.get(9)? {
            6 => ("TCP", usize::from(inner.get(12)? >> 4) * 4),
            // Skip the harness's own link probes.
            17 if port(2)? != PROBE_PORT => ("UDP", 8),
            _ => return None,
        };
        let bytes = total_length.saturating_sub(header_length + skipped);
        let text = match bytes {
            0 => String::new(),
            _ => text_preview(inner.get(skipped..).unwrap_or_default())
                .unwrap_or_else(|| format!("{kind}, {bytes} bytes")),
        };
        let address = |at: usize| packet.get(at..at + 4)?.try_into().ok();
        Some(Frame { from: address(12)?, to: address(16)?, text })
    }
}

/// The start of the payload's first line, if the protocol is textual, like HTTP.
fn text_preview(payload: &[u8]) -> Option<String> {
    let line = payload.split(|byte| matches!(byte, b'\r' | b'\n')).next()?;
    let text = std::str::from_utf8(line.get(..line.len().min(40))?).ok()?;
    (text.len() > 3 && !text.contains(char::is_control)).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a pcapng block with its leading and trailing length fields.
    fn block(kind: u32, body: &[u8]) -> Vec<u8> {
        let length = (body.len() as u32 + 12).to_le_bytes();
        [&kind.to_le_bytes()[..], &length, body, &length].concat()
    }

    fn interface(name: &str) -> Vec<u8> {
        let mut body = vec![1, 0, 0, 0, 0, 0, 0, 0, 2, 0, name.len() as u8, 0];
        body.extend(name.as_bytes());
        body.resize(body.len().next_multiple_of(4), 0);
        // Timestamps are in nanoseconds (`if_tsresol` = 9), and the options end.
        body.extend([9, 0, 1, 0, 9, 0, 0, 0, 0, 0, 0, 0]);
        block(1, &body)
    }

    fn frame(port: u32, at: u64, lost: bool, from: u8, to: u8, payload: &[u8]) -> Vec<u8> {
        let mut data = vec![0; 12];
        data.extend([8, 0, 0x45, 0]);
        data.extend((40 + payload.len() as u16).to_be_bytes());
        data.extend([0, 0, 0, 0, 64, 6, 0, 0, 10, 0, 0, from, 10, 0, 0, to]);
        data.extend([0; 12]);
        data.extend([0x50, 0, 0, 0, 0, 0, 0, 0]);
        data.extend(payload);
        let numbers = [port, (at >> 32) as u32, at as u32, data.len() as u32, data.len() as u32];
        let mut body: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        body.extend(data);
        body.resize(body.len().next_multiple_of(4), 0);
        body.extend([2, 0, 4, 0, 1, 0, 0, 0]);
        if lost {
            body.extend(b"\x01\0\x08\0dropped:");
        }
        body.extend([0; 4]);
        block(6, &body)
    }

    #[test]
    fn draws_frames_and_stops_at_truncated_block() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("capture.pcapng");
        let answer = frame(1, 1_100, true, 2, 1, b"HTTP/1.1 200 OK\r\n");
        let lost = |svg: &str| svg.matches('\u{2717}').count();
        let capture = [
            // The section header: little-endian, version 1.0, unknown length.
            block(0x0a0d_0d0a, &[[0x4d, 0x3c, 0x2b, 0x1a, 1, 0, 0, 0], [0xff; 8]].concat()),
            interface("n1"),
            interface("n2"),
            // An address maps to a host only after that host has sent a frame.
            frame(1, 1_001, false, 2, 1, b""),
            frame(0, 1_002, false, 1, 2, b"GET /kv/x HTTP/1.1\r\n"),
            answer.clone(),
        ]
        .concat();
        for cut in [0, 1, 7, answer.len() - 1] {
            std::fs::write(&file, &capture[..capture.len() - cut]).unwrap();
            let mut diagram = Diagram::new(vec!["n1".into(), "n2".into()]);
            draw(&file, 1_000, Time(0), Time(1_000), &mut diagram).unwrap();
            let svg = diagram.svg(Time(0), Time(1_000), true);
            assert!(svg.contains("GET /kv/x") && svg.contains("HTTP/1.1 200 OK") == (cut == 0), "{cut}: {svg}");
            assert_eq!(lost(&svg), usize::from(cut == 0), "{svg}");
        }
    }
}
