//! The attributes of processes that the supervisor keeps in place of the kernel. System calls and `/proc` share them.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::path::Path;

use duress_supervisor::{Context, Nanos, Pid, Tid};

use crate::syscalls::procfs::auxiliary_value;
use crate::syscalls::time::clocks::UPTIME;

/// The records of reaped processes are dropped whenever the number of records is a multiple of this.
const PRUNE_INTERVAL: usize = 1024;

/// A resource limit whose real value depends on the machine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) resource: u32,
    /// The name and the unit in `/proc/PID/limits`.
    pub(crate) name: &'static str,
    pub(crate) unit: &'static str,
    initial: u64,
}

#[allow(clippy::allow_attributes, clippy::unnecessary_cast, reason = "the constants are signed in musl")]
pub(crate) const LIMITS: [Limit; 4] = [
    Limit { resource: libc::RLIMIT_NOFILE as u32, name: "Max open files", unit: "files", initial: 4096 },
    Limit { resource: libc::RLIMIT_NPROC as u32, name: "Max processes", unit: "processes", initial: 32_768 },
    Limit { resource: libc::RLIMIT_SIGPENDING as u32, name: "Max pending signals", unit: "signals", initial: 32_768 },
    Limit { resource: libc::RLIMIT_MEMLOCK as u32, name: "Max locked memory", unit: "bytes", initial: 64 << 10 },
];

/// The index of the limit on descriptors in [`LIMITS`].
pub(crate) const OPEN_FILES: usize = 0;
/// Docker's usual hard limit on descriptors.
pub(crate) const MAX_OPEN_FILES_IN_CONTAINER: u64 = 1 << 20;

/// The scheduling parameters of a thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Priority {
    pub(crate) nice: i32,
    pub(crate) policy: i32,
    pub(crate) io: u16,
}

/// The reads or the writes of a process on regular files.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Transfers {
    pub(crate) calls: u64,
    /// The bytes that the calls have asked for. A vector counts only if the kernel has handled its call.
    pub(crate) bytes: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Process {
    /// The uptime at the fork.
    pub(crate) started: Nanos,
    /// The effective user and group at the latest `execve`, in the process's own user namespace.
    pub(crate) owner: [u32; 2],
    /// The soft and hard values of [`LIMITS`].
    pub(crate) limits: [[u64; 2]; LIMITS.len()],
    pub(crate) has_set_groups: bool,
    pub(crate) reads: Transfers,
    pub(crate) writes: Transfers,
    priorities: BTreeMap<Tid, Priority>,
}

impl Process {
    /// A thread inherits the parameters of the process's first thread.
    pub(crate) fn priority(&self, pid: Pid, tid: Tid) -> Priority {
        self.priorities.get(&tid).or_else(|| self.priorities.get(&pid)).copied().unwrap_or_default()
    }

    pub(crate) fn set_priority(&mut self, cx: &Context, pid: Pid, tid: Tid, priority: Priority) {
        self.priorities = cx.threads(pid).into_iter().map(|thread| (thread, self.priority(pid, thread))).collect();
        self.priorities.insert(tid, priority);
    }
}

/// The records of all processes, including zombies.
#[derive(Debug, Default)]
pub(crate) struct Processes(RefCell<BTreeMap<Pid, Process>>);

impl Processes {
    pub(crate) fn get(&self, pid: Pid) -> RefMut<'_, Process> {
        let first = || Process {
            started: UPTIME,
            owner: [0; 2],
            limits: LIMITS.map(|limit| [limit.initial; 2]),
            has_set_groups: false,
            reads: Transfers::default(),
            writes: Transfers::default(),
            priorities: BTreeMap::new(),
        };
        RefMut::map(self.0.borrow_mut(), |processes| processes.entry(pid).or_insert_with(first))
    }

    pub(crate) fn fork(&self, parent: Pid, child: Pid, started: Nanos) {
        let inherited = self.get(parent).clone();
        let priorities = [(child, inherited.priority(parent, parent))].into();
        let [reads, writes] = [Transfers::default(); 2];
        let mut processes = self.0.borrow_mut();
        processes.insert(child, Process { started, priorities, reads, writes, ..inherited });
        if processes.len().is_multiple_of(PRUNE_INTERVAL) {
            processes.retain(|pid, _| Path::new(&format!("/proc/{pid}")).exists());
        }
    }

    pub(crate) fn exec(&self, pid: Pid) {
        self.get(pid).owner = [libc::AT_EUID, libc::AT_EGID].map(|key| auxiliary_value(pid, key).unwrap_or(0) as u32);
    }
}
