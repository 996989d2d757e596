//! The system calls that the supervisor handles itself.
#![expect(non_upper_case_globals, reason = "patterns use libc's names of system calls")]

mod descriptors;
pub(crate) mod lifecycle;
mod signal;
mod wait;

use libc::*;

use crate::{Call, Context, Errno, Outcome, Rule};

#[rustfmt::skip]
const STOPPED: &[i64] = &[
    SYS_clone, SYS_fork, SYS_vfork, SYS_execve, SYS_execveat, SYS_exit, SYS_exit_group, SYS_wait4, SYS_waitid,
    SYS_set_tid_address, SYS_unshare, SYS_kill, SYS_tkill, SYS_tgkill,
    SYS_rt_sigqueueinfo, SYS_rt_tgsigqueueinfo, SYS_pidfd_send_signal, SYS_pause, SYS_rt_sigsuspend,
    SYS_rt_sigtimedwait, SYS_signalfd, SYS_signalfd4, SYS_mincore, SYS_inotify_add_watch,
];

#[rustfmt::skip]
const PASSED: &[i64] = &[
    SYS_brk, SYS_mmap, SYS_munmap, SYS_mprotect, SYS_mremap, SYS_madvise, SYS_msync, SYS_mlock, SYS_mlock2,
    SYS_munlock, SYS_mlockall, SYS_munlockall, SYS_rt_sigaction, SYS_rt_sigprocmask, SYS_rt_sigpending,
    SYS_rt_sigreturn, SYS_restart_syscall, SYS_sigaltstack, SYS_set_robust_list, SYS_get_robust_list, SYS_arch_prctl,
    SYS_getpid, SYS_gettid, SYS_getppid, SYS_getpgid, SYS_getpgrp, SYS_getsid, SYS_setsid, SYS_setpgid,
    SYS_pidfd_open,
];

/// Optional features that would reveal the real machine or bypass the supervisor. Most programs fall back without them.
#[rustfmt::skip]
const ABSENT: &[i64] = &[
    SYS_pidfd_getfd, SYS_membarrier, SYS_futex_waitv, SYS_seccomp, SYS_userfaultfd, SYS_get_mempolicy,
    SYS_set_mempolicy, SYS_mbind, SYS_move_pages, SYS_migrate_pages, SYS_pkey_free, SYS_pkey_mprotect, SYS_mseal,
];

/// `RLIMIT_FSIZE`, whose type depends on the C library.
const FILE_SIZE_LIMIT: u32 = 1;

/// The calls that change no foreign file, except an inotify instance.
#[rustfmt::skip]
pub(crate) const STORAGE_CALLS: &[i64] = &[
    SYS_statx, SYS_newfstatat, SYS_stat, SYS_lstat, SYS_fstat, SYS_access, SYS_faccessat, SYS_faccessat2, SYS_readlink,
    SYS_readlinkat, SYS_mkdir, SYS_mkdirat, SYS_rename, SYS_renameat, SYS_renameat2, SYS_unlink, SYS_unlinkat,
    SYS_ftruncate, SYS_fallocate, SYS_io_setup, SYS_io_destroy, SYS_mmap, SYS_socket, SYS_eventfd2,
    SYS_utimensat, SYS_getdents64, SYS_timerfd_create,
];

pub(crate) fn rules() -> Vec<Rule> {
    let options = [PR_SET_PDEATHSIG, PR_GET_PDEATHSIG, PR_SET_DUMPABLE, PR_SET_SECCOMP, PR_SET_CHILD_SUBREAPER];
    let mut rules = options.map(|option| Rule::StopIf(SYS_prctl, 0, option as u32)).to_vec();
    rules.push(Rule::StopIf(SYS_rt_sigaction, 0, SIGSEGV as u32));
    let file_size = |(number, argument)| Rule::StopIf(number, argument, FILE_SIZE_LIMIT);
    rules.extend([(SYS_setrlimit, 0), (SYS_prlimit64, 1)].map(file_size));
    rules.extend(duress_kernel::CALLS.map(Rule::Stop));
    rules.extend(duress_kernel::COMMANDS.map(|(number, command)| Rule::StopIf(number, 1, command)));
    rules.extend(descriptors::rules());
    // Runtimes probe for these, and many real machines lack them, so their absence explains no exit.
    rules.extend([SYS_clone3, SYS_rseq, SYS_pkey_alloc].map(Rule::Absent));
    rules.extend(STOPPED.iter().map(|&number| Rule::Stop(number)));
    rules.extend(PASSED.iter().map(|&number| Rule::Pass(number)));
    rules.extend(ABSENT.iter().map(|&number| Rule::Fail(number, ENOSYS)));
    rules
}

pub(crate) fn handle(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    match call.number {
        SYS_futex => Err(cx.refuse(call, &format!("operation {}", call.args[1] as i32 & FUTEX_CMD_MASK), ENOSYS)),
        SYS_clone => lifecycle::clone(cx, call, call.args[0] as i32),
        SYS_fork => lifecycle::clone(cx, call, 0),
        SYS_vfork => lifecycle::clone(cx, call, CLONE_VFORK | CLONE_VM),
        SYS_execve | SYS_execveat => lifecycle::exec(cx, call),
        SYS_exit => lifecycle::exit_thread(cx, call),
        SYS_exit_group => lifecycle::exit_process(cx, call),
        SYS_set_tid_address => {
            cx.thread_mut(call.tid)?.clear_tid = call.args[0];
            Ok(Outcome::Native)
        }
        SYS_unshare if call.args[0] as i32 & CLONE_NEWPID != 0 => lifecycle::unshare_pids(cx, call),
        SYS_unshare if call.args[0] as i32 & CLONE_FILES != 0 => lifecycle::unshare_descriptors(cx, call),
        SYS_prctl => lifecycle::prctl(cx, call),
        SYS_wait4 => wait::wait4(cx, call),
        SYS_waitid => wait::waitid(cx, call),
        SYS_kill | SYS_tkill | SYS_rt_sigqueueinfo | SYS_pidfd_send_signal => signal::send(cx, call, 1),
        SYS_tgkill | SYS_rt_tgsigqueueinfo => signal::send(cx, call, 2),
        SYS_pause | SYS_rt_sigsuspend => signal::suspend(cx, call),
        SYS_rt_sigtimedwait => signal::timed_wait(cx, call),
        SYS_rt_sigaction => cx.record_fault_action(call).map(|()| Outcome::Native),
        SYS_mincore => residency(cx, call),
        SYS_inotify_add_watch => {
            cx.kernel.storage.is_watched = true;
            Ok(Outcome::Native)
        }
        SYS_setrlimit | SYS_prlimit64 => {
            let (resource, new) = if call.number == SYS_setrlimit { (0, 1) } else { (1, 2) };
            if call.args[resource] as u32 == FILE_SIZE_LIMIT && call.args[new] != 0 {
                // A write beyond the limit raises a signal.
                cx.disable_shim();
            }
            Ok(Outcome::Native)
        }
        _ => descriptors::handle(cx, call),
    }
}

/// Reports all mapped pages as resident, whatever the real page cache holds.
fn residency(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    crate::context::inject::result(cx.execute_call(call))?;
    cx.write(call.tid, call.args[2], &vec![1; call.args[1].div_ceil(crate::context::memory::PAGE) as usize])?;
    Ok(Outcome::Return(0))
}
