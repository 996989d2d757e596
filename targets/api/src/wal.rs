//! The byte format of a node's write-ahead log.
//!
//! A record is framed as `length: u32, checksum: u32, synced: u64, payload`, little-endian. The payload is the record
//! in postcard; the checksum is a CRC-32 of everything else in the frame. A zero length ends the log, so a file may be
//! preallocated with zeros.
//!
//! `synced` is the length of the log prefix that must be durable if the record is present. It distinguishes an unsynced
//! batch torn by power loss from corruption of durable data. For an appended record, it is the length synced before the
//! write. In an atomically replaced log it is the full length, because the replacement is visible only once durable.
//! Corruption past the highest `synced`, that is, in the last appended batch, is indistinguishable from a torn write
//! and is treated as one.
//!
//! All drivers share this module, so the simulator and real disks use the same recovery code.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;

/// Bytes before a record's payload.
pub const HEADER: usize = 16;

/// The maximum record size in bytes. Bounds the allocation that a corrupt length can cause.
pub const MAX_RECORD: usize = 64 << 20;

/// An error encoding a record.
#[derive(Debug, Error)]
pub enum EncodeError {
    /// Longer than [`MAX_RECORD`].
    #[error("a log record of {0} bytes exceeds the limit of {MAX_RECORD}")]
    TooLong(usize),
    /// Serialization failed.
    #[error("cannot encode a log record: {0}")]
    Postcard(#[from] postcard::Error),
}

/// Type-erased postcard serialization.
pub trait Encode: fmt::Debug + Send {
    /// Appends the encoded value to `buffer`.
    ///
    /// # Errors
    /// If serialization fails. `buffer` may then contain a partial encoding.
    fn encode(&self, buffer: &mut Vec<u8>) -> Result<(), postcard::Error>;
}

impl<T: Serialize + fmt::Debug + Send> Encode for T {
    fn encode(&self, buffer: &mut Vec<u8>) -> Result<(), postcard::Error> {
        postcard::to_io(self, buffer).map(|_| ())
    }
}

/// Encodes a log that atomically replaces another. The log is visible only once durable, so each record marks all of it
/// as synced.
pub fn encode_whole(records: &[&dyn Encode]) -> Result<Vec<u8>, EncodeError> {
    let mut bytes = Vec::new();
    let mut starts = Vec::with_capacity(records.len());
    for record in records {
        starts.push(bytes.len());
        encode(*record, 0, &mut bytes)?;
    }
    let synced = (bytes.len() as u64).to_le_bytes();
    let ends = starts.iter().skip(1).copied().chain([bytes.len()]);
    for (start, end) in starts.iter().zip(ends) {
        let (header, payload) = bytes[*start..end].split_at_mut(HEADER);
        let length = [header[0], header[1], header[2], header[3]];
        header[4..8].copy_from_slice(&checksum(&length, &synced, payload).to_le_bytes());
        header[8..].copy_from_slice(&synced);
    }
    Ok(bytes)
}

/// Appends one framed record to `buffer`, which is left as it was on an error. `synced` is the
/// length of the log's prefix that is known to be durable now.
pub fn encode(record: &dyn Encode, synced: u64, buffer: &mut Vec<u8>) -> Result<(), EncodeError> {
    let start = buffer.len();
    buffer.resize(start + HEADER, 0);
    let encoded = record.encode(buffer);
    let payload = buffer.len() - start - HEADER;
    // Lengths are stored plus one, because zero marks the end of the log and a unit record has an empty payload.
    if encoded.is_err() || payload >= MAX_RECORD {
        buffer.truncate(start);
        return Err(encoded.map_or_else(EncodeError::Postcard, |()| EncodeError::TooLong(payload)));
    }
    let length = (payload as u32 + 1).to_le_bytes();
    let synced = synced.to_le_bytes();
    let (header, payload) = buffer[start..].split_at_mut(HEADER);
    header[..4].copy_from_slice(&length);
    header[4..8].copy_from_slice(&checksum(&length, &synced, payload).to_le_bytes());
    header[8..].copy_from_slice(&synced);
    Ok(())
}

/// The contents of a recovered log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered<R> {
    /// The records, oldest first.
    pub records: Vec<R>,
    /// The total size of the records in bytes, which is the offset for the next append.
    pub length: usize,
    /// The state of the remaining bytes.
    pub tail: Tail,
}

/// The state of the log after the last intact record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// Nothing, or zeros.
    Clean,
    /// Records that were being written when the node died. Dropping them loses nothing that was
    /// reported durable.
    Torn,
}

/// Log corruption that a crash cannot explain.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum LogCorruption {
    /// A record is corrupt although another record marks it as synced, so durable data is lost.
    #[error("log record {record} at byte {offset} is corrupt, and the record at byte {next} shows that it was synced")]
    Middle {
        /// The zero-based record index.
        record: usize,
        /// The record's byte offset.
        offset: usize,
        /// The byte offset of the record that marks this one as synced.
        next: usize,
    },
    /// The checksum matches but the payload does not decode. Another version or program wrote the record.
    #[error("cannot decode log record {record} at byte {offset}: {reason}")]
    Undecodable {
        /// The zero-based record index.
        record: usize,
        /// The record's byte offset.
        offset: usize,
        /// The decoder's error message.
        reason: String,
    },
}

/// Reads a log's bytes. Time is linear, except behind a bad record, where the rest (at most one
/// torn batch, normally) is searched for a good record at every byte.
pub fn recover<R: DeserializeOwned>(bytes: &[u8]) -> Result<Recovered<R>, LogCorruption> {
    let mut records = Vec::new();
    let (length, tail) = scan(bytes, &mut |payload| postcard::from_bytes(payload).map(|record| records.push(record)))?;
    Ok(Recovered { records, length, tail })
}

/// Passes each intact payload to `decode`. Returns the length of the intact prefix and the state of the rest.
fn scan(bytes: &[u8], decode: &mut dyn FnMut(&[u8]) -> postcard::Result<()>) -> Result<(usize, Tail), LogCorruption> {
    let mut records = 0;
    let mut offset = 0;
    let mut sync_mark = SyncMark::default();
    loop {
        match frame(bytes, offset) {
            Frame::Good { payload, synced, next } => {
                if synced > sync_mark.bytes {
                    sync_mark = SyncMark { bytes: synced, record_offset: offset };
                }
                decode(payload).map_err(|e| LogCorruption::Undecodable {
                    record: records,
                    offset,
                    reason: e.to_string(),
                })?;
                records += 1;
                offset = next;
            }
            Frame::End => {
                let tail = if bytes[offset..].iter().all(|b| *b == 0) { Tail::Clean } else { Tail::Torn };
                return finish(bytes, records, offset, tail, sync_mark);
            }
            Frame::Bad => return finish(bytes, records, offset, Tail::Torn, sync_mark),
        }
    }
}

/// Reads a log without detecting torn writes: ignores checksums and pads a truncated last record with zeros, as in a
/// preallocated file. Used only by a planted bug. Linear in the bytes, plus at most [`MAX_RECORD`].
pub fn recover_unchecked<R: DeserializeOwned>(bytes: &[u8]) -> Recovered<R> {
    let mut records = Vec::new();
    let mut offset = 0;
    while let Some((header, rest)) = bytes.get(offset..).and_then(|rest| rest.split_first_chunk::<HEADER>()) {
        let stored = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
        let Some(length) = stored.checked_sub(1).filter(|length| *length < MAX_RECORD) else { break };
        let mut payload = rest[..length.min(rest.len())].to_vec();
        payload.resize(length, 0);
        let Ok(record) = postcard::from_bytes(&payload) else { break };
        records.push(record);
        offset += HEADER + length;
    }
    let clean = bytes.get(offset..).is_none_or(|rest| rest.iter().all(|byte| *byte == 0));
    Recovered { records, length: offset, tail: if clean { Tail::Clean } else { Tail::Torn } }
}

/// The highest `synced` length seen, and the offset of the first record that carries it.
#[derive(Clone, Copy, Default)]
struct SyncMark {
    bytes: u64,
    record_offset: usize,
}

fn finish(
    bytes: &[u8],
    records: usize,
    offset: usize,
    tail: Tail,
    sync_mark: SyncMark,
) -> Result<(usize, Tail), LogCorruption> {
    if sync_mark.bytes > offset as u64 {
        return Err(LogCorruption::Middle { record: records, offset, next: sync_mark.record_offset });
    }
    if tail == Tail::Torn {
        let marks_synced =
            |at: &usize| matches!(frame(bytes, *at), Frame::Good { synced, .. } if synced > offset as u64);
        if let Some(next) = (offset + 1..bytes.len().saturating_sub(HEADER)).find(marks_synced) {
            return Err(LogCorruption::Middle { record: records, offset, next });
        }
    }
    Ok((offset, tail))
}

enum Frame<'a> {
    Good { payload: &'a [u8], synced: u64, next: usize },
    End,
    Bad,
}

fn frame(bytes: &[u8], offset: usize) -> Frame<'_> {
    let rest = &bytes[offset.min(bytes.len())..];
    let Some((length_bytes, rest)) = rest.split_first_chunk::<4>() else {
        return if rest.iter().all(|b| *b == 0) { Frame::End } else { Frame::Bad };
    };
    let stored = u32::from_le_bytes(*length_bytes) as usize;
    if stored == 0 {
        return Frame::End;
    }
    let Some((sum, rest)) = rest.split_first_chunk::<4>() else { return Frame::Bad };
    let Some((synced, rest)) = rest.split_first_chunk::<8>() else { return Frame::Bad };
    let length = stored - 1;
    if length >= MAX_RECORD || rest.len() < length {
        return Frame::Bad;
    }
    let payload = &rest[..length];
    if checksum(length_bytes, synced, payload) != u32::from_le_bytes(*sum) {
        return Frame::Bad;
    }
    Frame::Good { payload, synced: u64::from_le_bytes(*synced), next: offset + HEADER + length }
}

fn checksum(length: &[u8; 4], synced: &[u8; 8], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(length);
    hasher.update(synced);
    hasher.update(payload);
    hasher.finalize()
}
