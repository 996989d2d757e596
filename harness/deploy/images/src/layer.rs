//! Unpacks one layer. Its regular files are stored under their numbers, and all names in one list.

use std::cell::Cell;
use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use tar::EntryType;

use crate::stream::{MAX_HEADER_BYTES, MAX_IMAGE_BYTES, Rationed, over_limit};

/// The limit on the entries of one image's layers.
const MAX_ENTRIES: u64 = 2_000_000;
/// The limit on the total length of their names, which are held in memory.
const MAX_NAME_BYTES: u64 = 512 << 20;
const LIST_FILE: &str = "entries.json";

/// An entry of a layer. Its paths are unchecked.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) path: Name,
    pub(crate) kind: Kind,
    pub(crate) attributes: Attributes,
}

/// A path, which is stored as text if possible.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Name {
    Text(String),
    Bytes(Vec<u8>),
}

impl Name {
    fn new(bytes: &[u8]) -> Name {
        str::from_utf8(bytes).map_or_else(|_| Name::Bytes(bytes.into()), |text| Name::Text(text.into()))
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Name::Text(text) => text.as_bytes(),
            Name::Bytes(bytes) => bytes,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Kind {
    Directory,
    /// A regular file with this length.
    File(u64),
    Symlink(Name),
    HardLink(Name),
    Fifo,
    /// Only root could create it, and a container could not open it.
    Device,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub(crate) mode: u32,
    pub(crate) owner: [u32; 2],
    /// In seconds since 1970.
    pub(crate) modified: u32,
}

impl Attributes {
    pub(crate) fn apply(self, file: &File) -> io::Result<()> {
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(self.modified.into()))?;
        file.set_permissions(Permissions::from_mode(self.mode))
    }
}

/// The size of an image so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    entries: u64,
    name_bytes: u64,
    bytes: u64,
}

impl Size {
    pub(crate) fn add(&mut self, entry: &Entry) -> io::Result<()> {
        self.entries += 1;
        self.name_bytes += entry.path.bytes().len() as u64;
        match &entry.kind {
            Kind::File(length) => self.bytes = self.bytes.saturating_add(*length),
            Kind::Symlink(target) | Kind::HardLink(target) => self.name_bytes += target.bytes().len() as u64,
            _ => {}
        }
        if self.entries > MAX_ENTRIES || self.name_bytes > MAX_NAME_BYTES || self.bytes > MAX_IMAGE_BYTES {
            let size = MAX_IMAGE_BYTES >> 30;
            let names = MAX_NAME_BYTES >> 20;
            let limits = format!("{size} GiB, {MAX_ENTRIES} files and {names} MiB of names");
            return Err(over_limit(format!("the image exceeds the limits of {limits}")));
        }
        Ok(())
    }
}

/// The content of the entry with this number.
pub(crate) fn file(directory: &Path, number: usize) -> PathBuf {
    directory.join(number.to_string())
}

pub(crate) fn entries(directory: &Path) -> io::Result<Vec<Entry>> {
    Ok(serde_json::from_slice(&fs::read(directory.join(LIST_FILE))?)?)
}

/// Unpacks a tar stream into an empty directory. `size` is that of the layers below.
pub(crate) fn unpack(input: &mut dyn Read, directory: &Path, mut size: Size) -> io::Result<()> {
    let allowance = Cell::new(MAX_HEADER_BYTES);
    let mut entries = Vec::new();
    for member in tar::Archive::new(Rationed { input, allowance: &allowance }).entries()? {
        let mut member = member?;
        let Some(entry) = describe(&member)? else { continue };
        size.add(&entry)?;
        if let Kind::File(length) = entry.kind {
            allowance.set(length);
            let mut output = BufWriter::with_capacity(
                length.min(256 << 10) as usize,
                File::create_new(file(directory, entries.len()))?,
            );
            if io::copy(&mut member, &mut output)? < length {
                return Err(io::Error::other("the layer ends inside a file"));
            }
            output.flush()?;
            entry.attributes.apply(output.get_ref())?;
        }
        allowance.set(MAX_HEADER_BYTES);
        entries.push(entry);
    }
    fs::write(directory.join(LIST_FILE), serde_json::to_vec(&entries)?)
}

fn describe(member: &tar::Entry<'_, impl Read>) -> io::Result<Option<Entry>> {
    let header = member.header();
    let path = Name::new(&member.path_bytes());
    let target = || Name::new(&member.link_name_bytes().unwrap_or_default());
    let kind = match header.entry_type() {
        EntryType::Directory => Kind::Directory,
        EntryType::Regular if path.bytes().ends_with(b"/") => Kind::Directory,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File(member.size()),
        EntryType::Symlink => Kind::Symlink(target()),
        EntryType::Link => Kind::HardLink(target()),
        EntryType::Fifo => Kind::Fifo,
        EntryType::Char | EntryType::Block => Kind::Device,
        EntryType::XGlobalHeader => return Ok(None),
        other => {
            return Err(io::Error::other(format!("{} has the unknown type {other:?}", path.bytes().escape_ascii())));
        }
    };
    // Go's reader, which the engines use, takes a blank field as zero.
    let number = |field: io::Result<u64>| u32::try_from(field.unwrap_or(0)).unwrap_or(u32::MAX - 1);
    let mode = header.mode().unwrap_or(0) & 0o7777;
    let owner = [header.uid(), header.gid()].map(number);
    Ok(Some(Entry { path, kind, attributes: Attributes { mode, owner, modified: number(header.mtime()) } }))
}
