//! A subsystem that makes a process [count its unlocks](Context::count_unlocks) once it starts a second thread.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use duress_blocks::Prologue;
use duress_linux::procfs;
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

/// A counted call hides its loop from the supervisor's detection of spin loops. Mutexes are therefore left out: the I/O
/// threads of Redis unlock one only once in a million polls, and would take many seconds to reach the limit.
const UNLOCKS: [&str; 1] = ["pthread_rwlock_unlock"];

#[derive(Default)]
pub(crate) struct Locks {
    /// The processes that have started a thread.
    threaded: BTreeSet<Pid>,
    /// The [`UNLOCKS`] of each library, by its path.
    libraries: BTreeMap<PathBuf, Vec<Prologue>>,
    containers: Containers,
}

impl Locks {
    pub(crate) fn new(containers: Containers) -> Locks {
        Locks { containers, ..Locks::default() }
    }
}

fn find_unlocks(path: &Path) -> Vec<Prologue> {
    let library = fs::read(path).unwrap_or_default();
    UNLOCKS.iter().filter_map(|name| Prologue::find(&library, name)).collect()
}

impl Subsystem for Locks {
    fn name(&self) -> &'static str {
        "locks"
    }

    fn rules(&self) -> Vec<Rule> {
        vec![Rule::Stop(libc::SYS_clone)]
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if call.args[0] & libc::CLONE_THREAD as u64 == 0 || !self.threaded.insert(call.pid) {
            return Ok(Outcome::Next);
        }
        // Before glibc 2.34, threads had a library of their own.
        let is_glibc = |path: &str| path.ends_with("/libc.so.6") || path.contains("/libpthread-");
        if let Some(first) = procfs::mappings(call.tid).into_iter().find(|mapping| is_glibc(&mapping.path)) {
            let path = self.containers.locate(call.host, first.path.as_ref());
            // The harness's own processes in a container use the machine's library.
            if self.containers.contains(call.host)
                && !path.metadata().is_ok_and(|file| file.ino() as u32 == first.inode as u32)
            {
                return Ok(Outcome::Next);
            }
            let unlocks = self.libraries.entry(path).or_insert_with_key(|path| find_unlocks(path)).iter();
            let unlocks: Vec<_> =
                unlocks.map(|one| (first.range.start.wrapping_add(one.address), &one.code[..])).collect();
            // Without the count, a polling loop ends the run as unknown.
            _ = cx.count_unlocks(call.tid, &unlocks);
        }
        Ok(Outcome::Next)
    }

    fn exec(&mut self, _: &mut Context, pid: Pid) {
        self.threaded.remove(&pid);
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.threaded.remove(&pid);
    }
}
