//! The inodes and directory entries, in both their visible and their durable state.
//!
//! This module has the operations that programs call; [`durable`] makes their effects durable.

mod durable;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use nix::time::ClockId;

use crate::backing::{Backing, set_mode};
use crate::content::FileContent;
use crate::writeback_errors::WritebackErrors;

/// The inode of the root, which has no name.
pub(crate) const ROOT: u64 = 1;

/// The current time, from the coarse clock that Linux uses for files. Reading it needs no `rdtsc`, which traps in a
/// simulation.
pub(crate) fn file_time() -> SystemTime {
    ClockId::CLOCK_REALTIME_COARSE.now().map_or_else(|_| SystemTime::now(), |now| UNIX_EPOCH + now.into())
}

/// The name prefix of the harness's probe files. They are hidden from listings and counters, and exempt from torn
/// writes and bit flips.
pub const PROBE_PREFIX: &str = ".duress";

/// The probe file that verifies power losses. It is separate, because other faults may be probed before it is read back.
pub(crate) const CANARY_FILE: &str = ".duress-canary";

/// The maximum length of a name in bytes, as in other file systems.
const MAX_NAME: usize = 255;

/// The maximum directory depth.
const MAX_DEPTH: usize = 100;

/// The names in a directory.
pub(crate) type DirEntries = BTreeMap<OsString, u64>;

/// The inode of a directory, and a name in it.
pub(crate) type Entry = (u64, OsString);

/// A directory.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    pub(crate) parent: u64,
    pub(crate) entries: DirEntries,
    pub(crate) durable: DirEntries,
    /// The parent inode and name under which this directory is durable.
    pub(crate) durable_entry: Option<Entry>,
}

#[derive(Debug)]
pub(crate) enum InodeKind {
    File(FileContent),
    Directory(Directory),
    Link(PathBuf),
    /// A socket, a named pipe or a whiteout, with its `S_IFMT` bits. The kernel does its IO.
    Special(u32),
}

/// The ownership and permissions of an inode.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Owner {
    /// Permissions, without the type.
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
}

#[derive(Debug)]
pub(crate) struct Inode {
    pub(crate) kind: InodeKind,
    pub(crate) owner: Owner,
    pub(crate) accessed: SystemTime,
    pub(crate) modified: SystemTime,
    pub(crate) changed: SystemTime,
    /// The number of open handles.
    pub(crate) opens: u32,
    /// The visible link count.
    pub(crate) names: u32,
    /// The durable link count.
    pub(crate) durable_names: u32,
    /// Whether this is one of the harness's probe files.
    pub(crate) is_probe: bool,
    /// The directory and the name of each visible link.
    pub(crate) links: Vec<Entry>,
    /// The kinds of calls that programs have made on it, as a bit set.
    pub(crate) calls: u8,
    pub(crate) errors: WritebackErrors,
    /// The extended attributes.
    pub(crate) attributes: BTreeMap<OsString, Vec<u8>>,
    /// The open backing object, while the inode is in use.
    object: Option<File>,
}

impl Inode {
    pub(crate) fn new(kind: InodeKind, owner: Owner) -> Inode {
        let now = file_time();
        let accessed = now;
        let modified = now;
        let changed = now;
        Inode {
            kind,
            owner,
            accessed,
            modified,
            changed,
            opens: 0,
            names: 0,
            durable_names: 0,
            is_probe: false,
            links: Vec::new(),
            calls: 0,
            errors: WritebackErrors::default(),
            attributes: BTreeMap::new(),
            object: None,
        }
    }

    /// Updates the modification and change times.
    pub(crate) fn touch(&mut self) {
        let now = file_time();
        (self.modified, self.changed) = (now, now);
    }
}

/// All inodes of one disk.
#[derive(Debug)]
pub(crate) struct InodeTree {
    pub(crate) inodes: BTreeMap<u64, Inode>,
    pub(crate) backing: Backing,
    next: u64,
    /// The entries that changed since they were synced, each with the entries that a rename makes durable with it.
    changed: BTreeMap<Entry, BTreeSet<Entry>>,
}

impl InodeTree {
    /// Creates a tree with an empty root.
    pub(crate) fn new(backing: Backing, owner: Owner) -> InodeTree {
        let root = Directory { parent: ROOT, ..Directory::default() };
        let mut root = Inode::new(InodeKind::Directory(root), owner);
        (root.names, root.durable_names) = (1, 1);
        let inodes = BTreeMap::from([(ROOT, root)]);
        InodeTree { inodes, backing, next: ROOT + 1, changed: BTreeMap::new() }
    }

    pub(crate) fn inode(&self, inode: u64) -> nix::Result<&Inode> {
        self.inodes.get(&inode).ok_or(Errno::ENOENT)
    }

    pub(crate) fn inode_mut(&mut self, inode: u64) -> nix::Result<&mut Inode> {
        self.inodes.get_mut(&inode).ok_or(Errno::ENOENT)
    }

    pub(crate) fn directory(&self, inode: u64) -> nix::Result<&Directory> {
        match &self.inode(inode)?.kind {
            InodeKind::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    fn directory_mut(&mut self, inode: u64) -> nix::Result<&mut Directory> {
        match &mut self.inode_mut(inode)?.kind {
            InodeKind::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    /// The content of an inode, if it exists and is a file.
    pub(crate) fn file(&self, inode: u64) -> Option<&FileContent> {
        match &self.inodes.get(&inode)?.kind {
            InodeKind::File(content) => Some(content),
            _ => None,
        }
    }

    /// A file's content and its object.
    pub(crate) fn content(&mut self, inode: u64) -> nix::Result<(&mut FileContent, &File)> {
        let InodeTree { inodes, backing, .. } = self;
        let Inode { kind, object, .. } = inodes.get_mut(&inode).ok_or(Errno::ENOENT)?;
        match kind {
            InodeKind::File(content) => {
                let object = match object {
                    Some(object) => object,
                    None => object.insert(backing.object(inode)?),
                };
                Ok((content, object))
            }
            InodeKind::Directory(_) => Err(Errno::EISDIR),
            InodeKind::Link(_) | InodeKind::Special(_) => Err(Errno::EINVAL),
        }
    }

    pub(crate) fn lookup(&self, parent: u64, name: &OsStr) -> nix::Result<u64> {
        if name.len() > MAX_NAME {
            return Err(Errno::ENAMETOOLONG);
        }
        self.directory(parent)?.entries.get(name).copied().ok_or(Errno::ENOENT)
    }

    /// Allocates an inode without a name.
    pub(crate) fn add(&mut self, kind: InodeKind, owner: Owner) -> u64 {
        let inode = self.next;
        self.next += 1;
        self.inodes.insert(inode, Inode::new(kind, owner));
        inode
    }

    /// Creates an inode under a new name.
    pub(crate) fn make(&mut self, parent: u64, name: &OsStr, kind: InodeKind, owner: Owner) -> nix::Result<u64> {
        self.check_new(parent, name)?;
        let inode = self.make_unnamed(parent, kind, owner)?;
        let made = self.inode_mut(inode)?;
        (made.names, made.is_probe) = (1, is_probe_name(name));
        self.set_name(parent, name, Some(inode))?;
        Ok(inode)
    }

    /// Creates an inode without a name. It inherits the group of `parent` if that has the set-group-ID bit.
    pub(crate) fn make_unnamed(&mut self, parent: u64, mut kind: InodeKind, mut owner: Owner) -> nix::Result<u64> {
        let parent_owner = self.inode(parent)?.owner;
        if parent_owner.mode & libc::S_ISGID != 0 {
            owner.group = parent_owner.group;
        }
        let mut object = None;
        match &mut kind {
            InodeKind::File(_) => {
                let object = object.insert(self.backing.create(self.next)?);
                set_mode(object, owner.mode).map_err(|error| errno(&error))?;
            }
            InodeKind::Directory(directory) => {
                directory.parent = parent;
                owner.mode |= parent_owner.mode & libc::S_ISGID;
            }
            InodeKind::Link(_) | InodeKind::Special(_) => {}
        }
        let inode = self.add(kind, owner);
        self.inode_mut(inode)?.object = object;
        Ok(inode)
    }

    /// Points a name at an inode, or removes it. Link counts are the caller's job.
    fn set_name(&mut self, parent: u64, name: &OsStr, inode: Option<u64>) -> nix::Result<()> {
        let entries = &mut self.directory_mut(parent)?.entries;
        let previous = match inode {
            Some(inode) => entries.insert(name.to_owned(), inode),
            None => entries.remove(name),
        };
        if let Some(previous) = previous {
            self.inode_mut(previous)?.links.retain(|link| link.0 != parent || link.1 != name);
        }
        if let Some(inode) = inode {
            self.inode_mut(inode)?.links.push((parent, name.to_owned()));
        }
        for inode in inode.into_iter().chain(previous) {
            self.inode_mut(inode)?.changed = file_time();
        }
        self.inode_mut(parent)?.touch();
        self.note_change((parent, name.to_owned()));
        Ok(())
    }

    /// Gives a file another name.
    pub(crate) fn link(&mut self, inode: u64, parent: u64, name: &OsStr) -> nix::Result<()> {
        self.check_new(parent, name)?;
        if matches!(self.inode(inode)?.kind, InodeKind::Directory(_)) {
            return Err(Errno::EPERM);
        }
        self.inode_mut(inode)?.names += 1;
        self.set_name(parent, name, Some(inode))
    }

    /// Removes a name, of a directory or of anything else.
    pub(crate) fn unlink(&mut self, parent: u64, name: &OsStr, directory: bool) -> nix::Result<()> {
        let inode = self.lookup(parent, name)?;
        match (&self.inode(inode)?.kind, directory) {
            (InodeKind::Directory(_), false) => return Err(Errno::EISDIR),
            (InodeKind::Directory(gone), true) if !gone.entries.is_empty() => return Err(Errno::ENOTEMPTY),
            (InodeKind::File(_) | InodeKind::Link(_) | InodeKind::Special(_), true) => return Err(Errno::ENOTDIR),
            _ => {}
        }
        self.set_name(parent, name, None)?;
        self.inode_mut(inode)?.names -= 1;
        self.collect(inode)
    }

    /// Renames, replacing any existing entry.
    pub(crate) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr)) -> nix::Result<()> {
        let inode = self.lookup(from.0, from.1)?;
        let moved = matches!(self.inode(inode)?.kind, InodeKind::Directory(_));
        self.check_path(to.0, to.1)?;
        if moved && self.ancestors(to.0).any(|ancestors| ancestors == inode) {
            return Err(Errno::EINVAL);
        }
        if let Ok(target) = self.lookup(to.0, to.1) {
            if target == inode {
                return Ok(());
            }
            let replaced = matches!(self.inode(target)?.kind, InodeKind::Directory(_));
            match (moved, replaced) {
                (true, false) => return Err(Errno::ENOTDIR),
                (false, true) => return Err(Errno::EISDIR),
                _ => self.unlink(to.0, to.1, replaced)?,
            }
        }
        self.set_name(from.0, from.1, None)?;
        self.move_into(inode, to)?;
        // On btrfs, a file keeps its old name too if only its new directory is synced.
        if moved || from.0 == to.0 {
            self.tie(to, from)?;
        }
        self.tie(from, to)
    }

    /// Swaps two entries.
    pub(crate) fn exchange(&mut self, a: (u64, &OsStr), b: (u64, &OsStr)) -> nix::Result<()> {
        let at_a = self.lookup(a.0, a.1)?;
        let at_b = self.lookup(b.0, b.1)?;
        if self.ancestors(a.0).any(|ancestors| ancestors == at_b)
            || self.ancestors(b.0).any(|ancestors| ancestors == at_a)
        {
            return Err(Errno::EINVAL);
        }
        self.move_into(at_a, b)?;
        self.move_into(at_b, a)?;
        self.tie(a, b).and_then(|()| self.tie(b, a))
    }

    fn move_into(&mut self, inode: u64, to: (u64, &OsStr)) -> nix::Result<()> {
        if let Ok(directory) = self.directory_mut(inode) {
            directory.parent = to.0;
        }
        self.set_name(to.0, to.1, Some(inode))
    }

    pub(crate) fn open(&mut self, inode: u64) -> nix::Result<()> {
        self.inode_mut(inode)?.opens += 1;
        Ok(())
    }

    pub(crate) fn close(&mut self, inode: u64) -> nix::Result<()> {
        let closed = self.inode_mut(inode)?;
        closed.opens = closed.opens.saturating_sub(1);
        self.release_object(inode);
        self.collect(inode)
    }

    /// Closes the object of an inode that isn't open.
    pub(crate) fn release_object(&mut self, inode: u64) {
        if let Some(inode) = self.inodes.get_mut(&inode)
            && inode.opens == 0
        {
            inode.object = None;
        }
    }

    /// The path of a name in a directory, unless that directory has been removed.
    pub(crate) fn path_in(&self, parent: u64, name: &OsStr) -> Option<PathBuf> {
        let mut names = vec![name];
        for directory in self.ancestors(parent).filter(|directory| *directory != ROOT) {
            names.push(&self.inodes.get(&directory)?.links.first()?.1);
        }
        Some(names.into_iter().rev().collect())
    }

    /// A directory and its ancestors up to the root.
    pub(crate) fn ancestors(&self, inode: u64) -> impl Iterator<Item = u64> {
        std::iter::successors(Some(inode), |at| match *at {
            ROOT => None,
            at => self.directory(at).ok().map(|directory| directory.parent),
        })
    }

    fn check_new(&self, parent: u64, name: &OsStr) -> nix::Result<()> {
        if self.directory(parent)?.entries.contains_key(name) {
            return Err(Errno::EEXIST);
        }
        // A removed directory may still be a working directory, but accepts no new entries.
        if self.inode(parent)?.names == 0 {
            return Err(Errno::ENOENT);
        }
        self.check_path(parent, name)
    }

    /// Whether the path to `name` in `parent` is short enough.
    fn check_path(&self, parent: u64, name: &OsStr) -> nix::Result<()> {
        if name.len() > MAX_NAME || self.ancestors(parent).nth(MAX_DEPTH).is_some() {
            return Err(Errno::ENAMETOOLONG);
        }
        Ok(())
    }

    /// Frees an inode if it is unreachable, along with any children that only it references.
    fn collect(&mut self, inode: u64) -> nix::Result<()> {
        let mut stack = vec![inode];
        while let Some(at) = stack.pop() {
            let Some(inode) = self.inodes.get_mut(&at).filter(|inode| inode.names == 0 && inode.opens == 0) else {
                continue;
            };
            // Its unsynced data can no longer be read or synced.
            if let InodeKind::File(content) = &mut inode.kind {
                content.discard_unsynced();
            }
            inode.object = None;
            if inode.durable_names > 0 {
                continue;
            }
            match self.inodes.remove(&at).map(|inode| inode.kind) {
                Some(InodeKind::File(_)) => self.backing.remove(at)?,
                Some(InodeKind::Directory(directory)) => {
                    for child in directory.durable.into_values() {
                        let inode = self.inode_mut(child)?;
                        inode.durable_names -= 1;
                        if let InodeKind::Directory(directory) = &mut inode.kind {
                            directory.durable_entry = None;
                        }
                        stack.push(child);
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Whether a name belongs to one of the harness's probe files.
pub(crate) fn is_probe_name(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(PROBE_PREFIX.as_bytes())
}

/// The errno of an I/O error, or `EIO` if it has none.
pub(crate) fn errno(error: &std::io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(libc::EIO))
}
