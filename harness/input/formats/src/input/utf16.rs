//! UTF-16 text, as PowerShell and Excel save it, converted to UTF-8 while it is read.

use std::io::{self, Cursor, Read};

/// How many bytes are converted at a time. Even.
const CHUNK: u64 = 64 << 10;

/// Turns two bytes into a code unit.
pub(super) type ByteOrder = fn([u8; 2]) -> u16;

/// The byte order of a text that begins with a byte order mark, or with four ASCII characters in UTF-16.
pub(super) fn recognize(magic: &[u8]) -> Option<ByteOrder> {
    match magic {
        // The number of a dbcop history.
        [_, _, _, _, 0, 0, 0, 0, ..] => None,
        [0xff, 0xfe, ..] | [1..=127, 0, 1..=127, 0, 1..=127, 0, 1..=127, 0, ..] => Some(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=127, 0, 1..=127, 0, 1..=127, 0, 1..=127, ..] => Some(u16::from_be_bytes),
        _ => None,
    }
}

pub(super) struct Decoder<R> {
    from: R,
    order: ByteOrder,
    converted: Cursor<Vec<u8>>,
    /// The input is invalid right after `converted`.
    invalid: bool,
    at_start: bool,
}

impl<R: Read> Decoder<R> {
    pub(super) fn new(from: R, order: ByteOrder) -> Decoder<R> {
        Decoder { from, order, converted: Cursor::default(), invalid: false, at_start: true }
    }

    fn convert_chunk(&mut self) -> io::Result<()> {
        let mut bytes = Vec::new();
        (&mut self.from).take(CHUNK).read_to_end(&mut bytes)?;
        if bytes.last_chunk().is_some_and(|last| (0xd800..0xdc00).contains(&(self.order)(*last))) {
            // The other half of a surrogate pair.
            (&mut self.from).take(2).read_to_end(&mut bytes)?;
        }
        let (pairs, odd) = bytes.as_chunks();
        self.invalid = !odd.is_empty();
        let mut text = String::with_capacity(pairs.len());
        for character in char::decode_utf16(pairs.iter().copied().map(self.order)) {
            match (character, std::mem::take(&mut self.at_start)) {
                (Ok('\u{feff}'), true) => {}
                (Ok(character), _) => text.push(character),
                (Err(_), _) => {
                    self.invalid = true;
                    break;
                }
            }
        }
        self.converted = Cursor::new(text.into_bytes());
        Ok(())
    }
}

impl<R: Read> Read for Decoder<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.converted.position() == self.converted.get_ref().len() as u64 && !self.invalid {
            self.convert_chunk()?;
        }
        match self.converted.read(into)? {
            0 if self.invalid => Err(io::Error::new(io::ErrorKind::InvalidData, "invalid UTF-16")),
            read => Ok(read),
        }
    }
}
