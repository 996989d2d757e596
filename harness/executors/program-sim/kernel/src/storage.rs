//! Regular files and directories, and the journal of their accesses.
//!
//! Linux holds their contents, so the kernel lets it run a read, write or sync without a stop. The supervisor keeps the
//! times of files and follows logs. It learns of those calls from the journal, which it empties before it handles any
//! call, when it settles, and when the journal is full. The moments at which it does so have no effect on the run.

use core::ops::Range;

use crate::Maybe::Just;
use crate::shared::shared;
use crate::slab::List;
use crate::{Call, Errno, FileId, Host, Inode, Kernel, Kind, MAX_HOSTS, Nanos, Pid, ProcessId, Stored};

/// The duration of a sync on a healthy disk.
pub const SYNC_LATENCY: Range<Nanos> = 500_000..2_000_000;
const MAX_ACCESSES: usize = 4_096;
const MAX_ACCESSES_PER_CALL: usize = 2;
const MAX_NAME_BYTES: usize = 79;

shared! {
    /// The start of the last component of a path.
    #[derive(Clone, Copy, Debug)]
    pub struct FileName {
        length: u8,
        bytes: [u8; MAX_NAME_BYTES],
    }
}

impl FileName {
    /// Keeps the start of a long name.
    pub fn new(name: &[u8]) -> FileName {
        let length = name.len().min(MAX_NAME_BYTES);
        let mut bytes = [0; MAX_NAME_BYTES];
        bytes[..length].copy_from_slice(&name[..length]);
        FileName { length: length as u8, bytes }
    }

    /// The bytes of the name.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.length.into()]
    }
}

shared! {
    /// The operation of an [`Access`].
    #[derive(Clone, Copy, Debug)]
    pub enum AccessKind {
        /// A read that asks for this many bytes.
        Read(u64),
        /// A write that offers this many bytes.
        Write(u64),
        /// The start of a sync. Only recorded with [`Storage::records_syncs`].
        Sync(FileName),
        /// The name of a file, before the first write through a descriptor. Only recorded with the same option.
        Name(FileName),
    }
}

shared! {
    /// A call on a stored file that no subsystem has seen.
    #[derive(Clone, Copy, Debug)]
    pub struct Access {
        /// The time at which the call began.
        pub time: Nanos,
        /// The calling process, which may have ended since.
        pub pid: Pid,
        /// The host of that process.
        pub host: Host,
        /// See [`Call::site`].
        pub site: u8,
        /// The file.
        pub inode: Inode,
        /// The operation.
        pub kind: AccessKind,
    }
}

shared! {
    /// An eventfd that counts the writes to a file.
    #[derive(Clone, Copy)]
    struct Follower {
        inode: Inode,
        counter: FileId,
    }
}

shared! {
    /// The conditions under which calls on stored files need the supervisor, and the journal of the other calls.
    pub struct Storage {
        /// The device of all memfds, some of which hold text that the supervisor generates.
        pub memfd_device: u64,
        /// The name of the directories with the harness's own files, in a container's root and on its disk.
        pub harness_directory: FileName,
        /// Whether the supervisor inspects the calls of `open` that only read, like those that write.
        pub inspects_opens: bool,
        /// Whether the supervisor sees every call of `open` and `stat`, even one that fails or finds an ordinary file.
        pub reports_lookups: bool,
        /// Whether a program uses inotify, so that any call on a file may be an event of a foreign file.
        pub is_watched: bool,
        /// Whether syncs enter the journal.
        pub records_syncs: bool,
        /// Whether the supervisor must see every write and sync, because a trap waits for one.
        pub inspects_changes: bool,
        /// The number of calls that have reached a disk with faults without FUSE.
        pub direct_calls: u64,
        /// The `st_dev` of each host's disk with faults, or 0.
        disks: [u64; MAX_HOSTS],
        /// The disks whose faults delay calls.
        slow_devices: List<u64, MAX_HOSTS>,
        followers: List<Follower, MAX_HOSTS>,
        journal: List<Access, MAX_ACCESSES>,
    }
}

impl Storage {
    /// The name in a path. It is empty for the harness's own files in a container, at which no fault is aimed.
    pub fn name_in(&self, path: &[u8]) -> FileName {
        let mut parts = path.split(|byte| *byte == b'/');
        let name = parts.next_back().unwrap_or_default();
        // The shim has no `memcmp`.
        let is_own = parts.any(|part| !part.is_empty() && part.iter().eq(self.harness_directory.as_bytes()));
        FileName::new(if is_own { &[] } else { name })
    }

    /// Records the `st_dev` of a host's disk. The supervisor then sees the host open any other file for writing.
    pub fn set_disk(&mut self, host: Host, device: u64) {
        assert_ne!(device, 0, "no file system has device 0");
        self.disks[host as usize] = device;
    }

    pub(crate) fn disk_of(&self, host: Host) -> Option<u64> {
        match self.disks[host as usize] {
            0 => None,
            device => Some(device),
        }
    }

    /// Leaves all calls on these devices to the supervisor, and takes over those on other devices.
    pub fn set_slow_devices(&mut self, devices: impl IntoIterator<Item = u64>) {
        self.slow_devices.clear();
        devices.into_iter().for_each(|device| self.slow_devices.push(device).expect("a host has one disk"));
    }

    pub(crate) fn is_slow(&self, device: u64) -> bool {
        self.slow_devices.contains(&device)
    }

    /// The accesses since the journal was last cleared, in order.
    pub fn journal(&self) -> &[Access] {
        &self.journal
    }

    /// Whether the journal must be emptied before the next call on a stored file.
    pub fn is_journal_full(&self) -> bool {
        self.journal.len() + MAX_ACCESSES_PER_CALL > MAX_ACCESSES
    }

    /// Empties the journal.
    pub fn clear_journal(&mut self) {
        self.journal.clear();
    }

    pub(crate) fn record(&mut self, call: &Call, inode: Inode, kind: AccessKind) {
        let access = Access { time: call.started, pid: call.pid, host: call.host, site: call.site, inode, kind };
        self.journal.push(access).expect("the supervisor empties a full journal");
    }
}

impl Kernel {
    /// Enters a descriptor that the caller's table lacks, and that is a regular file or a directory.
    pub fn adopt_stored(&mut self, call: &Call, fd: i32, stored: Stored) -> Result<FileId, Errno> {
        self.install_stored(self.threads[call.thread].process, fd, stored)
    }

    /// Marks a descriptor as a log. Its duplicates and those that children inherit are logs too.
    pub fn adopt_log(&mut self, process: ProcessId, fd: i32, inode: Inode) -> Result<(), Errno> {
        let log = Stored { inode, is_directory: false, syncs_writes: false, is_named: true, is_log: true };
        self.install_stored(process, fd, log).map(drop)
    }

    pub(crate) fn is_log(&self, process: ProcessId, fd: i32) -> bool {
        let stored = self.lookup(process, fd).and_then(|id| self.files[id].stored.get());
        stored.is_some_and(|file| file.is_log)
    }

    fn install_stored(&mut self, process: ProcessId, fd: i32, stored: Stored) -> Result<FileId, Errno> {
        let id = self.create_file(Kind::Plain, false)?;
        self.files[id].stored = Just(stored);
        self.install(process, fd, Some(id)).map(|()| id)
    }

    /// Notes that Linux has run a call that can affect only stored files.
    pub fn disturb_storage(&mut self) {
        if self.storage.is_watched {
            self.disturb();
        }
    }

    /// The time that a call takes to sync a healthy disk. The harness's own probes take none.
    pub fn sync_latency(&self, call: &Call) -> Nanos {
        let Range { start, end } = SYNC_LATENCY;
        let draw = self.latency_bits(call.thread, 0);
        if call.pid == self.controller { 0 } else { start + draw % (end - start) }
    }

    /// Makes each later write to a file add 1 to a simulated eventfd, which then stays open.
    pub fn follow_writes(&mut self, inode: Inode, counter: FileId) -> Result<(), Errno> {
        let added = self.storage.followers.push(Follower { inode, counter });
        self.allocated(added).map(|()| self.retain(counter))
    }

    /// Notifies the followers of a file that the thread with the turn is about to write to.
    pub fn announce_write(&mut self, inode: Inode) {
        for index in 0..self.storage.followers.len() {
            let follower = self.storage.followers[index];
            if follower.inode == inode {
                self.add_to_counter(follower.counter, 1);
            }
        }
    }
}
