//! System information, credentials, resource limits and scheduling parameters.

use duress_supervisor::{Call, Context, Errno, Outcome, Rule, Subsystem};

use crate::syscalls::machine::{FREE_MEMORY_KB, MEMORY_KB};
use crate::syscalls::results::put_optional;
use crate::syscalls::time::clocks::UPTIME;
use crate::syscalls::time::units::SECOND;

const EMULATED: &[i64] = &[
    libc::SYS_getcpu,
    libc::SYS_getgroups,
    libc::SYS_getpriority,
    libc::SYS_ioprio_get,
    libc::SYS_ioprio_set,
    libc::SYS_personality,
    libc::SYS_sched_getaffinity,
    libc::SYS_sched_getparam,
    libc::SYS_sched_getscheduler,
    libc::SYS_sched_rr_get_interval,
    libc::SYS_sched_setaffinity,
    libc::SYS_sched_setparam,
    libc::SYS_sched_setscheduler,
    libc::SYS_setpriority,
    libc::SYS_sysinfo,
];

/// Calls that never block and depend only on the sandbox's namespaces and the kernel version.
const HARMLESS: &[i64] = &[
    libc::SYS_capget,
    libc::SYS_capset,
    libc::SYS_chroot,
    libc::SYS_getegid,
    libc::SYS_geteuid,
    libc::SYS_getgid,
    libc::SYS_getresgid,
    libc::SYS_getresuid,
    libc::SYS_getuid,
    libc::SYS_mount_setattr,
    libc::SYS_move_mount,
    libc::SYS_msgctl,
    libc::SYS_msgget,
    libc::SYS_open_tree,
    libc::SYS_pivot_root,
    libc::SYS_process_vm_readv,
    libc::SYS_sched_get_priority_max,
    libc::SYS_sched_get_priority_min,
    libc::SYS_semctl,
    libc::SYS_semget,
    libc::SYS_setdomainname,
    libc::SYS_setfsgid,
    libc::SYS_setfsuid,
    libc::SYS_setgid,
    libc::SYS_setgroups,
    libc::SYS_sethostname,
    libc::SYS_setns,
    libc::SYS_setregid,
    libc::SYS_setresgid,
    libc::SYS_setresuid,
    libc::SYS_setreuid,
    libc::SYS_setuid,
    libc::SYS_shmat,
    libc::SYS_shmctl,
    libc::SYS_shmdt,
    libc::SYS_shmget,
    libc::SYS_umount2,
    libc::SYS_uname,
];

/// Optional kernel features that would expose the real machine. They fail with `ENOSYS`.
const ABSENT: &[i64] = &[
    libc::SYS__sysctl,
    libc::SYS_add_key,
    libc::SYS_bpf,
    libc::SYS_fanotify_init,
    libc::SYS_fsopen,
    libc::SYS_kcmp,
    libc::SYS_keyctl,
    libc::SYS_landlock_create_ruleset,
    libc::SYS_memfd_secret,
    libc::SYS_perf_event_open,
    libc::SYS_process_madvise,
    libc::SYS_quotactl,
    libc::SYS_request_key,
    libc::SYS_sched_getattr,
    libc::SYS_sched_setattr,
    libc::SYS_sysfs,
    libc::SYS_userfaultfd,
    libc::SYS_ustat,
];

/// Calls that fail with `EPERM`, as in a container.
const PRIVILEGED: &[i64] = &[
    libc::SYS_acct,
    libc::SYS_delete_module,
    libc::SYS_finit_module,
    libc::SYS_init_module,
    libc::SYS_ioperm,
    libc::SYS_iopl,
    libc::SYS_reboot,
    libc::SYS_swapoff,
    libc::SYS_swapon,
    libc::SYS_syslog,
];

/// The reported values of the resource limits that depend on the real machine. Changing them has no effect.
#[allow(clippy::allow_attributes, clippy::unnecessary_cast, reason = "the constants are signed in musl")]
const FIXED_LIMITS: [(u32, u64); 3] = [
    (libc::RLIMIT_NPROC as u32, 32_768),
    (libc::RLIMIT_SIGPENDING as u32, 32_768),
    (libc::RLIMIT_MEMLOCK as u32, 64 << 10),
];

/// The subsystem for system information.
#[derive(Debug)]
pub(crate) struct System;

impl Subsystem for System {
    fn name(&self) -> &'static str {
        "system"
    }

    fn rules(&self) -> Vec<Rule> {
        let mut rules: Vec<_> = EMULATED.iter().copied().map(Rule::Stop).collect();
        rules.extend(HARMLESS.iter().copied().map(Rule::Pass));
        rules.extend(ABSENT.iter().map(|number| Rule::Fail(*number, libc::ENOSYS)));
        rules.extend(PRIVILEGED.iter().map(|number| Rule::Fail(*number, libc::EPERM)));
        for (number, argument) in [(libc::SYS_getrlimit, 0), (libc::SYS_setrlimit, 0), (libc::SYS_prlimit64, 1)] {
            rules.extend(FIXED_LIMITS.map(|(resource, _)| Rule::StopIf(number, argument, resource)));
        }
        rules
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, third, fourth, ..] = call.args;
        match call.number {
            libc::SYS_getrlimit => return resource_limit(cx, call, first, second),
            libc::SYS_setrlimit => return resource_limit(cx, call, first, 0),
            libc::SYS_prlimit64 => return resource_limit(cx, call, second, fourth),
            libc::SYS_getcpu => [first, second].into_iter().try_for_each(|at| put_optional(cx, call, at, &0_u32))?,
            libc::SYS_sched_getaffinity if (second as u32) < 8 => return Err(Errno(libc::EINVAL)),
            libc::SYS_sched_getaffinity => return cx.put(call.tid, third, &1_u64).map(|()| Outcome::Return(8)),
            libc::SYS_sched_setaffinity if cx.get::<u8>(call.tid, third)? & 1 == 0 => return Err(Errno(libc::EINVAL)),
            libc::SYS_sched_getparam => cx.put(call.tid, second, &0_u32)?,
            libc::SYS_sched_rr_get_interval => cx.put(call.tid, second, &[0_u64; 2])?,
            libc::SYS_personality => return Ok(Outcome::Return(libc::ADDR_NO_RANDOMIZE.into())),
            // The kernel returns 20 minus the nice value.
            libc::SYS_getpriority => return Ok(Outcome::Return(20)),
            libc::SYS_sysinfo => {
                let (uptime, processes, unit) = (UPTIME / SECOND + cx.now() / SECOND, 1, 1);
                let [total, free] = [MEMORY_KB << 10, FREE_MEMORY_KB << 10];
                cx.put(call.tid, first, &[uptime, 0, 0, 0, total, free, 0, 0, 0, 0, processes, 0, 0, unit])?;
            }
            // There are no supplementary groups, and the seed schedules threads whatever their priorities are.
            number if EMULATED.contains(&number) => {}
            _ => return Ok(Outcome::Next),
        }
        Ok(Outcome::Return(0))
    }
}

fn resource_limit(cx: &Context, call: &Call, resource: u64, output: u64) -> Result<Outcome, Errno> {
    match FIXED_LIMITS.iter().find(|(fixed, _)| *fixed == resource as u32) {
        Some((_, limit)) => put_optional(cx, call, output, &[*limit; 2]).map(|()| Outcome::Return(0)),
        None => Ok(Outcome::Next),
    }
}
