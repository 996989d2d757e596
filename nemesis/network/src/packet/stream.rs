//! Reads a packet's ports and its position in a TCP stream, and shortens TCP segments.

use super::{
    ACK, FIN, IP, Layout, RST, ResetFrame, Resets, SYN, TCP, TCP_HEADER, UDP, double_word, forge, layout, offload,
    segments, word,
};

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

/// The headers of a TCP segment, without their options.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    bytes: ResetFrame,
    /// The number of payload bytes.
    length: u32,
}

impl Header {
    const TCP: usize = IP + 20;

    pub(crate) fn parse(frame: &[u8]) -> Option<Header> {
        let layout = layout(frame).filter(|layout| layout.protocol == TCP)?;
        let mut bytes: ResetFrame = *frame.first_chunk()?;
        bytes[Header::TCP..].copy_from_slice(&frame[layout.transport..][..TCP_HEADER]);
        Some(Header { bytes, length: (layout.end - layout.payload) as u32 })
    }

    pub(crate) fn ports(&self) -> [u16; 2] {
        [0, 2].map(|at| word(&self.bytes, Header::TCP + at))
    }

    fn has(&self, flags: u8) -> bool {
        self.bytes[Header::TCP + 13] & flags != 0
    }

    pub(crate) fn opens(&self) -> bool {
        self.has(SYN) && !self.has(ACK)
    }

    pub(crate) fn has_data(&self) -> bool {
        self.length > 0
    }

    pub(crate) fn finishes(&self) -> bool {
        self.has(FIN)
    }

    pub(crate) fn aborts(&self) -> bool {
        self.has(RST)
    }

    /// The resets for both ends, once the segment has arrived.
    pub(crate) fn resets(&self) -> Resets {
        let [sequence, acknowledged] = [4, 8].map(|at| double_word(&self.bytes, Header::TCP + at));
        let end = sequence.wrapping_add(self.length + u32::from(self.has(SYN | FIN)));
        Resets {
            to_sender: forge(&self.bytes, Header::TCP, true, acknowledged, end),
            to_receiver: Some(forge(&self.bytes, Header::TCP, false, end, acknowledged)),
        }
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
