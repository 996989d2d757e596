//! The PID namespaces of containers; see pid_namespaces(7).
//!
//! They are real, so Linux translates the IDs in the calls that it runs. The supervisor knows every thread by its *outer*
//! ID, and translates the *local* IDs in the calls that it answers. Only the harness creates namespaces, and they do not
//! nest.
//!
//! When PID 1, the *init*, exits, Linux kills the other processes concurrently, and blocks until they are reaped. It also
//! lets no signal but `SIGKILL` end a traced init. So the supervisor kills the others one by one, kills the init once
//! they are reaped, and gives its parent the status that it should have had.

use std::collections::BTreeMap;
use std::path::Path;

use duress_kernel::State;

use crate::{Context, Errno, Pid, Tid, procfs, sys};

#[derive(Default)]
struct Namespace {
    inode: Option<u64>,
    /// The outer IDs by local ID, and the reverse. An entry outlives its thread, as zombies and process groups do.
    outer_ids: BTreeMap<Tid, Tid>,
    local_ids: BTreeMap<Tid, Tid>,
    /// The unreaped processes, other than the init, whose parents are outside. A health check is one.
    joined: Vec<Pid>,
}

#[derive(Default)]
pub(super) struct Namespaces {
    by_init: BTreeMap<Pid, Namespace>,
    /// The `wait` status of each init that has ended.
    statuses: BTreeMap<Pid, i32>,
}

impl Context {
    /// The outer ID of PID 1 of a thread's container, if it is in one.
    pub fn init_of(&self, tid: Tid) -> Option<Pid> {
        self.process(tid).ok()?.init
    }

    /// Whether a thread belongs to PID 1 of a container.
    pub(crate) fn is_init(&self, tid: Tid) -> bool {
        self.init_of(tid).is_some() && self.init_of(tid) == self.pid(tid)
    }

    fn namespace_of(&self, tid: Tid) -> Option<&Namespace> {
        self.namespaces.by_init.get(&self.init_of(tid)?)
    }

    /// The supervisor's ID for the thread, process or group that `viewer` knows as `local`.
    pub fn outer_id(&self, viewer: Tid, local: Tid) -> Option<Tid> {
        match self.namespace_of(viewer) {
            Some(namespace) => namespace.outer_ids.get(&local).copied(),
            None => Some(local),
        }
    }

    /// The ID by which `viewer` knows a thread or a process, or 0 if that is outside its container.
    pub fn local_id(&self, viewer: Tid, outer: Tid) -> Tid {
        match self.namespace_of(viewer) {
            Some(namespace) => namespace.local_ids.get(&outer).copied().unwrap_or(0),
            None => outer,
        }
    }

    /// Translates the first argument of `kill` or `wait4`, in which a negative number is a process group.
    pub(crate) fn outer_selector(&self, viewer: Tid, selector: Pid) -> Result<Pid, Errno> {
        if matches!(selector, -1 | 0) {
            return Ok(selector);
        }
        let outer = self.outer_id(viewer, selector.saturating_abs()).ok_or(Errno(libc::ESRCH))?;
        Ok(outer * selector.signum())
    }

    /// Finds or creates the namespace of a new process, and returns its init.
    pub(crate) fn assign_namespace(&mut self, parent: Pid, child: Pid) -> Option<Pid> {
        self.namespaces.statuses.remove(&child);
        if let Some(init) = self.init_of(parent) {
            return Some(init);
        }
        let local = procfs::nested_id(child)?;
        let inode = procfs::namespace(child, "pid");
        if local == 1 {
            self.namespaces.by_init.insert(child, Namespace { inode, ..Namespace::default() });
            return Some(child);
        }
        let (init, namespace) = self.namespaces.by_init.iter_mut().find(|(_, known)| known.inode == inode)?;
        namespace.joined.push(child);
        Some(*init)
    }

    /// Records the local ID of a new thread, and returns it.
    pub(super) fn assign_local_id(&mut self, tid: Tid) -> Tid {
        // Linux may have reused the outer ID.
        for namespace in self.namespaces.by_init.values_mut() {
            if let Some(stale) = namespace.local_ids.remove(&tid) {
                namespace.outer_ids.remove(&stale);
            }
        }
        let Some(init) = self.init_of(tid) else { return tid };
        let namespace = self.namespaces.by_init.get_mut(&init).expect("a namespace outlives its processes");
        let local = procfs::nested_id(tid).unwrap_or(tid);
        if let Some(stale) = namespace.outer_ids.insert(local, tid) {
            namespace.local_ids.remove(&stale);
        }
        namespace.local_ids.insert(tid, local);
        local
    }

    /// The `wait` status of a process, if it is an init that has ended.
    pub(crate) fn init_status(&self, pid: Pid) -> Option<i32> {
        self.namespaces.statuses.get(&pid).copied()
    }

    /// Whether a thread has entered a namespace whose init has ended, so that it cannot fork.
    pub(crate) fn has_entered_ended_namespace(&self, tid: Tid) -> bool {
        let mut ended = self.namespaces.by_init.iter().filter(|(init, _)| self.init_status(**init).is_some());
        ended.any(|(_, namespace)| namespace.inode == procfs::namespace(tid, "pid_for_children"))
    }

    /// Ends an init with a `wait` status, and kills the other processes of its namespace.
    pub(crate) fn end_namespace(&mut self, init: Pid, status: i32) {
        if self.init_status(init).is_some() {
            return;
        }
        for member in self.select_processes(|pid, process| process.init == Some(init) && pid != init) {
            self.kill(member);
        }
        for tid in self.threads(init) {
            self.set_state(tid, State::Exited);
        }
        self.namespaces.statuses.insert(init, status);
        self.remove_empty_namespaces();
    }

    /// Waits until a killed init is gone. The last of its threads to exit blocks until the others are reaped, and that
    /// may be any of them.
    pub(super) fn reap_init(&mut self, init: Pid) {
        while sys::wait(init, libc::WNOHANG) == Err(Errno(libc::EAGAIN)) {
            let Ok((tid, _)) = self.wait_in_kernel(-1, init) else { return };
            if self.process(tid).is_ok() && self.pid(tid) != Some(init) {
                self.lost(tid);
            }
        }
    }

    /// Kills each ended init that has no process left to wait for. This must follow the reaping of any process.
    pub(crate) fn remove_empty_namespaces(&mut self) {
        let mut empty = Vec::new();
        for (init, namespace) in &mut self.namespaces.by_init {
            namespace.joined.retain(|pid| self.processes.contains_key(pid) || is_unreaped(*pid));
            if namespace.joined.is_empty() && self.namespaces.statuses.contains_key(init) {
                empty.push(*init);
            }
        }
        self.namespaces.by_init.retain(|init, _| !empty.contains(init));
        for init in empty {
            sys::kill(init, libc::SIGKILL);
            self.reap(init);
        }
    }
}

fn is_unreaped(pid: Pid) -> bool {
    Path::new(&format!("/proc/{pid}")).exists()
}
