//! Decompresses gzip, zstd and xz, detected by their magic bytes.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::rc::Rc;

use duress_core::text::as_utf8;
use flate2::bufread::MultiGzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::xz;
use crate::transcode::{binary, dbcop_json, jepsen_store};

/// Output up to this many bytes is accepted at any compression ratio.
const RATIO_EXEMPT_BYTES: u64 = 64 << 20;

/// The maximum compression ratio of larger output. Real histories reach 10 to 30; 1000 indicates a decompression bomb.
const MAX_RATIO: u64 = 200;

/// A compression format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Compression {
    Gzip,
    Zstd,
    Xz,
}

/// An error message for a recognized but unsupported file type.
fn unsupported_file_type(magic: &[u8]) -> Option<&'static str> {
    Some(match magic {
        [b'P', b'K', 3, 4] => "zip archives are not supported; extract the history first: unzip FILE",
        [b'B', b'Z', b'h', _] => "bzip2 is not supported; decompress the file first: bzip2 -dc FILE | duress check -",
        [0x7f, b'E', b'L', b'F'] => "the file is an executable, not a history",
        _ => return None,
    })
}

fn recognize(magic: &[u8]) -> Option<Compression> {
    match magic {
        [0x1f, 0x8b, ..] => Some(Compression::Gzip),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Compression::Zstd),
        _ if magic.starts_with(&xz::MAGIC) => Some(Compression::Xz),
        // A skippable zstd frame may come first.
        [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Compression::Zstd),
        _ => None,
    }
}

/// Opens a possibly compressed file or pipe as text.
///
/// A Jepsen binary store is transcoded to EDN, up to `limit` bytes.
pub(super) fn open<'r>(from: impl Read + 'r, limit: u64) -> io::Result<Box<dyn Read + 'r>> {
    let (head, bytes) = peek(decompress(Box::new(from)), binary::MAGIC);
    let magic = &head[..];
    if let Some(message) = unsupported_file_type(&magic[..magic.len().min(4)]) {
        return Err(io::Error::other(message));
    }
    let text = if magic.starts_with(b"JEPS") {
        jepsen_store::text(bytes, limit)?
    } else if let Some(binary) = binary::recognize(magic) {
        binary::text(bytes, binary, limit)?
    } else {
        let (head, text) = peek(Box::new(as_utf8(bytes)), dbcop_json::HEAD);
        if !dbcop_json::is_json(&head) {
            return Ok(text);
        }
        dbcop_json::text(text, limit)?
    };
    Ok(Box::new(Cursor::new(text)))
}

/// The bytes of a file or pipe, whether it is compressed or not.
pub(super) fn decompress<'r>(from: Box<dyn Read + 'r>) -> Box<dyn Read + 'r> {
    let (magic, whole) = peek(from, binary::MAGIC);
    let Some(compression) = recognize(&magic) else { return whole };
    let compressed = Rc::new(Cell::new(0));
    let counted = BufReader::with_capacity(64 << 10, CountingReader { inner: whole, count: compressed.clone() });
    let text: Box<dyn Read + 'r> = match compression {
        Compression::Gzip => Box::new(MultiGzDecoder::new(counted)),
        Compression::Zstd => Box::new(ZstdFrames::new(counted)),
        Compression::Xz => Box::new(xz::Decoder::new(counted)),
    };
    Box::new(RatioLimiter { text, length: 0, compressed })
}

/// The first bytes of a stream, and the whole stream. An error is left in the stream, where it gets a line number.
fn peek<'r>(mut from: Box<dyn Read + 'r>, length: usize) -> (Vec<u8>, Box<dyn Read + 'r>) {
    let mut head = Vec::with_capacity(length);
    if let Err(error) = (&mut from).take(length as u64).read_to_end(&mut head) {
        from = Box::new(Failing(error));
    }
    (head.clone(), Box::new(Cursor::new(head).chain(from)))
}

/// A stream that has failed.
struct Failing(io::Error);

impl Read for Failing {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::new(self.0.kind(), self.0.to_string()))
    }
}

/// Counts the bytes read.
struct CountingReader<R> {
    inner: R,
    count: Rc<Cell<u64>>,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(into)?;
        self.count.set(self.count.get() + read as u64);
        Ok(read)
    }
}

/// Enforces the maximum compression ratio.
struct RatioLimiter<'r> {
    text: Box<dyn Read + 'r>,
    length: u64,
    compressed: Rc<Cell<u64>>,
}

impl Read for RatioLimiter<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.text.read(into)?;
        self.length += read as u64;
        if self.length > RATIO_EXEMPT_BYTES.max(self.compressed.get().saturating_mul(MAX_RATIO)) {
            return Err(io::Error::other(format!(
                "the compression ratio exceeds the limit of {MAX_RATIO}; decompress the file first"
            )));
        }
        Ok(read)
    }
}

/// The frames of a zstd file, one after the other.
struct ZstdFrames<R> {
    reader: R,
    decoder: FrameDecoder,
    /// Whether a frame is partly decoded.
    in_frame: bool,
}

impl<R: BufRead> ZstdFrames<R> {
    fn new(reader: R) -> ZstdFrames<R> {
        ZstdFrames { reader, decoder: FrameDecoder::new(), in_frame: false }
    }

    /// Starts the next frame or skips a skippable one. Returns `false` at the end.
    fn next(&mut self) -> io::Result<bool> {
        if self.reader.fill_buf()?.is_empty() {
            return Ok(false);
        }
        match self.decoder.reset(&mut self.reader) {
            Ok(()) => self.in_frame = true,
            Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                io::copy(&mut (&mut self.reader).take(u64::from(length)), &mut io::sink())?;
            }
            Err(error) => return Err(corrupt(error)),
        }
        Ok(true)
    }
}

fn corrupt(error: FrameDecoderError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid zstd data: {error}"))
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while !into.is_empty() {
            if !self.in_frame {
                if !self.next()? {
                    return Ok(0);
                }
                continue;
            }
            if self.decoder.can_collect() > 0 {
                return self.decoder.read(into);
            }
            if !self.decoder.is_finished() {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                self.decoder.decode_blocks(&mut self.reader, one).map_err(corrupt)?;
                continue;
            }
            self.in_frame = false;
            let stored = self.decoder.get_checksum_from_data();
            let found = self.decoder.get_calculated_checksum();
            if stored.is_some() && stored != found {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "zstd checksum mismatch"));
            }
        }
        Ok(0)
    }
}
