//! Descriptor tables, in two levels.

use crate::abi::EBADF;
use crate::shared::shared;
use crate::slab::Id;
use crate::{Call, Errno, FileId, Kernel, Machine, ProcessId};

const WIDTH: usize = 256;
/// Descriptors from this number on cannot be simulated.
pub const MAX_DESCRIPTORS: usize = WIDTH * WIDTH;

shared! {
    /// The descriptors of one or more processes.
    pub(crate) struct Table {
        processes: u32,
        leaves: [Option<Id<Leaf>>; WIDTH],
    }
}

shared! {
    /// The files of consecutive descriptors.
    pub(crate) struct Leaf {
        files: [Option<FileId>; WIDTH],
    }
}

impl Kernel {
    /// Creates an empty table, or shares or copies that of a parent.
    pub(crate) fn inherit_table(&mut self, parent: Option<Id<Table>>, shares: bool) -> Result<Id<Table>, Errno> {
        if let Some(table) = parent.filter(|_| shares) {
            self.tables[table].processes += 1;
            return Ok(table);
        }
        let mut leaves = parent.map_or([None; WIDTH], |table| self.tables[table].leaves);
        for leaf in leaves.iter_mut().flatten() {
            let files = self.leaves[*leaf].files;
            let copy = self.leaves.insert(Leaf { files });
            *leaf = self.allocated(copy)?;
            files.into_iter().flatten().for_each(|file| self.retain(file));
        }
        let table = self.tables.insert(Table { processes: 1, leaves });
        self.allocated(table)
    }

    pub(crate) fn release_table(&mut self, id: Id<Table>) {
        let table = &mut self.tables[id];
        table.processes -= 1;
        if table.processes == 0 {
            for leaf in table.leaves.into_iter().flatten() {
                self.leaves[leaf].files.into_iter().flatten().for_each(|file| self.release(file));
                self.leaves.remove(leaf);
            }
            self.tables.remove(id);
        }
    }

    /// Gives a process a table of its own, if it shares one.
    pub fn unshare_table(&mut self, process: ProcessId) -> Result<(), Errno> {
        let shared = self.processes[process].table;
        if self.tables[shared].processes > 1 {
            self.processes[process].table = self.inherit_table(Some(shared), false)?;
            self.release_table(shared);
        }
        Ok(())
    }

    /// The file behind a descriptor, if the table has it.
    pub fn lookup(&self, process: ProcessId, fd: i32) -> Option<FileId> {
        let fd = usize::try_from(fd).ok()?;
        let table = &self.tables[self.processes[process].table];
        self.leaves[(*table.leaves.get(fd / WIDTH)?)?].files[fd % WIDTH]
    }

    /// The descriptors that a process's table has, in ascending order.
    pub fn descriptors(&self, process: ProcessId) -> impl Iterator<Item = i32> {
        let leaves = self.tables[self.processes[process].table].leaves.iter().enumerate();
        leaves.filter_map(|(high, leaf)| Some((high, &self.leaves[(*leaf)?].files))).flat_map(|(high, files)| {
            (0..WIDTH).filter(|low| files[*low].is_some()).map(move |low| (high * WIDTH + low) as i32)
        })
    }

    /// Sets or clears the file behind a descriptor.
    pub fn install(&mut self, process: ProcessId, fd: i32, file: Option<FileId>) -> Result<(), Errno> {
        if self.lookup(process, fd) == file {
            return Ok(());
        }
        let fd = self.allocated(Some(fd as usize).filter(|fd| *fd < MAX_DESCRIPTORS))?;
        let table = self.processes[process].table;
        let leaf = self.tables[table].leaves[fd / WIDTH].or_else(|| self.leaves.insert(Leaf { files: [None; WIDTH] }));
        self.tables[table].leaves[fd / WIDTH] = leaf;
        let leaf = self.allocated(leaf)?;
        let old = core::mem::replace(&mut self.leaves[leaf].files[fd % WIDTH], file);
        file.into_iter().for_each(|file| self.retain(file));
        old.into_iter().for_each(|old| self.release(old));
        Ok(())
    }

    /// The file behind one of the caller's descriptors, which is entered into the table if necessary.
    pub fn resolve(&mut self, machine: &mut impl Machine, call: &Call, fd: i32) -> Result<FileId, Errno> {
        match self.lookup(self.threads[call.thread].process, fd) {
            Some(file) => Ok(file),
            None if fd < 0 => Err(EBADF),
            None => machine.adopt(self, call, fd),
        }
    }

    /// The file of a call's first argument, if the table has it. A call that has blocked keeps its file; see close(2).
    pub fn file_of(&self, call: &Call) -> Option<FileId> {
        let thread = &self.threads[call.thread];
        thread.pinned.or_else(|| self.lookup(thread.process, call.args[0] as i32))
    }

    /// Keeps `file` as the file of a call that is about to block.
    pub fn pin(&mut self, call: &Call, file: FileId) {
        if self.threads[call.thread].pinned.is_none() {
            self.threads[call.thread].pinned = Some(file);
            self.retain(file);
        }
    }
}
