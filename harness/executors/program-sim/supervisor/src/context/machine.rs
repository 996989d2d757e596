//! Runs the kernel's handlers in the supervisor, where nothing has to be deferred.

use std::io::Read;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use duress_kernel::{FutexKey, Kernel, Machine};
use duress_linux::ptrace;

use super::clocks::HostClocks;
use super::files::RealFiles;
use crate::{Call, Context, Errno, FileId, Host, Nanos, Outcome, Tid, procfs, sys};

/// A stopped thread's process and the real machine.
pub(crate) struct Remote<'a> {
    tid: Tid,
    pidfd: &'a OwnedFd,
    files: &'a mut RealFiles,
    clocks: Option<&'a dyn HostClocks>,
}

impl Machine for Remote<'_> {
    fn read(&self, address: u64, buffer: &mut [u8]) -> Result<(), Errno> {
        Ok(ptrace::read(self.tid, address, buffer)?)
    }

    fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        Ok(ptrace::write(self.tid, address, bytes)?)
    }

    fn require_supervisor(&self) -> Result<(), Errno> {
        Ok(())
    }

    fn adopt(&mut self, kernel: &mut Kernel, call: &Call, fd: i32) -> Result<FileId, Errno> {
        let adopted = sys::pidfd_getfd(self.pidfd, fd).and_then(|real| self.files.adopt(kernel, call, fd, real));
        // Any other failure is the supervisor's, such as its own limit on descriptors.
        kernel.is_exhausted |= adopted.is_err_and(|errno| errno.0 != libc::EBADF);
        adopted
    }

    fn path_of(&self, fd: i32, path: &mut [u8]) -> usize {
        let target = std::fs::read_link(format!("/proc/{}/fd/{fd}", self.tid)).unwrap_or_default();
        target.as_os_str().as_bytes().read(path).unwrap_or(0)
    }

    fn poll(&self, file: FileId) -> Result<u32, Errno> {
        Ok(self.files.events(file, self.tid))
    }

    fn collect_events(&mut self, kernel: &mut Kernel) -> Result<(), Errno> {
        self.files.collect(kernel, None)
    }

    fn table_size(&self) -> Result<usize, Errno> {
        Ok(procfs::field(&procfs::read(self.tid, "status"), "FDSize:").parse().unwrap_or(libc::FD_SETSIZE))
    }

    fn shared_futex(&self, address: u64) -> Result<Option<FutexKey>, Errno> {
        let mapping = procfs::mapping_at(self.tid, address).ok_or(Errno(libc::EFAULT))?;
        let device = mapping.device;
        let inode = mapping.inode;
        let offset = mapping.file_offset(address);
        Ok(mapping.shared.then_some(FutexKey::Shared { device, inode, offset }))
    }

    fn instant(&self, host: Host, clock: i32, reading: u64, now: Nanos) -> Result<Nanos, Errno> {
        self.clocks.map(|clocks| clocks.instant(host, clock, reading, now)).ok_or(Errno(libc::EINVAL))
    }

    fn reading(&self, host: Host, clock: i32, now: Nanos) -> Result<u64, Errno> {
        self.clocks.map(|clocks| clocks.reading(host, clock, now)).ok_or(Errno(libc::EINVAL))
    }
}

impl Context {
    pub(super) fn with_machine<T>(
        &mut self,
        call: &Call,
        work: impl FnOnce(&mut Kernel, &mut Remote<'_>) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let pidfd = &self.processes.get(&call.pid).ok_or(Errno(libc::ESRCH))?.pidfd;
        let mut machine = Remote { tid: call.tid, pidfd, files: &mut self.files, clocks: self.clocks.as_deref() };
        work(&mut self.kernel, &mut machine)
    }

    pub(crate) fn dispatch_to_kernel(&mut self, call: &Call) -> Result<Outcome, Errno> {
        if !Kernel::handles(call.number, &call.args) {
            return Ok(Outcome::Next);
        }
        self.with_machine(call, |kernel, machine| kernel.dispatch(machine, call))
    }

    /// A signal interrupts a call that the kernel has just parked.
    pub(crate) fn interrupted_in_kernel(&mut self, call: &Call) {
        let _ = self.with_machine(call, |kernel, machine| {
            kernel.interrupted(machine, call);
            Ok(())
        });
    }
}
