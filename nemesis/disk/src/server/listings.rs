//! Reads directories.

use std::collections::BTreeMap;
use std::ffi::OsString;

use fuser::{FileType, INodeNo, ReplyDirectory};

use super::lookups::file_type;
use crate::tree::is_probe_name;
use crate::volume::Volume;

/// For each open directory by handle, the names when reading began. Offsets are positions in this snapshot, so
/// concurrent changes to the directory neither skip nor repeat an entry.
#[derive(Default)]
pub(super) struct Listings(BTreeMap<u64, Vec<OsString>>);

impl Listings {
    /// Adds the entries from `offset` on to `reply`, until it is full.
    pub(super) fn read(
        &mut self,
        volume: &Volume,
        inode: u64,
        handle: u64,
        offset: u64,
        reply: &mut ReplyDirectory,
    ) -> nix::Result<()> {
        let names = self.0.entry(handle).or_default();
        let directory = volume.tree.directory(inode)?;
        if offset == 0 || names.is_empty() {
            let visible = directory.entries.keys().filter(|name| !is_probe_name(name)).cloned();
            *names = [".".into(), "..".into()].into_iter().chain(visible).collect();
        }
        for (position, name) in names.iter().enumerate().skip(offset as usize) {
            let entry = match position {
                0 => Some(&inode),
                1 => Some(&directory.parent),
                _ => directory.entries.get(name),
            };
            let Some(&entry) = entry else { continue };
            let kind = volume.tree.inode(entry).map_or(FileType::Directory, |entry| file_type(&entry.kind));
            let is_full = reply.add(INodeNo(entry), position as u64 + 1, kind, name);
            if is_full {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn close(&mut self, handle: u64) {
        self.0.remove(&handle);
    }
}
