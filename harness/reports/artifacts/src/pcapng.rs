//! Reads the frames that hosts sent from a packet capture.

use std::io::{self, Read};

use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{InterfaceDescriptionBlock, InterfaceDescriptionOption};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::{Block, PcapNgReader};

/// The bits of a packet's flags that hold its direction, and their value for a frame to the fabric.
const DIRECTION: u32 = 0b11;
const INBOUND: u32 = 1;

pub(crate) struct SentFrame {
    pub(crate) host: String,
    /// Nanoseconds since the Unix epoch.
    pub(crate) at: u64,
    pub(crate) is_dropped: bool,
    pub(crate) data: Vec<u8>,
}

/// The frames that hosts sent, as far as the file parses. The fabric has forged the outbound ones.
pub(crate) fn sent_frames(capture: impl Read) -> io::Result<impl Iterator<Item = SentFrame>> {
    let mut reader = PcapNgReader::new(capture)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the file is not in pcapng format"))?;
    Ok(std::iter::from_fn(move || {
        loop {
            if let (Block::EnhancedPacket(packet), state) = reader.next_block()?.ok()?
                && let Some(frame) = sent_frame(&packet, state.interfaces())
            {
                return Some(frame);
            }
        }
    }))
}

fn sent_frame(packet: &EnhancedPacketBlock<'_>, interfaces: &[InterfaceDescriptionBlock<'_>]) -> Option<SentFrame> {
    let mut is_inbound = false;
    let mut is_dropped = false;
    for option in &packet.options {
        match option {
            EnhancedPacketOption::Flags(flags) => is_inbound = flags & DIRECTION == INBOUND,
            EnhancedPacketOption::Common(CommonOption::Comment(comment)) => {
                is_dropped |= comment.starts_with("dropped")
            }
            _ => {}
        }
    }
    if !is_inbound {
        return None;
    }
    let host = interfaces.get(packet.interface_id as usize)?.options.iter().find_map(|option| match option {
        InterfaceDescriptionOption::IfName(name) => Some(name.to_string()),
        _ => None,
    })?;
    let at = u64::try_from(packet.timestamp.as_nanos()).ok()?;
    Some(SentFrame { host, at, is_dropped, data: packet.data.to_vec() })
}
