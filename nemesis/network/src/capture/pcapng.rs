//! The layout of a capture file (pcapng, draft-ietf-opsawg-pcapng).
//!
//! Each port has an interface that is named after its host. A last interface, `faults`, has one packet for each rule
//! change. That packet describes the change in its comment and, as a syslog line, in its payload, which readers show
//! as the packet's summary.

use std::io::{self, Write};
use std::time::Duration;

use pcap_file::pcapng::blocks::enhanced_packet::{EnhancedPacketBlock, EnhancedPacketOption};
use pcap_file::pcapng::blocks::interface_description::{
    InterfaceDescriptionBlock, InterfaceDescriptionOption, InterfaceTsResolution,
};
use pcap_file::pcapng::blocks::opt_common::CommonOption;
use pcap_file::pcapng::blocks::section_header::{SectionHeaderBlock, SectionHeaderOption};
use pcap_file::pcapng::{PcapNgWriteError, PcapNgWriter};
use pcap_file::{DataLink, Endianness};

use super::Direction;

/// The header of a `LINKTYPE_WIRESHARK_UPPER_PDU` packet: tag 12 (dissector name) with 8 bytes, then the end tag.
const SYSLOG_DISSECTOR: &[u8] = b"\x00\x0c\x00\x08syslog\0\0\0\0\0\0";
/// Facility "user", severity "notice".
const SYSLOG_PRIORITY: &[u8] = b"<13>";

/// The packet flags for a frame to the switch, and from it.
const INBOUND: u32 = 1;
const OUTBOUND: u32 = 2;

/// A capture that is being written. Timestamps are nanoseconds since the Unix epoch.
pub(super) struct CaptureFile<W: Write> {
    writer: PcapNgWriter<W>,
    faults_interface: u32,
    /// The total size of the packet blocks, in bytes.
    pub(super) written: u64,
}

impl<W: Write> CaptureFile<W> {
    /// Writes the section header and the interfaces.
    pub(super) fn new(output: W, ports: &[String], snaplen: u32) -> io::Result<Self> {
        let options = vec![SectionHeaderOption::UserApplication("duress".into())];
        let section = SectionHeaderBlock { endianness: Endianness::Little, options, ..Default::default() };
        let mut writer = PcapNgWriter::with_section_header(output, section).map_err(io_error)?;
        let hosts = ports.iter().map(|name| (name.as_str(), DataLink::ETHERNET));
        for (name, linktype) in hosts.chain([("faults", DataLink::WIRESHARK_UPPER_PDU)]) {
            let options = vec![
                InterfaceDescriptionOption::IfName(name.into()),
                InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
            ];
            writer.write_pcapng_block(InterfaceDescriptionBlock { linktype, snaplen, options }).map_err(io_error)?;
        }
        Ok(CaptureFile { writer, faults_interface: ports.len() as u32, written: 0 })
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
        let mut options =
            vec![EnhancedPacketOption::Flags(if direction == Direction::Sent { INBOUND } else { OUTBOUND })];
        if !comment.is_empty() {
            options.push(EnhancedPacketOption::Common(CommonOption::Comment(comment.into())));
        }
        self.write(EnhancedPacketBlock {
            interface_id: port,
            timestamp: Duration::from_nanos(at),
            original_len: length as u32,
            data: bytes.into(),
            options,
        })
    }

    /// Writes a message on the `faults` interface.
    pub(super) fn note(&mut self, at: u64, text: &str) -> io::Result<()> {
        let data = [SYSLOG_DISSECTOR, SYSLOG_PRIORITY, text.as_bytes()].concat();
        self.write(EnhancedPacketBlock {
            interface_id: self.faults_interface,
            timestamp: Duration::from_nanos(at),
            original_len: data.len() as u32,
            data: data.into(),
            options: vec![EnhancedPacketOption::Common(CommonOption::Comment(text.into()))],
        })
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.writer.get_mut().flush()
    }

    fn write(&mut self, packet: EnhancedPacketBlock<'_>) -> io::Result<()> {
        self.written += self.writer.write_pcapng_block(packet).map_err(io_error)? as u64;
        Ok(())
    }
}

fn io_error(error: PcapNgWriteError) -> io::Error {
    match error {
        PcapNgWriteError::Io(error) => error,
        error => io::Error::other(error),
    }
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
