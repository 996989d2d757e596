//! Connects a newly executed program to the host's clock: attaches the segment next to its vDSO and
//! redirects the vDSO's clock functions to the stub.
//!
//! This happens at the program's first system call, which every runtime makes before it reads a clock.

use duress_linux::ptrace;
use nix::errno::Errno;

use super::segment::Segment;
use super::syscall::read_words;
use crate::patch::VdsoLayout;
use crate::{ClockError, stub};

/// How many addresses are tried for the segment.
const MAX_ATTEMPTS: usize = 16;
/// `SHM_EXEC` of shmat(2).
const EXECUTABLE: u64 = 0o100_000;

/// An installation in progress.
pub(super) struct Install {
    /// The addresses of the vDSO's clock functions.
    entries: [Option<u64>; 3],
    /// The addresses that are left to try for the segment, the next one last. Never empty.
    candidates: Vec<u64>,
}

impl Install {
    pub(super) fn plan(pid: i32) -> Result<Install, ClockError> {
        let layout = find(pid)?;
        let candidates: Vec<u64> = layout.gaps(Segment::length()).into_iter().take(MAX_ATTEMPTS).rev().collect();
        if candidates.is_empty() {
            return Err(ClockError::Vdso { pid, reason: "no free address range near the vDSO".into() });
        }
        Ok(Install { entries: layout.entries, candidates })
    }

    /// The arguments of the next `shmat` to inject.
    pub(super) fn shmat_args(&self, segment: &Segment) -> [u64; 3] {
        [segment.id() as u64, self.candidates[self.candidates.len() - 1], EXECUTABLE]
    }

    /// Continues with the result of the injected `shmat`. Returns the installation if another address is to be tried.
    pub(super) fn finish(mut self, pid: i32, result: i64) -> Result<Option<Install>, ClockError> {
        if result < 0 {
            self.candidates.pop();
            let error = ClockError::kernel("share the clock with the memory", pid, Errno::from_raw(-result as i32));
            return if self.candidates.is_empty() { Err(error) } else { Ok(Some(self)) };
        }
        let failed = |e| ClockError::kernel("patch the vDSO", pid, e);
        let code = result as u64 + Segment::code_offset();
        // In another IPC namespace the id may belong to a different segment.
        if read_words(pid, code).map_err(failed)? != [i64::from_ne_bytes(*stub::MAGIC)] {
            return Err(ClockError::Vdso { pid, reason: "the process is in another IPC namespace".into() });
        }
        for (entry, offset) in self.entries.into_iter().zip(stub::entries()) {
            let Some(entry) = entry else { continue };
            let [original] = read_words(pid, entry).map_err(failed)?;
            let jump = stub::jump(entry, code + offset, original.to_ne_bytes());
            ptrace::poke(pid, entry, jump).map_err(failed)?;
        }
        Ok(None)
    }
}

/// Whether a process's clock functions lead to the stub; `None` if its memory can't be read because it is exiting.
pub(super) fn is_patched(pid: i32) -> Option<bool> {
    find(pid).ok().map(|layout| layout.replaced)
}

fn find(pid: i32) -> Result<VdsoLayout, ClockError> {
    VdsoLayout::find(pid, |address, length| {
        let mut bytes = vec![0; length];
        ptrace::read(pid, address, &mut bytes).map_err(|e| ClockError::kernel("read the memory", pid, e))?;
        Ok(bytes)
    })
}
