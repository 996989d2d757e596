//! Decompresses, bounds and hashes the bytes of an image.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};

use duress_containers::Digest;
use flate2::bufread::MultiGzDecoder;
use ring::digest::{Context, SHA256};
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The limit on the unpacked size of one image.
pub(crate) const MAX_IMAGE_BYTES: u64 = 64 << 30;
/// The limit on a manifest or a configuration, as in registries.
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;
/// The limit on the headers of one entry in a tar file, including long names and extended attributes.
pub(crate) const MAX_HEADER_BYTES: u64 = 1 << 20;
const BUFFER_BYTES: usize = 256 << 10;

/// The kind of the errors about an image that exceeds a limit. That is a fault of the input, and not of the machine.
pub const OVER_LIMIT: io::ErrorKind = io::ErrorKind::FileTooLarge;

pub(crate) fn over_limit(message: impl Into<String>) -> io::Error {
    io::Error::new(OVER_LIMIT, message.into())
}

pub(crate) fn digest(bytes: &[u8]) -> Digest {
    let mut context = Context::new(&SHA256);
    context.update(bytes);
    finish(context)
}

fn finish(context: Context) -> Digest {
    Digest::from(*context.finish().as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

pub(crate) fn verify(found: &Digest, expected: &Digest) -> io::Result<()> {
    match found == expected {
        true => Ok(()),
        false => Err(io::Error::other(format!("the content has the digest {found} instead of {expected}"))),
    }
}

/// Reads a manifest or a configuration.
pub(crate) fn read_document(input: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    Hashed::new(input, MAX_DOCUMENT_BYTES).read_to_end(&mut bytes).map(|_| bytes)
}

/// Hashes its input, and fails beyond a limit.
pub(crate) struct Hashed<R> {
    input: R,
    context: Context,
    length: u64,
    limit: u64,
}

impl<R: Read> Hashed<R> {
    pub(crate) fn new(input: R, limit: u64) -> Hashed<R> {
        Hashed { input, context: Context::new(&SHA256), length: 0, limit }
    }

    /// Reads the rest, and compares the digest.
    pub(crate) fn verify(self, expected: &Digest) -> io::Result<()> {
        verify(&self.digest()?, expected)
    }

    /// Reads the rest, and returns the digest.
    pub(crate) fn digest(mut self) -> io::Result<Digest> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(finish(self.context))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.context.update(&buffer[..length]);
        self.length += length as u64;
        match self.length > self.limit {
            true => Err(over_limit(format!("the content exceeds the limit of {} MiB", self.limit >> 20))),
            false => Ok(length),
        }
    }
}

/// Fails once its allowance is used up. The tar reader would load a header of any size into memory.
pub(crate) struct Rationed<'a, R> {
    pub(crate) input: R,
    pub(crate) allowance: &'a Cell<u64>,
}

impl<R: Read> Read for Rationed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        let rest = self.allowance.get().checked_sub(length as u64);
        self.allowance.set(rest.ok_or_else(|| over_limit("the header of an entry exceeds 1 MiB"))?);
        Ok(length)
    }
}

impl<R: Seek> Seek for Rationed<'_, R> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.input.seek(position)
    }
}

pub(crate) fn is_compressed(start: &[u8]) -> bool {
    matches!(start, [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd, ..])
}

/// Decodes gzip and zstd. Like the engines, this goes by the content and not by the media type.
pub(crate) fn decompressed<'a>(mut input: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut start = Vec::new();
    input.by_ref().take(4).read_to_end(&mut start)?;
    let input = BufReader::with_capacity(BUFFER_BYTES, io::Cursor::new(start.clone()).chain(input));
    Ok(match start[..] {
        _ if !is_compressed(&start) => Box::new(input),
        [0x1f, ..] => Box::new(MultiGzDecoder::new(input)),
        _ => Box::new(ZstdFrames { input, decoder: FrameDecoder::new() }),
    })
}

/// Decodes consecutive frames. A `zstd:chunked` layer has one for each file, and skippable ones for its index.
struct ZstdFrames<R> {
    input: R,
    decoder: FrameDecoder,
}

impl<R: BufRead> Read for ZstdFrames<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.decoder.can_collect() == 0 {
            let progress = if !self.decoder.is_finished() {
                self.decoder.decode_blocks(&mut self.input, BlockDecodingStrategy::UptoBlocks(1)).map(drop)
            } else if self.input.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                self.decoder.reset(&mut self.input)
            };
            match progress {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame { length, .. })) => {
                    io::copy(&mut self.input.by_ref().take(length.into()), &mut io::sink())?;
                }
                progress => progress.map_err(io::Error::other)?,
            }
        }
        self.decoder.read(buffer)
    }
}
