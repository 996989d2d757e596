//! Replaces the code of a process, and hides the protection faults that the supervisor handles.

use std::io::IoSlice;
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};

use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::inject::result;
use super::patch::is_simulator_memory;
use super::signals::{SignalSets, bit};
use crate::procfs::{self, Mapping};
use crate::{Call, Context, Errno, Tid, sys};

/// A thread that blocks these signals is assumed to block `SIGSEGV` too.
const OTHER_FAULTS: u64 = bit(libc::SIGBUS) | bit(libc::SIGFPE) | bit(libc::SIGILL);

/// A mapped copy of a file, which the process must take for the original.
#[derive(Clone)]
pub(crate) struct Alias {
    /// The device and inode of the copy.
    copy: (u64, u64),
    /// The path of the original.
    path: String,
}

impl Context {
    /// Maps the thread's descriptor `copy` over the executable mapping of these `pages` of the file at `path`. Returns
    /// the address of the first page.
    pub fn replace_code(&mut self, tid: Tid, path: &str, pages: &Range<u64>, copy: i32) -> Result<u64, Errno> {
        let length = pages.end - pages.start;
        let is_code = |mapping: &Mapping| {
            (mapping.executable, mapping.writable, mapping.shared) == (true, false, false)
                && mapping.path == path
                && mapping.file_offset(mapping.range.start) == pages.start
                && mapping.range.end - mapping.range.start >= length
        };
        let address = procfs::mappings(tid).into_iter().find(is_code).ok_or(Errno(libc::ENOENT))?.range.start;
        let protection = libc::PROT_READ | libc::PROT_EXEC;
        let flags = libc::MAP_PRIVATE | libc::MAP_FIXED;
        let args = [address, length, protection as u64, flags as u64, copy as u64, pages.start];
        result(self.execute(tid, libc::SYS_mmap, args))?;
        let mapped = procfs::mapping_at(tid, address).ok_or(Errno(libc::ESRCH))?;
        self.process_mut(tid)?.aliases.push(Alias { copy: (mapped.device, mapped.inode), path: path.into() });
        Ok(address)
    }

    /// The text of `/proc/PID/maps`, without the simulator's own mappings. [Replaced code](Self::replace_code) has
    /// its original path.
    ///
    /// The data pages of the vDSO are left out too. Their number of lines depends on the kernel, and would change the number
    /// of reads with which every Rust program finds its stack.
    pub fn maps(&self, tid: Tid) -> String {
        let aliases = self.process(tid).map_or(&[][..], |process| &process.aliases);
        let restore = |line: &str| {
            let mapping = Mapping::parse(line)?;
            let alias = aliases.iter().rfind(|alias| alias.copy == (mapping.device, mapping.inode))?;
            Some(format!("{}{}", &line[..line.find('/')?], alias.path))
        };
        let is_hidden =
            |mapping: Mapping| is_simulator_memory(mapping.range.start) || mapping.path.starts_with("[vvar");
        let is_visible = |line: &&str| !Mapping::parse(line).is_some_and(is_hidden);
        let text = procfs::read(tid, "maps");
        text.lines().filter(is_visible).map(|line| restore(line).unwrap_or_else(|| line.into()) + "\n").collect()
    }

    /// Overwrites memory of a stopped thread, even if it is read-only.
    pub fn write_code(&self, tid: Tid, mut address: u64, mut bytes: &[u8]) -> Result<(), Errno> {
        while !bytes.is_empty() {
            let offset = (address % 8) as usize;
            let (part, rest) = bytes.split_at(bytes.len().min(8 - offset));
            let mut word = if part.len() < 8 { sys::peek(tid, address & !7)? } else { [0; 8] };
            word[offset..][..part.len()].copy_from_slice(part);
            sys::poke(tid, address & !7, word)?;
            (address, bytes) = (address + part.len() as u64, rest);
        }
        Ok(())
    }

    /// Calls `work` with a new descriptor of a stopped thread for the supervisor's `file`. The thread's descriptors and
    /// stack are as before afterwards. It needs neither a path to the file nor the right to open it.
    pub fn with_descriptor<T>(
        &mut self,
        tid: Tid,
        file: BorrowedFd<'_>,
        work: impl FnOnce(&mut Context, i32) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        // The sizes of a `msghdr` and of a control message with one descriptor, and the descriptor's offset in that.
        const HEADER: u64 = 56;
        const CONTROL: u64 = 24;
        const DESCRIPTOR: u64 = 16;
        let close = |cx: &mut Context, fd: i32| cx.execute(tid, libc::SYS_close, [fd as u64, 0, 0, 0, 0, 0]);
        let fd = self.with_scratch::<{ (HEADER + CONTROL) as usize }, _>(tid, |cx, scratch| {
            result(cx.execute(
                tid,
                libc::SYS_socketpair,
                [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, scratch, 0, 0],
            ))?;
            let [sender, receiver]: [i32; 2] = cx.get(tid, scratch)?;
            let mut receive = || {
                let rights = [ControlMessage::ScmRights(&[file.as_raw_fd()])];
                sendmsg::<()>(
                    cx.borrow(tid, sender)?.as_raw_fd(),
                    &[IoSlice::new(&[0])],
                    &rights,
                    MsgFlags::empty(),
                    None,
                )?;
                cx.put(tid, scratch, &[0, 0, 0, 0, scratch + HEADER, CONTROL, 0, 0, 0, u64::MAX])?;
                result(cx.execute(
                    tid,
                    libc::SYS_recvmsg,
                    [receiver as u64, scratch, libc::MSG_DONTWAIT as u64, 0, 0, 0],
                ))?;
                // At its limit of open files, the process receives no descriptor, and the number stays invalid.
                cx.get::<i32>(tid, scratch + HEADER + DESCRIPTOR)
            };
            let fd = receive();
            close(cx, sender);
            close(cx, receiver);
            fd
        })?;
        let result = work(self, fd);
        close(self, fd);
        result
    }

    /// Calls `work` with the address of `N` bytes on a thread's stack, and restores them afterwards.
    pub fn with_scratch<const N: usize, T>(
        &mut self,
        tid: Tid,
        work: impl FnOnce(&mut Context, u64) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let address = self.scratch(tid, N);
        let saved: [u8; N] = self.get(tid, address)?;
        let result = work(self, address);
        self.put(tid, address, &saved).and(result)
    }

    /// Notes the action that a call of `rt_sigaction` sets for `SIGSEGV`.
    pub(crate) fn record_fault_action(&mut self, call: &Call) -> Result<(), Errno> {
        if call.args[0] as i32 == libc::SIGSEGV
            && let Ok(action) = self.get(call.tid, call.args[1])
        {
            self.process_mut(call.tid)?.fault_action = action;
        }
        Ok(())
    }

    /// Undoes the effect of a protection fault while `SIGSEGV` was blocked or ignored: the kernel unblocks the signal
    /// and resets its action. Only a lost handler proves that the signal was blocked. Without a handler, a wrong guess
    /// shows only in the mask.
    pub(crate) fn undo_fault(&mut self, tid: Tid) -> Result<(), Errno> {
        let action @ [handler, ..] = self.process(tid)?.fault_action;
        let has_handler = handler > libc::SIG_IGN as u64;
        if has_handler && SignalSets::of(tid).caught & bit(libc::SIGSEGV) != 0 {
            return Ok(());
        }
        if handler != libc::SIG_DFL as u64 {
            self.with_scratch::<32, _>(tid, |cx, scratch| {
                cx.put(tid, scratch, &action)?;
                result(cx.execute(tid, libc::SYS_rt_sigaction, [libc::SIGSEGV as u64, scratch, 0, 8, 0, 0]))
            })?;
        }
        let mask = sys::signal_mask(tid);
        if has_handler || mask & OTHER_FAULTS == OTHER_FAULTS {
            sys::set_signal_mask(tid, mask | bit(libc::SIGSEGV));
        }
        Ok(())
    }
}
