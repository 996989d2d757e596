//! The supervisor's end of the disk subsystem: the latency of calls, and the table of mounts.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::Range;

use duress_deploy_api::Error;
use duress_deploy_api::disks::MAX_PROBE_DELAY;
use duress_disk::{FuseDisk, VirtualClock};
use duress_supervisor::{Call, Context, Errno, Host, Interrupt, Nanos, Outcome, Rule, Subsystem, Tid, Wait, control};
use nix::sys::stat::{fstat, stat};

use crate::disk::protocol::{Operation, Reply, Request, SUBSYSTEM};
use crate::disk::worker::Worker;

/// The duration of a sync on a healthy disk.
const SYNC_LATENCY: Range<Nanos> = 500_000..2_000_000;
/// The time between two writebacks of mapped pages: the default of `vm.dirty_expire_centisecs`.
const WRITEBACK_INTERVAL: Nanos = 30_000_000_000;

const SYNCS: [i64; 4] = [libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_syncfs, libc::SYS_sync];
const TRANSFERS: [i64; 10] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_pread64,
    libc::SYS_preadv,
    libc::SYS_preadv2,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
];

/// Disk latency and disk faults in virtual time. It must precede the subsystems that complete reads and writes.
#[derive(Debug, Default)]
pub struct DiskSubsystem {
    clock: VirtualClock,
    mounts: BTreeMap<Host, Mount>,
    /// The threads that wait for a slow disk.
    slowed: BTreeSet<Tid>,
    next_writeback: Nanos,
}

#[derive(Debug)]
struct Mount {
    worker: Worker,
    /// The `st_dev` of its files.
    device: u64,
    /// The additional latency of each read, write and sync.
    slow: Nanos,
}

impl DiskSubsystem {
    /// The disk that a call accesses, if any.
    fn mount_of(&self, cx: &Context, call: &Call) -> Option<&Mount> {
        // These calls have no descriptor, and count as accesses to the caller's own disk.
        if matches!(call.number, libc::SYS_sync | libc::SYS_msync) {
            return self.mounts.get(&call.host);
        }
        let status = fstat(cx.borrow_argument(call, 0).ok()?).ok()?;
        let is_stored = matches!(status.st_mode & libc::S_IFMT, libc::S_IFREG | libc::S_IFDIR);
        self.mounts.values().find(|mount| is_stored && mount.device == status.st_dev)
    }

    /// The latency that a slow disk adds to a call.
    fn fault_latency(&self, cx: &Context, call: &Call) -> Result<Nanos, Error> {
        if self.mounts.values().all(|mount| mount.slow == 0) {
            return Ok(0);
        }
        let Some(mount) = self.mount_of(cx, call).filter(|mount| mount.slow > 0) else { return Ok(0) };
        if call.pid == cx.controller() {
            return Ok(mount.slow.min(MAX_PROBE_DELAY.as_nanos() as Nanos));
        }
        if !self.slowed.contains(&call.tid) {
            mount.worker.run(FuseDisk::count_slowed)?;
        }
        Ok(mount.slow)
    }

    /// Parks a call until its latency has passed. A power loss meanwhile finds none of its effects on the disk.
    fn delay(&mut self, cx: &mut Context, call: &Call, is_sync: bool) -> Result<Outcome, Error> {
        let base = match call.woken {
            _ if !is_sync || call.pid == cx.controller() => 0,
            None => SYNC_LATENCY.start + cx.random("sync", call.host.into()) % (SYNC_LATENCY.end - SYNC_LATENCY.start),
            Some(_) => call.progress,
        };
        let added = self.fault_latency(cx, call)?;
        let done = (call.started + base).saturating_add(added);
        if cx.now() < done {
            self.slowed.extend((added > 0).then_some(call.tid));
            return Ok(Outcome::Park(Wait {
                deadline: Some(done),
                interrupt: Interrupt::Never,
                progress: base,
                ..Wait::default()
            }));
        }
        self.slowed.remove(&call.tid);
        if !matches!(call.number, libc::SYS_sync | libc::SYS_syncfs) {
            return Ok(Outcome::Next);
        }
        // Linux passes neither call to a FUSE server, and the machine's real disks need no flush.
        let can_fail = call.number == libc::SYS_syncfs;
        let result = match self.mount_of(cx, call) {
            Some(mount) => mount.worker.run(move |disk| disk.sync_all(can_fail))?.map_err(|errno| Errno(errno as i32)),
            None if can_fail => cx.borrow(call.tid, call.args[0] as i32).map(drop),
            None => Ok(()),
        };
        Ok(Outcome::Return(result.map_or_else(|Errno(errno)| -i64::from(errno), |()| 0)))
    }

    fn serve(&mut self, cx: &mut Context, (host, operation): Request) -> Reply {
        match (self.mounts.get_mut(&host), &operation) {
            (None, Operation::Mount(directory)) => {
                let worker = Worker::mount(directory, self.clock.clone())?;
                let device = stat(directory).map_err(Error::failed)?.st_dev;
                self.mounts.insert(host, Mount { worker, device, slow: 0 });
                Ok(serde_json::Value::Null)
            }
            (None, _) => Err(Error::failed("the host has no disk")),
            (Some(mount), Operation::Set(conditions)) => {
                mount.slow = conditions.slow.as_nanos().try_into().unwrap_or(Nanos::MAX);
                // A stall ends when its fault is healed.
                self.slowed.retain(|tid| cx.pid(*tid).is_some());
                self.slowed.iter().for_each(|tid| cx.wake(*tid));
                mount.worker.apply(operation)
            }
            (Some(mount), _) => mount.worker.apply(operation),
        }
    }
}

impl Subsystem for DiskSubsystem {
    fn name(&self) -> &'static str {
        SUBSYSTEM
    }

    fn rules(&self) -> Vec<Rule> {
        SYNCS.into_iter().chain(TRANSFERS).chain([libc::SYS_msync]).map(Rule::Stop).collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let is_sync = match call.number {
            libc::SYS_msync => call.args[2] as i32 & libc::MS_SYNC != 0,
            number => SYNCS.contains(&number),
        };
        if !is_sync && (self.mounts.is_empty() || !TRANSFERS.contains(&call.number)) {
            return Ok(Outcome::Next);
        }
        self.clock.set(cx.now());
        Ok(self.delay(cx, call, is_sync).unwrap_or_else(|error| cx.unsupported(call, &error.to_string())))
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        self.clock.set(cx.now());
        control::serve(request, |request| self.serve(cx, request))
    }

    fn settle(&mut self, cx: &mut Context) {
        if cx.now() < self.next_writeback {
            return;
        }
        self.next_writeback = cx.now() + WRITEBACK_INTERVAL;
        for mount in self.mounts.values().filter(|mount| mount.slow == 0) {
            if let Err(error) = mount.worker.run(FuseDisk::drop_cached_pages) {
                cx.abort(format!("cannot write mapped pages back: {error}"));
            }
        }
    }

    fn before_resume(&mut self, cx: &mut Context, _: Tid, _: Host) {
        self.clock.set(cx.now());
    }

    /// Leaves ordinary directories behind if the controller did not get to unmount them.
    fn finish(&mut self, cx: &mut Context) {
        for mount in take(&mut self.mounts).into_values() {
            if let Err(error) = mount.worker.apply(Operation::Unmount) {
                cx.abort(error.to_string());
            }
        }
    }
}
