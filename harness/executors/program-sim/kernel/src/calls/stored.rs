//! The common cases of reading, writing and syncing [stored files](crate::Stored). The other cases go to the supervisor:
//! generated files, slow disks and synchronous writes.

use super::transfer::Buffers;
use crate::Maybe::Just;
use crate::abi::*;
use crate::{AccessKind, Call, Errno, FileId, FileName, Interrupt, Kernel, Machine, Outcome, Stored, Wait};

/// A longer path gets a wrong name in the journal.
const MAX_PATH_BYTES: usize = 1024;

impl Kernel {
    /// The name of the file in a call's first argument.
    fn name_of(&self, machine: &impl Machine, call: &Call) -> FileName {
        let mut path = [0; MAX_PATH_BYTES];
        let length = machine.path_of(call.args[0] as i32, &mut path);
        self.storage.name_in(&path[..length])
    }

    /// Handles a call that works on any file.
    pub(super) fn access(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let id = self.file_of(call).map_or_else(|| self.resolve(machine, call, call.args[0] as i32), Ok)?;
        if self.storage.is_journal_full() {
            machine.require_supervisor()?;
        }
        match (self.files[id].stored.get(), call.number) {
            (Some(file), _) if call.is_free && !self.needs_model(file) => {
                Ok(self.transfer_stored(machine, call, id, file))
            }
            // A subsystem that parks a call sets its progress.
            (Some(_), _) if call.progress != 0 => Ok(Outcome::Next),
            (Some(file), _) if self.needs_model(file) => Ok(Outcome::Next),
            (Some(_), WRITE | WRITEV | PWRITE64 | PWRITEV | FSYNC | FDATASYNC) if self.storage.inspects_changes => {
                Ok(Outcome::Next)
            }
            (Some(file), FSYNC | FDATASYNC) => Ok(self.sync(machine, call, file)),
            (Some(file), _) => Ok(self.transfer_stored(machine, call, id, file)),
            (None, READ | READV) => self.receive(machine, call),
            (None, WRITE | WRITEV) => self.send(machine, call),
            (None, _) => Ok(Outcome::Next),
        }
    }

    fn needs_model(&self, file: Stored) -> bool {
        file.inode.device == self.storage.memfd_device || self.storage.is_slow(file.inode.device)
    }

    fn transfer_stored(&mut self, machine: &impl Machine, call: &Call, id: FileId, file: Stored) -> Outcome {
        let is_write = matches!(call.number, WRITE | WRITEV | PWRITE64 | PWRITEV);
        if file.is_directory || is_write && file.syncs_writes {
            return Outcome::Next;
        }
        let Ok(Some(buffers)) = Buffers::of(machine, call) else { return Outcome::Next };
        // Writes to standard output and standard error fire no trap.
        if is_write && self.storage.records_syncs && !file.is_named && !matches!(call.args[0] as i32, 1 | 2) {
            self.files[id].stored = Just(Stored { is_named: true, ..file });
            self.storage.record(call, file.inode, AccessKind::Name(self.name_of(machine, call)));
        }
        let kind = if is_write { AccessKind::Write } else { AccessKind::Read };
        self.storage.record(call, file.inode, kind(buffers.length as u64));
        self.disturb_storage();
        if !is_write {
            return Outcome::Native;
        }
        self.announce_write(file.inode);
        self.complete_write(machine, call, file, buffers)
    }

    /// Parks a sync until its latency has passed. Until then it has no effect.
    fn sync(&mut self, machine: &impl Machine, call: &Call, file: Stored) -> Outcome {
        if self.storage.records_syncs && call.woken.is_none() {
            self.storage.record(call, file.inode, AccessKind::Sync(self.name_of(machine, call)));
        }
        match call.started + self.sync_latency(call) {
            done if done <= self.now => self.complete_sync(machine, call, file),
            done => Outcome::Park(Wait { deadline: Just(done), interrupt: Interrupt::Never, ..Wait::default() }),
        }
    }
}
