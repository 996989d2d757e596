//! Reads the packets of a pcapng file (draft-ietf-opsawg-pcapng), as far as it parses.

use std::io::{self, Read};

const SECTION_HEADER: u32 = 0x0a0d_0d0a;
const INTERFACE_DESCRIPTION: u32 = 1;
const ENHANCED_PACKET: u32 = 6;

const OPT_COMMENT: u32 = 1;
const IF_NAME: u32 = 2;
const IF_TSRESOL: u32 = 9;
const EPB_FLAGS: u32 = 2;

/// A larger block ends the reading. The fabric truncates frames to far less.
const MAX_BLOCK_BYTES: usize = 1 << 18;

pub(crate) struct Packet {
    pub(crate) interface: String,
    /// Nanoseconds since the Unix epoch.
    pub(crate) at: u64,
    pub(crate) is_inbound: bool,
    pub(crate) comment: String,
    pub(crate) data: Vec<u8>,
}

pub(crate) struct Packets<R> {
    input: R,
    is_big_endian: bool,
    /// The name of each interface of the section, and the ticks of its timestamps per second.
    interfaces: Vec<(String, u128)>,
}

impl<R: Read> Packets<R> {
    pub(crate) fn new(input: R) -> io::Result<Packets<R>> {
        let mut packets = Packets { input, is_big_endian: false, interfaces: Vec::new() };
        match packets.block() {
            Some((SECTION_HEADER, _)) => Ok(packets),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the file is not in pcapng format")),
        }
    }

    /// The type and the body of the next block.
    fn block(&mut self) -> Option<(u32, Vec<u8>)> {
        // The type, the length and the first word, which in a section header is the byte-order mark.
        let mut block = vec![0; 12];
        self.input.read_exact(&mut block).ok()?;
        if self.number(&block[..4]) == SECTION_HEADER {
            (self.is_big_endian, self.interfaces) = (block[8] == 0x1a, Vec::new());
        }
        let length = self.number(&block[4..8]) as usize;
        block.resize(Some(length).filter(|length| (12..=MAX_BLOCK_BYTES).contains(length))?, 0);
        self.input.read_exact(&mut block[12..]).ok()?;
        Some((self.number(&block[..4]), block[8..length - 4].to_vec()))
    }

    fn number(&self, bytes: &[u8]) -> u32 {
        let append = |number: u32, byte: &u8| number << 8 | u32::from(*byte);
        if self.is_big_endian { bytes.iter().fold(0, append) } else { bytes.iter().rfold(0, append) }
    }

    fn option<'a>(&self, mut options: &'a [u8], code: u32) -> Option<&'a [u8]> {
        loop {
            let (head, rest) = options.split_at_checked(4)?;
            let length = self.number(&head[2..]) as usize;
            if self.number(&head[..2]) == code {
                return rest.get(..length);
            }
            options = rest.get(length.next_multiple_of(4)..)?;
        }
    }

    fn text(&self, options: &[u8], code: u32) -> String {
        String::from_utf8_lossy(self.option(options, code).unwrap_or_default()).into_owned()
    }

    fn interface(&self, options: &[u8]) -> Option<(String, u128)> {
        // A power of ten, or of two if the highest bit is set. The default is microseconds.
        let resolution = self.option(options, IF_TSRESOL).map_or(6, |value| self.number(value));
        let base: u128 = if resolution & 0x80 == 0 { 10 } else { 2 };
        Some((self.text(options, IF_NAME), base.checked_pow(resolution & 0x7f)?))
    }

    fn packet(&self, body: &[u8]) -> Option<Packet> {
        let (fields, rest) = body.split_at_checked(20)?;
        let [interface, high, low, length] = [0, 4, 8, 12].map(|at| self.number(&fields[at..at + 4]));
        let (name, ticks_per_second) = self.interfaces.get(interface as usize)?;
        let options = rest.get((length as usize).next_multiple_of(4)..)?;
        Some(Packet {
            interface: name.clone(),
            at: u64::try_from((u128::from(high) << 32 | u128::from(low)) * 1_000_000_000 / ticks_per_second).ok()?,
            is_inbound: self.option(options, EPB_FLAGS).is_some_and(|flags| self.number(flags) & 3 == 1),
            comment: self.text(options, OPT_COMMENT),
            data: rest[..length as usize].to_vec(),
        })
    }
}

impl<R: Read> Iterator for Packets<R> {
    type Item = Packet;

    fn next(&mut self) -> Option<Packet> {
        loop {
            match self.block()? {
                (INTERFACE_DESCRIPTION, body) => self.interfaces.push(self.interface(body.get(8..)?)?),
                (ENHANCED_PACKET, body) => return self.packet(&body),
                _ => {}
            }
        }
    }
}
