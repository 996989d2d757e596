//! System information, credentials, resource limits and scheduling parameters.

use std::rc::Rc;

use duress_kernel::MAX_DESCRIPTORS;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem, Tid};
use nix::sys::resource::{Resource, getrlimit};

use crate::syscalls::containers::Containers;
use crate::syscalls::machine::{FREE_MEMORY_KB, MEMORY_KB};
use crate::syscalls::processes::{LIMITS, MAX_OPEN_FILES_IN_CONTAINER, OPEN_FILES, Processes};
use crate::syscalls::results::{checked, put_optional};
use crate::syscalls::time::clocks::ClockTable;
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
    libc::SYS_setgroups,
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

/// The calls that report the status of a System V IPC object, the index of their command, the commands that do so, and
/// the offsets of the times in the result.
const IPC_STATUS: [(i64, u8, [u32; 3], &[u64]); 3] = [
    (libc::SYS_msgctl, 1, [2, 11, 13], &[48, 56, 64]),
    (libc::SYS_semctl, 2, [2, 18, 20], &[48, 64]),
    (libc::SYS_shmctl, 1, [2, 13, 15], &[56, 64, 72]),
];

/// `IOPRIO_WHO_PROCESS`.
const IO_PRIORITY_OF_THREAD: u32 = 1;

/// The subsystem for system information.
#[derive(Debug)]
pub(crate) struct System {
    clocks: Rc<ClockTable>,
    processes: Rc<Processes>,
    containers: Containers,
}

impl System {
    pub(crate) fn new(clocks: Rc<ClockTable>, processes: Rc<Processes>, containers: Containers) -> System {
        System { clocks, processes, containers }
    }

    /// Calls that read or set a thread's priority. Priorities are hints: the seed schedules threads whatever they are.
    /// Real-time classes would be guarantees, so they are refused, as in a container.
    fn scheduling(&self, cx: &Context, call: &Call) -> Result<i64, Errno> {
        let [first, second, third, ..] = call.args;
        let who = match (call.number, first as u32) {
            (libc::SYS_getpriority | libc::SYS_setpriority, 0)
            | (libc::SYS_ioprio_get | libc::SYS_ioprio_set, IO_PRIORITY_OF_THREAD) => second,
            // A process group or a user.
            (libc::SYS_getpriority, 1 | 2) | (libc::SYS_ioprio_get, 2 | 3) => 0,
            (libc::SYS_setpriority, 1 | 2) | (libc::SYS_ioprio_set, 2 | 3) => return Err(Errno(libc::EPERM)),
            (libc::SYS_getpriority | libc::SYS_setpriority | libc::SYS_ioprio_get | libc::SYS_ioprio_set, _) => {
                return Err(Errno(libc::EINVAL));
            }
            _ => first,
        };
        let (pid, tid) = target(cx, call, who)?;
        let mut process = self.processes.get(pid);
        let mut priority = process.priority(pid, tid);
        match call.number {
            // The kernel returns 20 minus the nice value.
            libc::SYS_getpriority => return Ok((20 - priority.nice).into()),
            libc::SYS_ioprio_get => return Ok(priority.io.into()),
            libc::SYS_sched_getscheduler => return Ok(priority.policy.into()),
            libc::SYS_sched_getaffinity if (second as u32) < 8 || !second.is_multiple_of(8) => {
                return Err(Errno(libc::EINVAL));
            }
            libc::SYS_sched_getaffinity => return cx.put(call.tid, third, &super::machine::cpu_mask(cx)).map(|()| 8),
            libc::SYS_sched_getparam => return cx.put(call.tid, second, &0_u32).map(|()| 0),
            libc::SYS_sched_rr_get_interval => return cx.put(call.tid, second, &[0_u64; 2]).map(|()| 0),
            libc::SYS_sched_setaffinity if cx.get::<u8>(call.tid, third)? & super::machine::cpu_mask(cx) as u8 == 0 => {
                return Err(Errno(libc::EINVAL));
            }
            libc::SYS_sched_setparam if cx.get::<u32>(call.tid, second)? != 0 => return Err(Errno(libc::EINVAL)),
            libc::SYS_setpriority => priority.nice = (third as i32).clamp(-20, 19),
            libc::SYS_ioprio_set => match third as u16 >> 13 {
                0 | 2 | 3 => priority.io = third as u16,
                1 => return Err(Errno(libc::EPERM)),
                _ => return Err(Errno(libc::EINVAL)),
            },
            libc::SYS_sched_setscheduler => {
                match (second as i32 & !libc::SCHED_RESET_ON_FORK, cx.get::<u32>(call.tid, third)?) {
                    (libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE, 0) => priority.policy = second as i32,
                    (libc::SCHED_FIFO | libc::SCHED_RR, 1..=99) => return Err(Errno(libc::EPERM)),
                    _ => return Err(Errno(libc::EINVAL)),
                }
            }
            // Affinity has no effect, and the only static priority is already set.
            _ => return Ok(0),
        }
        process.set_priority(cx, pid, tid, priority);
        Ok(0)
    }

    /// Runs one of [`IPC_STATUS`]. Its times would be real, so those that are set read as the present.
    fn ipc_status(&self, cx: &mut Context, call: &Call, output: u64, times: &[u64]) -> Result<Outcome, Errno> {
        let result = checked(cx.execute_call(call))?;
        let now = self.clocks.wall_time(cx, call.host) / SECOND;
        for offset in times {
            if cx.get::<u64>(call.tid, output + offset)? != 0 {
                cx.put(call.tid, output + offset, &now)?;
            }
        }
        Ok(Outcome::Return(result))
    }

    /// `prlimit64`. The kernel keeps the limits that do not depend on the real machine.
    fn resource_limit(&self, cx: &Context, call: &Call, [who, resource, new, old]: [u64; 4]) -> Result<Outcome, Errno> {
        let Some(index) = LIMITS.iter().position(|limit| limit.resource == resource as u32) else {
            return Ok(Outcome::Next);
        };
        let (pid, _) = target(cx, call, who)?;
        let limit = &mut self.processes.get(pid).limits[index];
        let previous = *limit;
        if new != 0 {
            *limit = match cx.get::<[u64; 2]>(call.tid, new)? {
                [soft, hard] if soft > hard => return Err(Errno(libc::EINVAL)),
                [_, hard] if hard > previous[1] => return Err(Errno(libc::EPERM)),
                new => new,
            };
            if index == OPEN_FILES && cx.pid(pid).is_some() {
                limit_descriptors(pid, limit[0])?;
            }
        }
        put_optional(cx, call, old, &previous).map(|()| Outcome::Return(0))
    }
}

/// Lets Linux enforce a soft limit on descriptors, as far as the machine's hard limit and the simulator's tables reach.
#[expect(unsafe_code, reason = "nix has no `prlimit`")]
fn limit_descriptors(pid: Pid, soft: u64) -> Result<(), Errno> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let limit = libc::rlimit { rlim_cur: soft.min(hard).min(MAX_DESCRIPTORS as u64), rlim_max: hard };
    // SAFETY: the call reads one `rlimit`.
    let result = unsafe { libc::prlimit(pid, libc::RLIMIT_NOFILE, &raw const limit, std::ptr::null_mut()) };
    if result < 0 { Err(Errno::last()) } else { Ok(()) }
}

/// The process and the thread that an argument names. 0 is the caller.
fn target(cx: &Context, call: &Call, who: u64) -> Result<(Pid, Tid), Errno> {
    let tid = if who as Tid == 0 { call.tid } else { cx.outer_id(call.tid, who as Tid).ok_or(Errno(libc::ESRCH))? };
    // Process 1 is the supervisor.
    Ok((cx.pid(tid).or((tid == 1).then_some(1)).ok_or(Errno(libc::ESRCH))?, tid))
}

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
            rules.extend(LIMITS.map(|limit| Rule::StopIf(number, argument, limit.resource)));
        }
        for (number, argument, commands, _) in IPC_STATUS {
            rules.extend(commands.map(|command| Rule::StopIf(number, argument, command)));
        }
        rules
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, third, fourth, ..] = call.args;
        if let Some((_, argument, _, times)) = IPC_STATUS.iter().find(|(number, ..)| *number == call.number) {
            return self.ipc_status(cx, call, call.args[usize::from(*argument) + 1], times);
        }
        match call.number {
            libc::SYS_getrlimit => return self.resource_limit(cx, call, [0, first, 0, second]),
            libc::SYS_setrlimit => return self.resource_limit(cx, call, [0, first, second, 0]),
            libc::SYS_prlimit64 => return self.resource_limit(cx, call, [first, second, third, fourth]),
            libc::SYS_getcpu => [first, second].into_iter().try_for_each(|at| put_optional(cx, call, at, &0_u32))?,
            // Any other personality would randomize addresses.
            libc::SYS_personality => match first as i32 {
                -1 | libc::ADDR_NO_RANDOMIZE => return Ok(Outcome::Return(libc::ADDR_NO_RANDOMIZE.into())),
                _ => return Err(Errno(libc::EPERM)),
            },
            // The groups of the user who started the run stay hidden.
            libc::SYS_getgroups if self.processes.get(call.pid).has_set_groups => return Ok(Outcome::Native),
            libc::SYS_getgroups => {}
            libc::SYS_setgroups => {
                checked(cx.execute_call(call))?;
                self.processes.get(call.pid).has_set_groups = true;
            }
            libc::SYS_sysinfo => {
                let uptime = self.clocks.uptime(cx, call.host) / SECOND;
                let processes = 1;
                let unit = 1;
                let [total, free] = [MEMORY_KB << 10, FREE_MEMORY_KB << 10];
                cx.put(call.tid, first, &[uptime, 0, 0, 0, total, free, 0, 0, 0, 0, processes, 0, 0, unit])?;
            }
            number if EMULATED.contains(&number) => return self.scheduling(cx, call).map(Outcome::Return),
            _ => return Ok(Outcome::Next),
        }
        Ok(Outcome::Return(0))
    }

    fn exec(&mut self, _cx: &mut Context, pid: Pid) {
        self.processes.exec(pid);
    }

    fn fork(&mut self, cx: &mut Context, parent: Pid, child: Pid) {
        self.processes.fork(parent, child, self.clocks.uptime(cx, cx.host(parent)));
        if parent == cx.controller() && self.containers.contains(cx.host(child)) {
            self.processes.get(child).limits[OPEN_FILES][1] = MAX_OPEN_FILES_IN_CONTAINER;
        }
    }
}
