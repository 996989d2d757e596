//! The xz container ("The .xz File Format", version 1), around the LZMA2 decoder of `lzma-rust2`.
//!
//! That crate's own container reader allocates whatever dictionary a header asks for, up to 4 GiB.

use std::io::{self, BufRead, Read};

use flate2::Crc;
use lzma_rust2::Lzma2Reader;

pub(super) const MAGIC: [u8; 6] = *b"\xfd7zXZ\0";

/// The largest dictionary, in bytes. `xz -9` uses 64 MiB.
const MAX_DICTIONARY: u64 = 256 << 20;

const LZMA2_FILTER: u64 = 0x21;
const CHECK_CRC32: u8 = 1;
const CHECK_CRC64: u8 = 4;

/// Decompresses the streams of an xz file. CRC32 and CRC64 checks are verified; SHA-256 checks are skipped.
pub(super) struct Decoder<R> {
    state: State<R>,
    /// The check type of the current stream.
    check: u8,
    /// Blocks read in the current stream.
    blocks: u64,
}

enum State<R> {
    BeforeStream(R),
    BeforeBlock(R),
    InBlock(Box<Block<R>>),
    Failed,
}

struct Block<R> {
    /// `Take` counts the compressed bytes, which determine the padding.
    data: Lzma2Reader<io::Take<R>>,
    crc32: Crc,
    crc64: u64,
}

impl<R: BufRead> Decoder<R> {
    pub(super) fn new(reader: R) -> Decoder<R> {
        Decoder { state: State::BeforeStream(reader), check: 0, blocks: 0 }
    }

    fn stream_header(&mut self, reader: &mut R) -> io::Result<()> {
        let header: [u8; 12] = bytes(reader)?;
        if header[..6] != MAGIC || header[6] != 0 || header[7] > 15 || !has_crc32(&header[6..]) {
            return Err(damaged("bad stream header"));
        }
        (self.check, self.blocks) = (header[7], 0);
        Ok(())
    }

    /// Starts the next block, or reads the index and the footer that end the stream.
    fn next_block(&mut self, mut reader: R) -> io::Result<State<R>> {
        let [words] = bytes(&mut reader)?;
        if words == 0 {
            self.stream_end(&mut reader)?;
            return Ok(State::BeforeStream(reader));
        }
        let mut header = vec![words; (usize::from(words) + 1) * 4];
        reader.read_exact(&mut header[1..])?;
        let data = Lzma2Reader::new(reader.take(u64::MAX), dictionary_size(&header)?, None);
        self.blocks += 1;
        Ok(State::InBlock(Box::new(Block { data, crc32: Crc::new(), crc64: 0 })))
    }

    fn block_end(&self, block: Block<R>) -> io::Result<R> {
        let mut reader = block.data.into_inner();
        skip_padding(&mut reader, 0)?;
        let mut stored = vec![0; if self.check == 0 { 0 } else { 4 << ((self.check - 1) / 3) }];
        reader.read_exact(&mut stored)?;
        let matches = match self.check {
            CHECK_CRC32 => stored == block.crc32.sum().to_le_bytes(),
            CHECK_CRC64 => stored == block.crc64.to_le_bytes(),
            _ => true,
        };
        if matches { Ok(reader.into_inner()) } else { Err(damaged("wrong checksum")) }
    }

    fn stream_end(&self, reader: &mut R) -> io::Result<()> {
        let mut index = reader.take(u64::MAX);
        if varint(&mut index)? != self.blocks {
            return Err(damaged("blocks are missing"));
        }
        for _ in 0..self.blocks * 2 {
            varint(&mut index)?;
        }
        skip_padding(&mut index, 1)?;
        // The index's CRC32, then the footer.
        let end: [u8; 16] = bytes(reader)?;
        if end.ends_with(b"YZ") { Ok(()) } else { Err(damaged("bad stream footer")) }
    }

    fn decode(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while !into.is_empty() {
            self.state = match std::mem::replace(&mut self.state, State::Failed) {
                State::BeforeStream(mut reader) => {
                    while reader.fill_buf()?.first() == Some(&0) {
                        reader.consume(1);
                    }
                    if reader.fill_buf()?.is_empty() {
                        self.state = State::BeforeStream(reader);
                        break;
                    }
                    self.stream_header(&mut reader)?;
                    State::BeforeBlock(reader)
                }
                State::BeforeBlock(reader) => self.next_block(reader)?,
                State::InBlock(mut block) => match block.data.read(into)? {
                    0 => State::BeforeBlock(self.block_end(*block)?),
                    length => {
                        match self.check {
                            CHECK_CRC32 => block.crc32.update(&into[..length]),
                            CHECK_CRC64 => block.crc64 = crc64(block.crc64, &into[..length]),
                            _ => {}
                        }
                        self.state = State::InBlock(block);
                        return Ok(length);
                    }
                },
                State::Failed => return Err(damaged("decoding has already failed")),
            };
        }
        Ok(0)
    }
}

impl<R: BufRead> Read for Decoder<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.decode(into).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => damaged("it is truncated"),
            _ => error,
        })
    }
}

/// The dictionary size in a block header (section 3.1), which must name LZMA2 as its only filter.
fn dictionary_size(header: &[u8]) -> io::Result<u32> {
    if !has_crc32(header) {
        return Err(damaged("bad block header"));
    }
    let flags = header[1];
    let mut fields = &header[2..];
    // The optional compressed and uncompressed sizes.
    for _ in 0..(flags >> 6).count_ones() {
        varint(&mut fields)?;
    }
    if flags & 0x3f != 0 || varint(&mut fields)? != LZMA2_FILTER {
        return Err(unsupported("a filter other than LZMA2"));
    }
    let [1, bits @ 0..=40] = bytes(&mut fields)? else { return Err(damaged("bad LZMA2 properties")) };
    match u64::from(2 | (bits & 1)) << (bits / 2 + 11) {
        size @ ..=MAX_DICTIONARY => Ok(size as u32),
        size => {
            Err(unsupported(&format!("a dictionary of {} MiB (the limit is {})", size >> 20, MAX_DICTIONARY >> 20)))
        }
    }
}

/// Skips to a multiple of four bytes, counted from `before` bytes ahead of the reader's start.
fn skip_padding<R: Read>(reader: &mut io::Take<R>, before: u64) -> io::Result<()> {
    let length = u64::MAX - reader.limit() + before;
    reader.read_exact(&mut [0; 3][..(length.next_multiple_of(4) - length) as usize])
}

fn bytes<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes).map(|()| bytes)
}

fn varint(reader: &mut impl Read) -> io::Result<u64> {
    let mut number = 0;
    for shift in (0..63).step_by(7) {
        let [byte] = bytes(reader)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok(number);
        }
    }
    Err(damaged("a number is too long"))
}

/// Whether the last four bytes are the CRC32 of the others.
fn has_crc32(field: &[u8]) -> bool {
    let Some((data, stored)) = field.split_last_chunk::<4>() else { return false };
    let mut crc = Crc::new();
    crc.update(data);
    crc.sum().to_le_bytes() == *stored
}

/// Extends a CRC-64/XZ checksum (section 6).
fn crc64(crc: u64, data: &[u8]) -> u64 {
    static TABLE: [u64; 256] = {
        let mut table = [0; 256];
        let mut byte = 0;
        while byte < 256 {
            let mut crc = byte as u64;
            let mut bit = 0;
            while bit < 8 {
                crc = (crc >> 1) ^ ((crc & 1) * 0xc96c_5795_d787_0f42);
                bit += 1;
            }
            table[byte] = crc;
            byte += 1;
        }
        table
    };
    !data.iter().fold(!crc, |crc, byte| TABLE[usize::from(crc as u8 ^ byte)] ^ (crc >> 8))
}

fn damaged(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the xz file is damaged: {reason}"))
}

fn unsupported(feature: &str) -> io::Error {
    io::Error::other(format!("the xz file uses {feature}; decompress it first: xz -dc FILE | duress check -"))
}
