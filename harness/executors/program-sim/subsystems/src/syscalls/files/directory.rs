//! Lists directories in the order of their names. The real order depends on the file system and its hash seed.
//!
//! The descriptor's offset is an index into a sorted listing, so `rewinddir` and `seekdir` work unchanged.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::path::Path;

use duress_supervisor::{Call, Context, Errno, Pid};

use super::inodes::Inodes;
use super::kernel_tree::{self, Node};
use super::path;
use crate::syscalls::identity::{self, FileId};

/// The offset of `d_name` in a `linux_dirent64`.
const NAME: usize = 19;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    name: Vec<u8>,
    inode: u64,
    kind: u8,
}

/// The listings in progress, by process and descriptor. They keep indexes valid while a program deletes entries.
#[derive(Debug, Default)]
pub(super) struct Listings(BTreeMap<(Pid, i32), (FileId, Vec<Entry>)>);

impl Listings {
    pub(super) fn getdents64(&mut self, cx: &Context, call: &Call, inodes: &mut Inodes) -> Result<i64, Errno> {
        let fd = call.args[0] as i32;
        let capacity = call.args[2] as u32 as usize;
        let mut directory = File::from(cx.borrow(call.tid, fd)?);
        let file = identity::of_file(&directory)?;
        if file.kind != libc::S_IFDIR {
            return Err(Errno(libc::ENOTDIR));
        }
        let in_proc = inodes.is_proc(file.id.0).then(|| path::of_file(&directory)).flatten();
        let mut position = directory.stream_position()?;
        let entries = match self.0.remove(&(call.pid, fd)) {
            Some((id, entries)) if id == file.id && position > 0 => entries,
            _ => match &in_proc {
                Some(path) => simulated_entries(cx, call, path, read_sorted(&mut directory)?),
                None => read_sorted(&mut directory)?,
            },
        };
        let mut output = Vec::new();
        for entry in entries.iter().skip(position as usize) {
            let length = (NAME + entry.name.len() + 1).next_multiple_of(8);
            let end = output.len() + length;
            if end > capacity {
                break;
            }
            position += 1;
            let inode = if in_proc.is_some() { entry.inode } else { inodes.translate((file.id.0, entry.inode)).1 };
            output.extend_from_slice(&inode.to_ne_bytes());
            output.extend_from_slice(&position.to_ne_bytes());
            output.extend_from_slice(&(length as u16).to_ne_bytes());
            output.push(entry.kind);
            output.extend_from_slice(&entry.name);
            output.resize(end, 0);
        }
        directory.seek(SeekFrom::Start(position))?;
        if output.is_empty() {
            return if position < entries.len() as u64 { Err(Errno(libc::EINVAL)) } else { Ok(0) };
        }
        self.0.insert((call.pid, fd), (file.id, entries));
        cx.write(call.tid, call.args[1], &output)?;
        Ok(output.len() as i64)
    }

    pub(super) fn exit(&mut self, pid: Pid) {
        self.0.retain(|(owner, _), _| *owner != pid);
    }
}

/// The entries of a directory of `/proc`, given the real ones. As on Linux, numbers come last, in ascending order.
fn simulated_entries(cx: &Context, call: &Call, directory: &Path, real: Vec<Entry>) -> Vec<Entry> {
    let generated = kernel_tree::generated_names().map(|name| (name.to_owned(), None));
    let real = real.into_iter().filter_map(|entry| Some((String::from_utf8(entry.name).ok()?, Some(entry.kind))));
    let names: BTreeMap<_, _> =
        generated.chain(real).map(|(name, kind)| ((name.parse::<u32>().ok(), name), kind)).collect();
    let entry = |((_, name), kind): ((Option<u32>, String), Option<u8>)| {
        let path = match name.as_str() {
            "." => directory.to_owned(),
            ".." => directory.parent()?.to_owned(),
            name => directory.join(name),
        };
        let kind = match kernel_tree::classify(cx, call.tid, path.to_str()?).ok()? {
            Node::Generated(_) => libc::DT_REG,
            _ => kind?,
        };
        Some(Entry { name: name.into(), inode: kernel_tree::inode(&path), kind })
    };
    names.into_iter().filter_map(entry).collect()
}

#[expect(unsafe_code, reason = "the standard library cannot list an open descriptor")]
fn read_sorted(directory: &mut File) -> Result<Vec<Entry>, Errno> {
    directory.rewind()?;
    let mut entries = Vec::new();
    let mut buffer = vec![0_u8; 32 << 10];
    loop {
        // SAFETY: the kernel writes at most `buffer.len()` bytes.
        let length =
            unsafe { libc::syscall(libc::SYS_getdents64, directory.as_raw_fd(), buffer.as_mut_ptr(), buffer.len()) };
        let mut records = &buffer[..usize::try_from(length).map_err(|_| Errno::last())?];
        if records.is_empty() {
            entries.sort_unstable();
            return Ok(entries);
        }
        while let Some(inode) = records.first_chunk() {
            let (record, rest) = records.split_at(u16::from_ne_bytes([records[16], records[17]]).into());
            let name = record[NAME..].iter().copied().take_while(|byte| *byte != 0).collect();
            entries.push(Entry { name, inode: u64::from_ne_bytes(*inode), kind: record[NAME - 1] });
            records = rest;
        }
    }
}
