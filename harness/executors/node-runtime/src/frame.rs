//! Length-prefixed postcard frames, used between nodes and on the control channel.
//!
//! A frame is a little-endian `u32` length followed by that many bytes. Every stream has a maximum frame size, so a
//! corrupt or malicious length cannot cause a huge allocation. An invalid frame ends the stream.
//!
//! Frames between nodes are also checksummed, because the TCP checksum can miss corruption. The length is followed by a
//! CRC-32 of the payload and a CRC-32 of those two fields. The reader thus neither accepts a corrupt payload nor waits
//! for a corrupt length.

use std::io;
use std::ops::Range;

use duress_target_api::wal::Encode;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt};

/// Header sizes in bytes, without and with checksums.
const HEADER: usize = 4;
const CHECKSUMMED_HEADER: usize = 12;

/// The read buffer's growth step, in bytes.
const CHUNK: usize = 64 << 10;

/// Why a frame can't be written or read.
#[derive(Debug, Error)]
pub enum FrameError {
    /// The stream failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The frame is longer than the stream allows.
    #[error("a frame of {length} bytes exceeds the limit of {limit}")]
    TooLong {
        /// The frame's length, in bytes.
        length: usize,
        /// The maximum frame size, in bytes.
        limit: usize,
    },
    /// The payload cannot be decoded, because of a version mismatch or corruption.
    #[error("cannot decode a frame: {0}")]
    Malformed(#[from] postcard::Error),
    /// A checksum does not match.
    #[error("frame checksum mismatch")]
    Corrupt,
    /// The stream ended within a frame.
    #[error("the stream ended in the middle of a frame")]
    Truncated,
}

/// Appends `value` as one frame. On error, `buffer` is unchanged.
pub(crate) fn push(value: &dyn Encode, limit: usize, buffer: &mut Vec<u8>) -> Result<(), FrameError> {
    append(value, limit, buffer, HEADER)
}

/// Like [`push`], with checksums.
pub(crate) fn push_checksummed(value: &dyn Encode, limit: usize, buffer: &mut Vec<u8>) -> Result<(), FrameError> {
    let start = buffer.len();
    append(value, limit, buffer, CHECKSUMMED_HEADER)?;
    let payload = crc32fast::hash(&buffer[start + CHECKSUMMED_HEADER..]);
    buffer[start + 4..start + 8].copy_from_slice(&payload.to_le_bytes());
    let header = crc32fast::hash(&buffer[start..start + 8]);
    buffer[start + 8..start + CHECKSUMMED_HEADER].copy_from_slice(&header.to_le_bytes());
    Ok(())
}

fn append(value: &dyn Encode, limit: usize, buffer: &mut Vec<u8>, header: usize) -> Result<(), FrameError> {
    let start = buffer.len();
    buffer.resize(start + header, 0);
    if let Err(error) = value.encode(buffer) {
        buffer.truncate(start);
        return Err(error.into());
    }
    let length = buffer.len() - start - header;
    if length > limit.min(u32::MAX as usize) {
        buffer.truncate(start);
        return Err(FrameError::TooLong { length, limit });
    }
    buffer[start..start + HEADER].copy_from_slice(&(length as u32).to_le_bytes());
    Ok(())
}

/// Returns the payload and total length of the first frame in `bytes`, or `None` if the frame is incomplete.
fn parse_frame(bytes: &[u8], limit: usize, checksummed: bool) -> Result<Option<(&[u8], usize)>, FrameError> {
    let header = if checksummed { CHECKSUMMED_HEADER } else { HEADER };
    if bytes.len() < header {
        return Ok(None);
    }
    let word = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
    if checksummed && crc32fast::hash(&bytes[..8]) != word(8) {
        return Err(FrameError::Corrupt);
    }
    let length = word(0) as usize;
    if length > limit {
        return Err(FrameError::TooLong { length, limit });
    }
    let Some(payload) = bytes[header..].get(..length) else { return Ok(None) };
    if checksummed && crc32fast::hash(payload) != word(4) {
        return Err(FrameError::Corrupt);
    }
    Ok(Some((payload, header + length)))
}

/// A buffered frame reader. One system call can read many frames.
#[derive(Debug)]
pub struct FrameReader<S> {
    stream: S,
    buffer: Vec<u8>,
    /// The offset in `buffer` of the first unconsumed frame.
    start: usize,
    limit: usize,
    checksummed: bool,
}

impl<S> FrameReader<S> {
    /// Reads frames of at most `limit` bytes from `stream`.
    pub(crate) fn new(stream: S, limit: usize) -> Self {
        FrameReader { stream, buffer: Vec::new(), start: 0, limit, checksummed: false }
    }

    /// Reads checksummed frames of at most `limit` bytes from `stream`.
    pub(crate) fn checksummed(stream: S, limit: usize) -> Self {
        FrameReader { checksummed: true, ..FrameReader::new(stream, limit) }
    }

    /// Consumes the next frame if it is fully buffered. The returned payload range is valid until the next read.
    pub(crate) fn next_buffered(&mut self) -> Result<Option<Range<usize>>, FrameError> {
        let Some((payload, length)) = parse_frame(&self.buffer[self.start..], self.limit, self.checksummed)? else {
            return Ok(None);
        };
        let length_of_payload = payload.len();
        self.start += length;
        Ok(Some(self.start - length_of_payload..self.start))
    }

    /// The bytes of a payload.
    pub(crate) fn bytes(&self, payload: Range<usize>) -> &[u8] {
        &self.buffer[payload]
    }

    /// Discards consumed bytes, releases the memory left by an unusually large frame, and reserves space for a read.
    fn make_room(&mut self) {
        self.buffer.drain(..self.start);
        self.start = 0;
        if self.buffer.is_empty() && self.buffer.capacity() > 16 * CHUNK {
            self.buffer = Vec::new();
        }
        if self.buffer.capacity() - self.buffer.len() < CHUNK / 4 {
            self.buffer.reserve(CHUNK);
        }
    }
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    /// Returns the next frame, or `None` at a clean EOF. Cancel-safe: a partial frame stays buffered.
    pub async fn next<T: DeserializeOwned>(&mut self) -> Result<Option<T>, FrameError> {
        let Some(payload) = self.next_payload().await? else { return Ok(None) };
        Ok(Some(postcard::from_bytes(self.bytes(payload))?))
    }

    /// Waits for the next frame without decoding it. The returned payload range is valid until the next read.
    pub(crate) async fn next_payload(&mut self) -> Result<Option<Range<usize>>, FrameError> {
        loop {
            if let Some(payload) = self.next_buffered()? {
                return Ok(Some(payload));
            }
            self.make_room();
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() { Ok(None) } else { Err(FrameError::Truncated) };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block_on<F: Future>(future: F) -> F::Output {
        tokio::runtime::Builder::new_current_thread().build().expect("a runtime").block_on(future)
    }

    #[test]
    fn round_trips_with_any_chunk_size() {
        let messages: Vec<String> = (0..200).map(|i| "x".repeat(i * 7)).collect();
        let mut bytes = Vec::new();
        for word in &messages {
            push(word, 1 << 20, &mut bytes).unwrap();
        }
        for piece in [1, 3, 1000, bytes.len()] {
            let found = block_on(async {
                let (mut sender, receiver) = tokio::io::duplex(piece);
                let writing = async {
                    tokio::io::AsyncWriteExt::write_all(&mut sender, &bytes).await.unwrap();
                    drop(sender);
                };
                let reading = async {
                    let mut reader = FrameReader::new(receiver, 1 << 20);
                    let mut found: Vec<String> = Vec::new();
                    while let Some(word) = reader.next().await.unwrap() {
                        found.push(word);
                    }
                    found
                };
                tokio::join!(writing, reading).1
            });
            assert_eq!(found, messages, "in pieces of {piece}");
        }
    }

    /// After any single bit flip, the reader returns a prefix of the original frames and then an error.
    #[test]
    fn detects_every_bit_flip() {
        let messages = ["one", "two", "", "a longer one"];
        let mut bytes = Vec::new();
        messages.iter().for_each(|word| push_checksummed(word, 1 << 10, &mut bytes).unwrap());
        let read = |bytes: &[u8]| {
            let mut reader = FrameReader::checksummed(bytes, 1 << 10);
            let mut found: Vec<String> = Vec::new();
            let error = loop {
                match block_on(reader.next()) {
                    Ok(Some(word)) => found.push(word),
                    Ok(None) => break None,
                    Err(error) => break Some(error),
                }
            };
            (found, error)
        };
        let (found, error) = read(&bytes);
        assert!(found == messages && error.is_none(), "{found:?}, {error:?}");
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let (found, error) = read(&damaged);
            assert!(
                found.len() < messages.len()
                    && messages.starts_with(&found.iter().map(String::as_str).collect::<Vec<_>>())
            );
            assert!(matches!(error, Some(FrameError::Corrupt)), "bit {bit}: {error:?}");
        }
    }

    #[test]
    fn bad_frames_are_refused() {
        let long = block_on(FrameReader::new(&[0xff_u8, 0xff, 0xff, 0x7f, 0][..], 100).next::<String>());
        assert!(matches!(long, Err(FrameError::TooLong { length: 0x7fff_ffff, limit: 100 })), "{long:?}");
        let cut = block_on(FrameReader::new(&[5_u8, 0, 0, 0, 1][..], 100).next::<String>());
        assert!(matches!(cut, Err(FrameError::Truncated)), "{cut:?}");
        let garbage = block_on(FrameReader::new(&[2_u8, 0, 0, 0, 9, 9][..], 100).next::<String>());
        assert!(matches!(garbage, Err(FrameError::Malformed(_))), "{garbage:?}");
        let mut buffer = b"before".to_vec();
        assert!(push(&"y".repeat(101), 100, &mut buffer).is_err());
        assert_eq!(buffer, b"before");
    }
}
