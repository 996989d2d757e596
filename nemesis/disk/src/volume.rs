//! A disk without its mount: the effect of each file system call under the active fault conditions.

mod direct;
mod durability;
mod files;
mod flip;
mod handles;
pub(crate) mod layer;
mod power;
mod rules;
mod simulated;
mod syncs;
#[cfg(test)]
mod tests;

use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::{fs, io};

use duress_deploy_api::disks::DiskEffect;
pub use duress_deploy_api::disks::{
    DiskConditions, DiskCounters, FlippedBit, LossReport, LossTotals, LostChange, LostPath, Model, PowerCut,
    SyncBehavior,
};
use nix::errno::Errno;

use crate::DiskError;
use crate::backing::{Backing, set_mode};
use crate::content::FileContent;
use crate::tree::{Directory, InodeKind, InodeTree, Owner, ROOT, errno, file_time, is_probe_name};
pub use direct::{DirectCall, DirectCalls, DirectOperation};
pub use durability::InterruptedWrite;
use durability::{Metadata, Pending};
use handles::Handles;
use rules::{Rules, Subject};
use simulated::Simulation;
pub use simulated::VirtualClock;
pub(crate) use syncs::SyncRequest;

/// The state of a disk.
#[derive(Debug)]
pub(crate) struct Volume {
    pub(crate) tree: InodeTree,
    pub(crate) conditions: DiskConditions,
    pub(crate) counters: DiskCounters,
    pub(crate) model: Model,
    /// Attempts of programs to write, resize, create, rename or remove a file.
    pub(crate) modifications: u64,
    /// Whether the harness is accessing the files. Background writeback waits meanwhile, and no rule applies.
    pub(crate) maintenance: bool,
    /// Whether the disk holds the writable layer of a container.
    pub(crate) has_layer: bool,
    rules: Rules,
    pending: Pending,
    handles: Handles,
    unsynced: u64,
    /// The flipped bits that have been neither restored nor overwritten.
    flips: Vec<FlippedBit>,
    simulation: Option<Simulation>,
    /// The calls that a simulator completes without FUSE, if it does.
    pub(crate) direct_calls: Option<Box<dyn DirectCalls>>,
}

impl Volume {
    /// Opens a volume whose durable state is the directory's contents. Device nodes are skipped.
    pub(crate) fn open(directory: &Path) -> Result<Volume, DiskError> {
        let owner = |metadata: &fs::Metadata| Owner {
            mode: metadata.mode() & 0o7777,
            user: metadata.uid(),
            group: metadata.gid(),
        };
        let metadata = fs::metadata(directory).map_err(DiskError::io("inspect", directory))?;
        let mut tree = InodeTree::new(Backing::open(directory)?, owner(&metadata));
        let mut stack = vec![(ROOT, PathBuf::new())];
        while let Some((parent, relative)) = stack.pop() {
            let path = directory.join(&relative);
            for entry in fs::read_dir(&path).map_err(DiskError::io("read", &path))? {
                let entry = entry.map_err(DiskError::io("read", &path))?;
                let metadata = entry.metadata().map_err(DiskError::io("inspect", entry.path()))?;
                let relative = relative.join(entry.file_name());
                let kind = if metadata.is_file() {
                    InodeKind::File(FileContent::durable(metadata.len()))
                } else if metadata.is_dir() {
                    let home = Some((parent, entry.file_name()));
                    InodeKind::Directory(Directory { parent, durable_entry: home, ..Directory::default() })
                } else if metadata.is_symlink() {
                    InodeKind::Link(fs::read_link(entry.path()).map_err(DiskError::io("read", entry.path()))?)
                } else if metadata.file_type().is_socket() || metadata.file_type().is_fifo() {
                    InodeKind::Special(metadata.mode() & libc::S_IFMT)
                } else {
                    continue;
                };
                let file = metadata.is_file();
                let inode = tree.adopt(parent, entry.file_name(), kind, owner(&metadata));
                if let (Ok(adopted), Ok(modified)) = (tree.inode_mut(inode), metadata.modified()) {
                    adopted.modified = modified;
                }
                if file {
                    let adopted = tree.backing.adopt(inode, &relative);
                    adopted.map_err(|errno| DiskError::io("link", entry.path())(errno.into()))?;
                } else if metadata.is_dir() {
                    stack.push((inode, relative));
                }
            }
        }
        Ok(Volume {
            has_layer: tree.lookup(ROOT, layer::LAYER.as_ref()).is_ok(),
            tree,
            conditions: DiskConditions::default(),
            counters: DiskCounters::default(),
            model: Model::default(),
            modifications: 0,
            maintenance: false,
            rules: Rules::default(),
            pending: Pending::default(),
            handles: Handles::default(),
            unsynced: 0,
            flips: Vec::new(),
            simulation: None,
            direct_calls: None,
        })
    }

    /// Removes the probe files, makes everything else durable, and releases the directory.
    pub(crate) fn close(mut self) -> io::Result<()> {
        self.suspend_direct_calls();
        self.apply_all_pages();
        let names = self.tree.directory(ROOT)?.entries.keys().filter(|name| is_probe_name(name)).cloned();
        for name in names.collect::<Vec<_>>() {
            self.tree.unlink(ROOT, &name, false)?;
        }
        let inodes: Vec<u64> = self.tree.inodes.keys().copied().collect();
        for inode in inodes {
            match self.tree.inodes.get(&inode).map(|inode| &inode.kind) {
                Some(InodeKind::File(content)) if content.has_pending_layout() || content.unsynced() > 0 => {
                    let (content, object) = self.tree.content(inode)?;
                    content.write_back(object)?;
                    self.tree.release_object(inode);
                }
                _ => {}
            }
        }
        self.tree.sync_all_names()?;
        self.tree.backing.close()
    }

    /// Increments a counter, unless the inode is a probe file.
    pub(crate) fn count(&mut self, inode: u64, counter: impl FnOnce(&mut DiskCounters) -> &mut u64) {
        if self.tree.inode(inode).is_ok_and(|inode| !inode.is_probe) {
            *counter(&mut self.counters) += 1;
        }
    }

    /// Fails with `EROFS` if a change meets a read-only disk. The failure is counted for `inode`.
    fn check_writable(&mut self, inode: u64, subjects: &[Subject<'_>]) -> nix::Result<()> {
        if self.is_selected(DiskEffect::ReadOnly, subjects) || self.conditions.read_only {
            self.count(inode, |counters| &mut counters.read_only);
            return Err(Errno::EROFS);
        }
        Ok(())
    }

    /// Fails with `ENOSPC` if a change that needs space meets a full disk.
    fn check_space(&mut self, inode: u64, subjects: &[Subject<'_>]) -> nix::Result<()> {
        if self.is_selected(DiskEffect::NoSpace, subjects) || self.conditions.full {
            self.count(inode, |counters| &mut counters.no_space);
            return Err(Errno::ENOSPC);
        }
        Ok(())
    }

    /// Fails if the creation of a name or a file meets a read-only or full disk.
    fn check_creation(&mut self, parent: u64, subject: Subject<'_>) -> nix::Result<()> {
        self.check_writable(parent, &[subject])?;
        self.check_space(parent, &[subject])
    }

    /// Whether an inode belongs to the harness's probes.
    pub(crate) fn is_probe(&self, inode: u64) -> bool {
        self.tree.inode(inode).is_ok_and(|inode| inode.is_probe)
    }

    /// Notes an attempt to change a name.
    fn name_changes(&mut self, name: &OsStr) {
        self.modifications += u64::from(!is_probe_name(name));
        self.pending.metadata_changed(self.now());
    }

    /// Creates a file, a directory, a link, a socket or a pipe.
    pub(crate) fn make(&mut self, parent: u64, name: &OsStr, kind: InodeKind, owner: Owner) -> nix::Result<u64> {
        // Empty directories, such as the mount points of a container's volumes, store no data.
        let subject = if let InodeKind::Directory(_) = kind {
            self.pending.metadata_changed(self.now());
            Subject::Inode(parent)
        } else {
            self.name_changes(name);
            Subject::Name(parent, name)
        };
        self.check_creation(parent, subject)?;
        let made = self.tree.make(parent, name, kind, owner)?;
        [DiskEffect::ReadOnly, DiskEffect::NoSpace].into_iter().for_each(|effect| self.note_call(effect, made));
        self.journal(made, Metadata::Layout);
        Ok(made)
    }

    /// Creates a file without a name, for `O_TMPFILE`.
    pub(crate) fn make_unnamed(&mut self, parent: u64, owner: Owner) -> nix::Result<u64> {
        self.check_creation(parent, Subject::Inode(parent))?;
        let made = self.tree.make_unnamed(parent, InodeKind::File(FileContent::default()), owner)?;
        self.journal(made, Metadata::Layout);
        Ok(made)
    }

    /// Gives a file another name.
    pub(crate) fn link(&mut self, inode: u64, parent: u64, name: &OsStr) -> nix::Result<()> {
        self.name_changes(name);
        self.check_creation(parent, Subject::Name(parent, name))?;
        self.tree.link(inode, parent, name)?;
        self.journal(inode, Metadata::Attributes);
        Ok(())
    }

    /// Removes a name.
    pub(crate) fn unlink(&mut self, parent: u64, name: &OsStr, directory: bool) -> nix::Result<()> {
        self.name_changes(name);
        self.check_writable(parent, &[if directory { Subject::Inode(parent) } else { Subject::Name(parent, name) }])?;
        let inode = self.tree.lookup(parent, name)?;
        self.journal(inode, Metadata::Attributes);
        self.tree.unlink(parent, name, directory)?;
        self.forget_if_gone(inode);
        Ok(())
    }

    /// Follows a file that has lost a name or a handle. The changes of one that no longer exists are no longer tracked.
    fn forget_if_gone(&mut self, inode: u64) {
        let Ok(file) = self.tree.inode(inode) else {
            self.handles.set_unnamed(inode, false);
            return self.pending.forget(inode);
        };
        self.handles.set_unnamed(inode, file.names == 0 && file.opens > 0);
    }

    /// Renames, with the flags of `renameat2`.
    pub(crate) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr), flags: u32) -> nix::Result<()> {
        self.name_changes(to.1);
        let inode = self.tree.lookup(from.0, from.1)?;
        let replaced = self.tree.lookup(to.0, to.1).ok();
        let names = [Subject::Name(from.0, from.1), Subject::Name(to.0, to.1)];
        let directory = [Subject::Inode(inode)];
        self.check_writable(from.0, if self.tree.directory(inode).is_ok() { &directory } else { &names })?;
        match flags {
            libc::RENAME_EXCHANGE => self.tree.exchange(from, to)?,
            libc::RENAME_NOREPLACE if replaced.is_some() => return Err(Errno::EEXIST),
            0 | libc::RENAME_NOREPLACE => self.tree.rename(from, to)?,
            libc::RENAME_WHITEOUT if self.has_layer => {
                self.tree.rename(from, to).and_then(|()| self.leave_whiteout(from))?
            }
            _ => return Err(Errno::EINVAL),
        }
        self.journal(inode, Metadata::Attributes);
        let Some(replaced) = replaced else { return Ok(()) };
        self.journal(replaced, Metadata::Attributes);
        self.forget_if_gone(replaced);
        if flags == 0 { self.write_back_replacement(inode) } else { Ok(()) }
    }

    /// Changes permissions or owners.
    pub(crate) fn set_owner(&mut self, inode: u64, update: impl FnOnce(&mut Owner)) -> nix::Result<()> {
        self.check_writable(inode, &[Subject::Inode(inode)])?;
        self.journal(inode, Metadata::Attributes);
        let changed = self.tree.inode_mut(inode)?;
        update(&mut changed.owner);
        changed.changed = file_time();
        let mode = changed.owner.mode;
        if matches!(changed.kind, InodeKind::File(_)) {
            let (_, object) = self.tree.content(inode)?;
            set_mode(object, mode).map_err(|error| errno(&error))?;
            self.tree.release_object(inode);
        } else if let Some(path) = self.tree.durable_path(inode) {
            self.tree.backing.set_directory_mode(&path, mode)?;
        }
        Ok(())
    }

    /// Modifies a file's content, unless the file is gone, and updates the count of unsynced bytes.
    fn modify_content<T: Default>(
        &mut self,
        inode: u64,
        work: impl FnOnce(&mut FileContent, &fs::File) -> io::Result<T>,
    ) -> nix::Result<T> {
        let Some(before) = self.tree.file(inode).map(FileContent::unsynced) else { return Ok(T::default()) };
        let (content, object) = self.tree.content(inode)?;
        let result = work(content, object).map_err(|error| errno(&error));
        self.unsynced = (self.unsynced + content.unsynced()).saturating_sub(before);
        if content.has_pending_layout() {
            self.journal(inode, Metadata::Layout);
        }
        self.tree.release_object(inode);
        result
    }

    /// The durable content of a file with a durable name.
    pub(crate) fn durable(&self, path: &Path) -> nix::Result<Option<Vec<u8>>> {
        match self.tree.backing.open_durable(path) {
            Ok(mut file) => {
                let mut bytes = Vec::new();
                file.read_to_end(&mut bytes).map_err(|error| errno(&error))?;
                Ok(Some(bytes))
            }
            Err(Errno::ENOENT) => Ok(None),
            Err(errno) => Err(errno),
        }
    }
}

impl InodeTree {
    /// Adds an entry that already exists in the backing directory.
    fn adopt(&mut self, parent: u64, name: OsString, kind: InodeKind, owner: Owner) -> u64 {
        let inode = self.add(kind, owner);
        if let Some(made) = self.inodes.get_mut(&inode) {
            (made.names, made.durable_names, made.is_probe) = (1, 1, is_probe_name(&name));
            made.links.push((parent, name.clone()));
        }
        if let Some(InodeKind::Directory(directory)) = self.inodes.get_mut(&parent).map(|parent| &mut parent.kind) {
            directory.entries.insert(name.clone(), inode);
            directory.durable.insert(name, inode);
        }
        inode
    }
}
