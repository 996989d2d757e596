//! Reads a packet's ports and its position in a TCP stream, and shortens TCP segments.

use super::{FIN, IP, Layout, RST, SYN, TCP, UDP, double_word, layout, offload, segments, word};

/// The source and destination port of a TCP or UDP packet, or of its first fragment.
pub(crate) fn ports(frame: &[u8]) -> Option<[u16; 2]> {
    let ip = frame.get(IP..IP + 20)?;
    let has_ports = frame[IP - 2..IP] == [8, 0] && matches!(ip[9], TCP | UDP) && word(ip, 6) & 0x1fff == 0;
    let transport = IP + usize::from(ip[0] & 15) * 4;
    (has_ports && transport + 4 <= frame.len()).then(|| [word(frame, transport), word(frame, transport + 2)])
}

/// The position of a TCP segment in its stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) ports: [u16; 2],
    pub(crate) sequence: u32,
    /// The number of payload bytes.
    pub(crate) length: u32,
    /// Whether the segment opens or aborts a connection.
    pub(crate) is_syn_or_reset: bool,
}

impl Segment {
    pub(crate) fn parse(frame: &[u8]) -> Option<Segment> {
        let layout = layout(frame).filter(|layout| layout.protocol == TCP)?;
        Some(Segment {
            ports: ports(frame)?,
            sequence: double_word(frame, layout.transport + 4),
            length: (layout.end - layout.payload) as u32,
            is_syn_or_reset: frame[layout.transport + 13] & (SYN | RST) != 0,
        })
    }
}

/// The packets that carry only the first `length` payload bytes of a TCP segment.
pub(crate) fn shortened(frame: &[u8], length: u32) -> Vec<Box<[u8]>> {
    let Some(layout) = layout(frame) else { return Vec::new() };
    let layout = Layout { end: layout.end.min(layout.payload + length as usize), ..layout };
    let mut frame = frame[..layout.end].to_vec();
    frame[layout.transport + 13] &= !FIN;
    let size = if frame[1] == 0 { length as usize } else { offload(&frame, 4) };
    segments(&frame, &layout, size.max(1))
}
