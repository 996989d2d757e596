//! Transcodes Jepsen's binary store, `test.jepsen`, to EDN with one operation per line. Interrupted runs are supported.
//!
//! The file is a sequence of blocks. The last index locates them and identifies the test, whose `:history` refers to a
//! block of operations or a list of such blocks. See `jepsen.store.format`.

use std::fmt::Write as _;
use std::io::{self, Read};

use duress_core::history::Value;

use super::fressian::Fressian;

/// The magic bytes. The header continues with the version and the index offset.
const MAGIC: &[u8] = b"JEPSEN";
const HEADER: usize = 18;

/// Length, checksum and type of a block, with room for more.
const BLOCK_HEADER: usize = 28;

/// The maximum nesting depth of block lists.
const MAX_BLOCK_DEPTH: usize = 8;

/// The history of a store as text. `limit`: the longest file taken, in bytes.
pub(crate) fn text(from: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    from.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("the store is longer than {limit} bytes")));
    }
    let broken = |reason: String| io::Error::new(io::ErrorKind::InvalidData, format!("invalid Jepsen store: {reason}"));
    let store = Store::open(&bytes).map_err(broken)?;
    store.history().map(String::into_bytes).map_err(broken)
}

struct Store<'b> {
    bytes: &'b [u8],
    root: u32,
    /// Blocks and where they begin.
    blocks: Vec<(u32, usize)>,
}

/// Takes `N` bytes from the beginning.
fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], String> {
    let (first, rest) = bytes.split_first_chunk::<N>().ok_or("a block is truncated")?;
    *bytes = rest;
    Ok(*first)
}

fn read_offset(bytes: &mut &[u8]) -> Result<usize, String> {
    usize::try_from(u64::from_be_bytes(take(bytes)?))
        .map_err(|_| "a block offset is past the end of the file".to_string())
}

impl<'b> Store<'b> {
    fn open(bytes: &'b [u8]) -> Result<Store<'b>, String> {
        let mut header = bytes.get(MAGIC.len()..HEADER).ok_or("the header is missing")?;
        let version = u32::from_be_bytes(take(&mut header)?);
        if version > 1 {
            return Err(format!("version {version} is not supported (the newest supported version is 1)"));
        }
        let mut store = Store { bytes, root: 0, blocks: Vec::new() };
        let (kind, mut index) = store.block_at(read_offset(&mut header)?)?;
        if kind != 1 {
            return Err("the index is missing".into());
        }
        store.root = u32::from_be_bytes(take(&mut index)?);
        while !index.is_empty() {
            let id = u32::from_be_bytes(take(&mut index)?);
            store.blocks.push((id, read_offset(&mut index)?));
        }
        Ok(store)
    }

    /// The type and the data of a block.
    fn block_at(&self, at: usize) -> Result<(u16, &'b [u8]), String> {
        let mut header = self.bytes.get(at..).ok_or("a block offset is past the end of the file")?;
        let length = read_offset(&mut header)?;
        let sum = u32::from_be_bytes(take(&mut header)?);
        let kind = u16::from_be_bytes(take(&mut header)?);
        let whole = at.checked_add(length).and_then(|end| self.bytes.get(at..end));
        let whole = whole.filter(|whole| whole.len() >= BLOCK_HEADER).ok_or("a block is truncated")?;
        // The sum is over the data, and then the header without the sum.
        let mut crc = flate2::Crc::new();
        crc.update(&whole[BLOCK_HEADER..]);
        crc.update(&whole[..8]);
        crc.update(&[0; 4]);
        crc.update(&whole[12..BLOCK_HEADER]);
        if crc.sum() != sum {
            return Err(format!("the checksum of the block at byte {at} is wrong"));
        }
        Ok((kind, &whole[BLOCK_HEADER..]))
    }

    fn block(&self, id: u32) -> Result<(u16, &'b [u8]), String> {
        let found = self.blocks.iter().find(|(known, _)| *known == id);
        self.block_at(found.ok_or_else(|| format!("block {id} is missing"))?.1)
    }

    fn history(&self) -> Result<String, String> {
        let (_, data) = self.block(self.root)?;
        let test = Fressian::new(data).value()?;
        let id = match test.get("history") {
            Some(Value::Tagged(tag, id)) if tag == "block-ref" => id.as_u64().and_then(|id| u32::try_from(id).ok()),
            _ => None,
        };
        let mut text = String::new();
        self.operations(id.ok_or("the test has no history")?, 0, &mut text)?;
        Ok(text)
    }

    /// Appends the operations of a block to `text`.
    fn operations(&self, id: u32, depth: usize, text: &mut String) -> Result<(), String> {
        if depth > MAX_BLOCK_DEPTH {
            return Err("block references form a cycle".into());
        }
        let (kind, mut data) = self.block(id)?;
        // Writing to a string can't fail.
        let mut put = |value: &Value| {
            let _ = writeln!(text, "{value}");
        };
        match kind {
            2 => match Fressian::new(data).value()? {
                Value::Nil => {}
                Value::Vector(operations) => operations.iter().for_each(put),
                _ => return Err("the history is not a list".into()),
            },
            4 => {
                let mut stream = Fressian::new(data);
                while !stream.is_at_end() {
                    put(&stream.value()?);
                }
            }
            5 => {
                take::<8>(&mut data)?;
                while !data.is_empty() {
                    take::<8>(&mut data)?;
                    self.operations(u32::from_be_bytes(take(&mut data)?), depth + 1, text)?;
                }
            }
            _ => return Err(format!("the history is in a block of type {kind}")),
        }
        Ok(())
    }
}
