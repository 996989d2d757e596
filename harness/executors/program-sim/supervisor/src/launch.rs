//! Starts the first traced process.
#![expect(unsafe_code, reason = "the child must be traced between fork and exec, which Command does not allow")]

use std::ffi::{CString, c_char};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::ptr::null;

use duress_linux::seccomp::{self, Instruction};

use crate::sys::{self, Status};
use crate::{Config, Errno, Pid};

fn pointers(strings: &[CString]) -> Vec<*const c_char> {
    strings.iter().map(|string| string.as_ptr()).chain([null()]).collect()
}

/// Forks a traced child under `filter`, and leaves it stopped at the entry of its `execve`.
pub(crate) fn launch(config: &Config, filter: &[Instruction]) -> io::Result<Pid> {
    let mut args = vec![CString::new(config.program.as_os_str().as_bytes())?];
    for arg in &config.args {
        args.push(CString::new(arg.as_bytes())?);
    }
    let mut env = Vec::new();
    for (name, value) in &config.env {
        env.push(CString::new([name.as_bytes(), b"=", value.as_bytes()].concat())?);
    }
    let argv = pointers(&args);
    let envp = pointers(&env);
    let (gate, mut open_gate) = io::pipe()?;

    // SAFETY: the child makes only system calls, on buffers that were built before the fork, and never returns.
    let pid = unsafe {
        let pid = libc::fork();
        if pid == 0 {
            let zeros = [0u64; 4];
            for signal in 1..=64 {
                libc::syscall(libc::SYS_rt_sigaction, signal, &zeros, 0usize, 8usize);
            }
            libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_SETMASK, &zeros, 0usize, 8usize);
            if libc::read(gate.as_raw_fd(), [0u8].as_mut_ptr().cast(), 1) == 1
                && libc::personality(libc::ADDR_NO_RANDOMIZE as _) >= 0
                && libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1usize, 0usize, 0usize, 0usize) == 0
                && seccomp::install(filter, libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW).is_ok()
            {
                libc::execve(argv[0], argv.as_ptr(), envp.as_ptr());
            }
            libc::_exit(Errno::last().0);
        }
        pid
    };
    if pid < 0 {
        return Err(io::Error::last_os_error());
    }
    if let Err(errno) = sys::seize(pid).map_err(Errno::from) {
        sys::kill(pid, libc::SIGKILL);
        let _ = sys::wait(pid, 0);
        return Err(io::Error::other(format!("cannot trace a child process with ptrace: {errno}")));
    }
    open_gate.write_all(&[0])?;
    let errno = match sys::wait(pid, 0) {
        Ok((_, Status::Seccomp)) => return Ok(pid),
        Ok((_, Status::Dead(status))) => Errno(libc::WEXITSTATUS(status)),
        Ok(_) => Errno(libc::EINTR),
        Err(errno) => errno,
    };
    Err(io::Error::other(format!("cannot disable address randomization and install a seccomp filter: {errno}")))
}
