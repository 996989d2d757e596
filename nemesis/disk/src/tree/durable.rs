//! The durable names, which the backing directory mirrors.
//!
//! A sync of a directory makes its entries durable, and only those of other directories without which the result would
//! not be a consistent file system. Permissions and owners are durable at once.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::mem::take;
use std::path::{Path, PathBuf};

use super::{Entry, Inode, InodeKind, InodeTree, ROOT};

/// Beyond this many unsynced entries, a rename makes all of them durable.
const MAX_CHANGED: usize = 1 << 18;

impl InodeTree {
    /// The durable and the visible inode of an entry.
    fn versions(&self, (parent, name): &Entry) -> [Option<u64>; 2] {
        let Ok(directory) = self.directory(*parent) else { return [None; 2] };
        [&directory.durable, &directory.entries].map(|entries| entries.get(name).copied())
    }

    /// Records a change of an entry. A temporary file leaves no record.
    pub(super) fn note_change(&mut self, entry: Entry) {
        let [durable, visible] = self.versions(&entry);
        if durable != visible {
            self.changed.entry(entry).or_default();
        } else if self.changed.get(&entry).is_some_and(BTreeSet::is_empty) {
            self.changed.remove(&entry);
        }
    }

    /// Makes a rename atomic: `entry` does not become durable without `other`.
    pub(super) fn tie(&mut self, entry: (u64, &OsStr), other: (u64, &OsStr)) -> nix::Result<()> {
        self.changed.entry((entry.0, entry.1.into())).or_default().insert((other.0, other.1.into()));
        if self.changed.len() > MAX_CHANGED { self.sync_all_names() } else { Ok(()) }
    }

    fn changed_in(&self, directory: u64) -> impl Iterator<Item = Entry> {
        let all_names = (directory, OsString::new())..(directory + 1, OsString::new());
        self.changed.range(all_names).map(|(entry, _)| entry.clone())
    }

    /// Makes all names durable.
    pub(crate) fn sync_all_names(&mut self) -> nix::Result<()> {
        let entries = take(&mut self.changed).into_keys().collect();
        self.persist(entries)
    }

    /// Makes the names in a directory durable.
    pub(crate) fn sync_names_in(&mut self, directory: u64) -> nix::Result<()> {
        let mut waiting = Vec::from_iter(self.changed_in(directory));
        let mut entries = Vec::new();
        while let Some(entry) = waiting.pop() {
            if let Some(tied) = self.changed.remove(&entry) {
                waiting.extend(self.prerequisites(&entry, !tied.is_empty()));
                waiting.extend(tied);
                entries.push(entry);
            }
        }
        self.persist(entries)
    }

    /// The entries that must be durable no later than this one.
    fn prerequisites(&self, entry: &Entry, is_renamed: bool) -> Vec<Entry> {
        let [old, new] = self.versions(entry);
        let mut needed = Vec::new();
        let links =
            |directory| self.ancestors(directory).filter_map(|one| Some((one, self.inode(one).ok()?.links.first()?)));
        if let Some((number, old)) = old.and_then(|old| Some((old, self.inode(old).ok()?))) {
            // A directory is empty before it is removed, so files that were moved out of it survive.
            needed.extend(self.changed_in(number).filter(|_| old.names == 0));
            // A moved inode stays reachable, even if its new directory is new.
            let homes = old.links.iter().filter(|link| link.0 != entry.0 && is_renamed);
            needed.extend(homes.flat_map(|link| links(link.0)).map(|(_, link)| link.clone()));
        }
        // Otherwise a directory could end up inside itself.
        if new.is_some_and(|new| self.directory(new).is_ok()) {
            let is_durable = |ancestor: u64| self.inode(ancestor).is_ok_and(|ancestor| ancestor.durable_names > 0);
            needed.extend(links(entry.0).filter(|(ancestor, _)| is_durable(*ancestor)).map(|(_, link)| link.clone()));
        }
        needed
    }

    /// Makes the visible state of these entries durable.
    fn persist(&mut self, entries: Vec<Entry>) -> nix::Result<()> {
        let mut changes: Vec<_> = entries.into_iter().map(|entry| (self.versions(&entry), entry)).collect();
        changes.retain(|([old, new], _)| old != new);
        // Directories leave their places first, so that the durable tree never has a cycle. Files leave last, so that
        // they keep a name if this process is killed.
        for (versions, entry) in &changes {
            if versions.iter().flatten().any(|inode| self.file(*inode).is_none()) {
                self.set_durable(entry, None)?;
            }
        }
        changes.sort_by_key(|([_, new], _)| new.is_none());
        changes.iter().try_for_each(|([_, new], entry)| self.set_durable(entry, *new))?;
        changes.iter().filter_map(|([old, _], _)| *old).try_for_each(|old| self.collect(old))
    }

    /// Changes one durable entry. Only a file can replace an existing inode, which must also be a file.
    fn set_durable(&mut self, entry: &Entry, new: Option<u64>) -> nix::Result<()> {
        let (parent, name) = entry;
        let durable = &mut self.directory_mut(*parent)?.durable;
        let old = match new {
            Some(new) => durable.insert(name.clone(), new),
            None => durable.remove(name),
        };
        for (inode, change, home) in [(old, -1, None), (new, 1, Some(entry))] {
            let Some(inode) = inode.and_then(|inode| self.inodes.get_mut(&inode)) else { continue };
            inode.durable_names = inode.durable_names.saturating_add_signed(change);
            if let InodeKind::Directory(directory) = &mut inode.kind {
                directory.durable_entry = home.cloned();
            }
        }
        match (self.durable_path(*parent), new) {
            (Some(path), Some(new)) => self.materialize(&path.join(name), new),
            (Some(path), None) if old.is_some() => self.backing.remove_path(&path.join(name)),
            _ => Ok(()),
        }
    }

    /// Writes an inode's durable state to the backing directory, recursively.
    fn materialize(&self, path: &Path, inode: u64) -> nix::Result<()> {
        let mut stack = vec![(path.to_path_buf(), inode)];
        while let Some((path, inode)) = stack.pop() {
            let Inode { kind, owner, .. } = self.inode(inode)?;
            match kind {
                InodeKind::File(_) => self.backing.link(inode, &path)?,
                InodeKind::Link(target) => self.backing.make_link(target, &path)?,
                InodeKind::Special(file_type) => self.backing.make_special(&path, *file_type, owner.mode)?,
                InodeKind::Directory(directory) => {
                    self.backing.make_directory(&path, owner.mode)?;
                    stack.extend(directory.durable.iter().map(|(name, child)| (path.join(name), *child)));
                }
            }
        }
        Ok(())
    }

    /// The path of a directory in the backing directory, if all of it is durable.
    pub(crate) fn durable_path(&self, inode: u64) -> Option<PathBuf> {
        let mut names = Vec::new();
        let mut at = inode;
        while at != ROOT {
            let (parent, name) = self.directory(at).ok()?.durable_entry.as_ref()?;
            names.push(name);
            at = *parent;
        }
        Some(names.into_iter().rev().collect())
    }

    /// Reverts to the durable state and closes all files. Returns the entries that this has changed.
    pub(crate) fn revert_to_durable(&mut self) -> nix::Result<Vec<Entry>> {
        let mut reverted = Vec::new();
        self.changed.clear();
        for (number, inode) in &mut self.inodes {
            (inode.names, inode.durable_names, inode.opens) = (0, 0, 0);
            (inode.object, inode.errors) = Default::default();
            inode.links.clear();
            match &mut inode.kind {
                InodeKind::File(content) => content.discard_unsynced(),
                InodeKind::Directory(directory) => {
                    let all: BTreeSet<&OsString> = directory.entries.keys().chain(directory.durable.keys()).collect();
                    for name in all {
                        if directory.entries.get(name) != directory.durable.get(name) {
                            reverted.push((*number, name.clone()));
                        }
                    }
                    directory.entries = directory.durable.clone();
                }
                InodeKind::Link(_) | InodeKind::Special(_) => {}
            }
        }
        let mut stack = vec![ROOT];
        while let Some(at) = stack.pop() {
            for (name, child) in self.directory(at)?.durable.clone() {
                let inode = self.inode_mut(child)?;
                inode.links.push((at, name));
                (inode.names, inode.durable_names) = (inode.names + 1, inode.durable_names + 1);
                if let InodeKind::Directory(directory) = &mut inode.kind {
                    directory.parent = at;
                    stack.push(child);
                }
            }
        }
        let root = self.inode_mut(ROOT)?;
        (root.names, root.durable_names) = (1, 1);
        let unreachable: Vec<u64> =
            self.inodes.iter().filter(|(_, inode)| inode.names == 0).map(|(number, _)| *number).collect();
        for inode in unreachable {
            if let Some(Inode { kind: InodeKind::File(_), .. }) = self.inodes.remove(&inode) {
                self.backing.remove(inode)?;
            }
        }
        Ok(reverted)
    }

    /// The inodes of all durably named files, by path.
    pub(crate) fn durable_files(&self) -> BTreeMap<PathBuf, u64> {
        let mut files = BTreeMap::new();
        let mut stack = vec![(PathBuf::new(), ROOT)];
        while let Some((path, inode)) = stack.pop() {
            match self.inodes.get(&inode).map(|inode| &inode.kind) {
                Some(InodeKind::File(_)) => drop(files.insert(path, inode)),
                Some(InodeKind::Directory(directory)) => {
                    stack.extend(directory.durable.iter().map(|(name, child)| (path.join(name), *child)));
                }
                _ => {}
            }
        }
        files
    }
}
