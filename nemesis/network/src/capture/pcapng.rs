//! The layout of a capture file (pcapng, draft-ietf-opsawg-pcapng).
//!
//! Each port has an interface that is named after its host. A last interface, `faults`, has one packet for each rule
//! change. That packet describes the change in its comment and, as a syslog line, in its payload, which readers show
//! as the packet's summary.

use std::io::{self, Write};

use super::Direction;

/// The header of a `LINKTYPE_WIRESHARK_UPPER_PDU` packet: tag 12 (dissector name) with 8 bytes, then the end tag.
const SYSLOG_DISSECTOR: &[u8] = b"\x00\x0c\x00\x08syslog\0\0\0\0\0\0";
/// Facility "user", severity "notice".
const SYSLOG_PRIORITY: &[u8] = b"<13>";

const SECTION_HEADER: u32 = 0x0a0d_0d0a;
const INTERFACE_DESCRIPTION: u32 = 1;
const ENHANCED_PACKET: u32 = 6;
/// The byte-order mark, version 1.0 and an unknown section length.
const SECTION_FIELDS: [u32; 4] = [0x1a2b_3c4d, 1, u32::MAX, u32::MAX];

const LINKTYPE_ETHERNET: u32 = 1;
const LINKTYPE_WIRESHARK_UPPER_PDU: u32 = 252;

const OPT_COMMENT: u16 = 1;
const SHB_USERAPPL: u16 = 4;
const IF_NAME: u16 = 2;
const IF_TSRESOL: u16 = 9;
const EPB_FLAGS: u16 = 2;

/// The packet flags for a frame to the switch, and from it.
const INBOUND: u32 = 1;
const OUTBOUND: u32 = 2;

/// The code and the value of each option of a block.
type Options<'a> = &'a [(u16, &'a [u8])];

/// A capture that is being written. Timestamps are nanoseconds since the Unix epoch.
pub(super) struct CaptureFile<W: Write> {
    output: W,
    faults_interface: u32,
    /// The total size of the packet blocks, in bytes.
    pub(super) written: u64,
}

impl<W: Write> CaptureFile<W> {
    /// Writes the section header and the interfaces.
    pub(super) fn new(mut output: W, ports: &[String], snaplen: u32) -> io::Result<Self> {
        output.write_all(&block(SECTION_HEADER, &SECTION_FIELDS, &[], &[(SHB_USERAPPL, b"duress")]))?;
        let hosts = ports.iter().map(|name| (name.as_str(), LINKTYPE_ETHERNET));
        for (name, link_type) in hosts.chain([("faults", LINKTYPE_WIRESHARK_UPPER_PDU)]) {
            let options: Options<'_> = &[(IF_NAME, name.as_bytes()), (IF_TSRESOL, &[9])];
            output.write_all(&block(INTERFACE_DESCRIPTION, &[link_type, snaplen], &[], options))?;
        }
        Ok(CaptureFile { output, faults_interface: ports.len() as u32, written: 0 })
    }

    /// Writes a frame of `length` bytes, truncated to `bytes`.
    pub(super) fn frame(
        &mut self,
        port: u32,
        at: u64,
        direction: Direction,
        length: usize,
        bytes: &[u8],
        comment: &str,
    ) -> io::Result<()> {
        let flags = if direction == Direction::Sent { INBOUND } else { OUTBOUND };
        let options: Options<'_> = &[(EPB_FLAGS, &flags.to_le_bytes()), (OPT_COMMENT, comment.as_bytes())];
        self.packet(port, at, length, bytes, if comment.is_empty() { &options[..1] } else { options })
    }

    /// Writes a message on the `faults` interface.
    pub(super) fn note(&mut self, at: u64, text: &str) -> io::Result<()> {
        let data = [SYSLOG_DISSECTOR, SYSLOG_PRIORITY, text.as_bytes()].concat();
        self.packet(self.faults_interface, at, data.len(), &data, &[(OPT_COMMENT, text.as_bytes())])
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }

    fn packet(&mut self, interface: u32, at: u64, length: usize, data: &[u8], options: Options<'_>) -> io::Result<()> {
        let fields = [interface, (at >> 32) as u32, at as u32, data.len() as u32, length as u32];
        let block = block(ENHANCED_PACKET, &fields, data, options);
        self.written += block.len() as u64;
        self.output.write_all(&block)
    }
}

/// Encodes a block in little-endian order. Its length precedes and follows the body.
fn block(kind: u32, fields: &[u32], data: &[u8], options: Options<'_>) -> Vec<u8> {
    let mut block = Vec::with_capacity(data.len() + 128);
    let mut append = |bytes: &[u8]| {
        block.extend_from_slice(bytes);
        block.resize(block.len().next_multiple_of(4), 0);
    };
    [kind, 0].iter().chain(fields).for_each(|field| append(&field.to_le_bytes()));
    append(data);
    for (code, value) in options {
        let value = &value[..value.len().min(u16::MAX.into())];
        append(&(u32::from(*code) | (value.len() as u32) << 16).to_le_bytes());
        append(value);
    }
    // The end of the options.
    append(&[0; 4]);
    let length = (block.len() as u32 + 4).to_le_bytes();
    block[4..8].copy_from_slice(&length);
    block.extend(length);
    block
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_encoding_is_stable_for_every_padding() {
        let mut bytes = Vec::new();
        let mut file = CaptureFile::new(&mut bytes, &["n1".to_owned(), "a-client".to_owned()], 100).unwrap();
        for length in 0..9 {
            let direction = [Direction::Sent, Direction::Received][length % 2];
            file.frame(1, 1_700_000_000_123_456_789, direction, 50, &vec![7; length], &"c".repeat(length)).unwrap();
            file.note(6, &"n".repeat(length)).unwrap();
        }
        assert_eq!(bytes, include_bytes!("../../tests/data/paddings.pcapng"));
    }
}
