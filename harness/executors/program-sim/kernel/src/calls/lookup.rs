//! Calls that look up a path outside `/proc` and `/sys`, and change no file.

use crate::abi::*;
use crate::inode::identify;
use crate::{Call, Errno, Kernel, Machine, Outcome};

/// A longer path is left to the supervisor.
const MAX_PATH_BYTES: usize = 256;

/// Whether a path may resolve to a file in `/proc` or `/sys`. The only symbolic link that it recognizes is `/etc/mtab`.
pub fn may_enter_kernel_files(path: &[u8]) -> bool {
    path.split(|byte| *byte == b'/').any(|part| matches!(part, b"proc" | b"sys" | b"mtab"))
}

impl Kernel {
    fn is_ordinary_path(&self, machine: &impl Machine, call: &Call, address: u64) -> bool {
        let mut bytes = [0; MAX_PATH_BYTES];
        // The following page may be unmapped.
        let (first, second) = bytes.split_at_mut(((PAGE - address % PAGE) as usize).min(MAX_PATH_BYTES));
        let is_read = address != 0
            && machine.read(address, first).is_ok()
            && (first.contains(&0) || machine.read(address.wrapping_add(first.len() as u64), second).is_ok());
        match bytes.iter().position(|byte| *byte == 0).filter(|_| is_read).map(|length| &bytes[..length]) {
            None | Some([]) => false,
            Some([start, ..]) if *start != b'/' && self.process_of(call.thread).browses_kernel_files => false,
            Some(path) => !may_enter_kernel_files(path),
        }
    }

    pub(super) fn open(&mut self, machine: &impl Machine, call: &Call) -> Outcome {
        let [_, path, flags, ..] = call.args;
        if flags & (O_CREAT | O_TRUNC | O_TMPFILE) != 0 || !self.is_ordinary_path(machine, call, path) {
            return Outcome::Next;
        }
        if self.storage.reports_lookups {
            return Outcome::Next;
        }
        if flags & O_ACCMODE == 0 && !self.storage.inspects_opens {
            self.disturb_storage();
            return Outcome::Native;
        }
        if self.opens_ordinary_file(machine, call) {
            // Without the shim, the call passes all subsystems, and the supervisor then does the same.
            self.disturb();
            return Outcome::Native;
        }
        Outcome::Next
    }

    /// Whether the shim can see that an `openat` concerns no subsystem. They look for named pipes, for links to a log,
    /// and on a host with a disk for files outside that disk.
    fn opens_ordinary_file(&self, machine: &impl Machine, call: &Call) -> bool {
        let Some(file) = identify(machine, call, call.args[0] as i32, call.args[1]) else { return false };
        match self.storage.disk_of(call.host) {
            Some(disk) => file.inode.device == disk,
            None => true,
        }
    }

    /// Runs a call of the `stat` family in the shim. A failure is final, and a subsystem rewrites any other result.
    /// Outside the shim, that subsystem runs the call too.
    pub(super) fn status(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let path = call.args[usize::from(matches!(call.number, NEWFSTATAT | STATX))];
        if machine.require_supervisor().is_ok()
            || self.storage.reports_lookups
            || !self.is_ordinary_path(machine, call, path)
        {
            return Ok(Outcome::Next);
        }
        match machine.execute(call) {
            Some(error @ ..0) => {
                self.disturb_storage();
                Ok(Outcome::Return(error))
            }
            result => {
                self.threads[call.thread].executed = result.into();
                Ok(Outcome::Next)
            }
        }
    }
}
