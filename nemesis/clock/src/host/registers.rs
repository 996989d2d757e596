//! Edits to the system call at which a thread is stopped. All architecture-specific code of the
//! supervisor is here.

use nix::sys::ptrace::{getregs, setregs};
use nix::unistd::Pid;

/// Kernel-internal result: restart the call with the arguments in the registers, or return `EINTR`
/// if a signal handler runs first.
pub(super) const RESTART: i64 = -514;
/// Kernel-internal result: like [`RESTART`], but with a deadline that the kernel has saved.
pub(super) const RESTART_WITH_SAVED_DEADLINE: i64 = -516;

#[derive(Clone, Copy)]
pub(super) struct Registers(libc::user_regs_struct);

impl Registers {
    pub(super) fn get(thread: i32) -> nix::Result<Registers> {
        getregs(Pid::from_raw(thread)).map(Registers)
    }

    pub(super) fn set(self, thread: i32) -> nix::Result<()> {
        setregs(Pid::from_raw(thread), self.0)
    }
}

/// Changes the registers of a stopped thread.
pub(super) fn edit(thread: i32, change: impl FnOnce(&mut Registers)) -> nix::Result<()> {
    let mut registers = Registers::get(thread)?;
    change(&mut registers);
    registers.set(thread)
}

/// Replaces the system call that a thread is entering. Returns the registers that make the thread
/// repeat its own call; set them when the replacement exits.
pub(super) fn inject(thread: i32, number: i64, args: &[u64]) -> nix::Result<Registers> {
    let original = Registers::get(thread)?;
    let mut registers = original;
    for (index, value) in args.iter().enumerate() {
        *registers.arg(index) = *value;
    }
    registers.set_with_call(thread, number)?;
    Ok(original.rewound())
}

#[cfg(target_arch = "x86_64")]
impl Registers {
    pub(super) fn arg(&mut self, index: usize) -> &mut u64 {
        let libc::user_regs_struct { rdi, rsi, rdx, r10, r8, r9, .. } = &mut self.0;
        [rdi, rsi, rdx, r10, r8, r9].into_iter().nth(index).expect("a system call has six arguments")
    }

    pub(super) fn set_result(&mut self, result: i64) {
        self.0.rax = result as u64;
    }

    fn set_with_call(mut self, thread: i32, number: i64) -> nix::Result<()> {
        self.0.orig_rax = number as u64;
        self.set(thread)
    }

    fn rewound(mut self) -> Registers {
        self.0.rip -= crate::stub::SYSCALL.len() as u64;
        self.0.rax = self.0.orig_rax;
        self
    }
}

#[cfg(target_arch = "aarch64")]
impl Registers {
    pub(super) fn arg(&mut self, index: usize) -> &mut u64 {
        &mut self.0.regs[index]
    }

    pub(super) fn set_result(&mut self, result: i64) {
        self.0.regs[0] = result as u64;
    }

    fn set_with_call(self, thread: i32, number: i64) -> nix::Result<()> {
        const NT_ARM_SYSTEM_CALL: u64 = 0x404;
        self.set(thread)?;
        let mut number = number as i32;
        let buffer = libc::iovec { iov_base: (&raw mut number).cast(), iov_len: size_of::<i32>() };
        // SAFETY: the kernel reads one int through the iovec, and both outlive the call.
        unsafe { duress_linux::ptrace::transfer(libc::PTRACE_SETREGSET, thread, NT_ARM_SYSTEM_CALL, buffer) }.map(drop)
    }

    fn rewound(mut self) -> Registers {
        self.0.pc -= crate::stub::SYSCALL.len() as u64;
        self
    }
}

/// Hides an `EINTR` that only tracing caused. Some calls, such as reads of a socket with a timeout, fail
/// when the tracer interrupts them or an ignored signal arrives. They still fail if a handler runs.
/// `epoll_wait` is left alone: event loops retry it, and a restart would extend its timeout.
#[cfg(target_arch = "x86_64")]
pub(super) fn hide_interruption(thread: i32) -> nix::Result<()> {
    const RESTARTABLE: [i64; 16] = [
        libc::SYS_read,
        libc::SYS_readv,
        libc::SYS_recvfrom,
        libc::SYS_recvmsg,
        libc::SYS_recvmmsg,
        libc::SYS_write,
        libc::SYS_writev,
        libc::SYS_sendto,
        libc::SYS_sendmsg,
        libc::SYS_sendmmsg,
        libc::SYS_accept,
        libc::SYS_accept4,
        libc::SYS_rt_sigtimedwait,
        libc::SYS_semop,
        libc::SYS_semtimedop,
        libc::SYS_io_getevents,
    ];
    let mut registers = Registers::get(thread)?;
    if registers.0.rax as i64 != -i64::from(libc::EINTR) || !RESTARTABLE.contains(&(registers.0.orig_rax as i64)) {
        return Ok(());
    }
    registers.set_result(RESTART);
    registers.set(thread)
}

/// On AArch64 the result has overwritten the first argument, so the call can't be restarted.
#[cfg(target_arch = "aarch64")]
pub(super) fn hide_interruption(_thread: i32) -> nix::Result<()> {
    Ok(())
}
