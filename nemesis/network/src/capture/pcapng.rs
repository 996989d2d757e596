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
    output: PcapNgWriter<W>,
    faults_interface: u32,
    /// The total size of the packet blocks, in bytes.
    pub(super) written: u64,
}

impl<W: Write> CaptureFile<W> {
    /// Writes the section header and the interfaces.
    pub(super) fn new(output: W, ports: &[String], snaplen: u32) -> io::Result<Self> {
        let options = vec![SectionHeaderOption::UserApplication("duress".into())];
        let section = SectionHeaderBlock { endianness: Endianness::Little, options, ..Default::default() };
        let mut output = PcapNgWriter::with_section_header(output, section).map_err(to_io)?;
        let hosts = ports.iter().map(|name| (name.as_str(), DataLink::ETHERNET));
        for (name, linktype) in hosts.chain([("faults", DataLink::WIRESHARK_UPPER_PDU)]) {
            let options = vec![
                InterfaceDescriptionOption::IfName(name.into()),
                InterfaceDescriptionOption::IfTsResol(InterfaceTsResolution::NANO),
            ];
            output.write_pcapng_block(InterfaceDescriptionBlock { linktype, snaplen, options }).map_err(to_io)?;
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
        let mut options = vec![EnhancedPacketOption::Flags(flags)];
        if !comment.is_empty() {
            options.push(comment_option(comment));
        }
        self.packet(port, at, length, bytes, options)
    }

    /// Writes a message on the `faults` interface.
    pub(super) fn note(&mut self, at: u64, text: &str) -> io::Result<()> {
        let data = [SYSLOG_DISSECTOR, SYSLOG_PRIORITY, text.as_bytes()].concat();
        self.packet(self.faults_interface, at, data.len(), &data, vec![comment_option(text)])
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.output.get_mut().flush()
    }

    fn packet(
        &mut self,
        interface_id: u32,
        at: u64,
        length: usize,
        data: &[u8],
        options: Vec<EnhancedPacketOption<'_>>,
    ) -> io::Result<()> {
        let timestamp = Duration::from_nanos(at);
        let packet =
            EnhancedPacketBlock { interface_id, timestamp, original_len: length as u32, data: data.into(), options };
        self.written += self.output.write_pcapng_block(packet).map_err(to_io)? as u64;
        Ok(())
    }
}

fn comment_option(text: &str) -> EnhancedPacketOption<'_> {
    EnhancedPacketOption::Common(CommonOption::Comment(text.into()))
}

/// Keeps the cause, such as a full disk, which the library's message omits.
fn to_io(error: PcapNgWriteError) -> io::Error {
    match error {
        PcapNgWriteError::Io(error) => error,
        other => io::Error::other(other),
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
