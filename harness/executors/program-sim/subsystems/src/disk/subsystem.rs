//! The supervisor's end of the disk subsystem: the latency of calls, and the table of mounts.

use std::collections::BTreeMap;
use std::mem::take;
use std::ops::Range;
use std::time::Duration;

use duress_deploy_api::Error;
use duress_deploy_api::disks::{DiskEffect, DiskRule, MAX_PROBE_DELAY};
use duress_disk::{FuseDisk, Latency, VirtualClock};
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
    /// The threads that wait for a slow disk, with the delays that rules gave their calls.
    slowed: BTreeMap<Tid, Latency>,
    /// The delay that the controller's latest call was spared, because waiting would postpone the next fault.
    probe_delay: Duration,
    next_writeback: Nanos,
}

#[derive(Debug)]
struct Mount {
    worker: Worker,
    /// The `st_dev` of its files.
    device: u64,
    /// The additional latency of each read, write and sync.
    slow: Duration,
    /// The rules that delay calls.
    delays: Vec<DiskRule>,
}

impl Mount {
    fn is_slow(&self) -> bool {
        !self.slow.is_zero() || !self.delays.is_empty()
    }
}

fn nanos(duration: Duration) -> Nanos {
    duration.as_nanos().try_into().unwrap_or(Nanos::MAX)
}

impl DiskSubsystem {
    /// The disk that a call accesses, if any, and the inode unless the call concerns the whole disk.
    fn mount_of(&self, cx: &Context, call: &Call) -> Option<(&Mount, Option<u64>)> {
        // These calls have no descriptor, and count as accesses to the caller's own disk.
        if matches!(call.number, libc::SYS_sync | libc::SYS_msync) {
            return Some((self.mounts.get(&call.host)?, None));
        }
        let status = fstat(cx.borrow_argument(call, 0).ok()?).ok()?;
        let is_stored = matches!(status.st_mode & libc::S_IFMT, libc::S_IFREG | libc::S_IFDIR);
        let mount = self.mounts.values().find(|mount| is_stored && mount.device == status.st_dev)?;
        Some((mount, (call.number != libc::SYS_syncfs).then_some(status.st_ino)))
    }

    /// The latency that a slow disk adds to a call.
    fn fault_latency(&mut self, cx: &Context, call: &Call) -> Result<Nanos, Error> {
        let earlier = self.slowed.remove(&call.tid).filter(|_| call.woken.is_some());
        if !self.mounts.values().any(Mount::is_slow) {
            return Ok(0);
        }
        let Some((mount, inode)) = self.mount_of(cx, call).filter(|(mount, _)| mount.is_slow()) else { return Ok(0) };
        if call.pid == cx.controller() {
            self.probe_delay = mount.slow.min(MAX_PROBE_DELAY);
            return Ok(0);
        }
        let is_counted = earlier.is_some();
        let mut latency = match earlier {
            Some(latency) => latency,
            // Rules decide once, when the call begins.
            None if call.woken.is_none() && !mount.delays.is_empty() => {
                mount.worker.run(move |disk| disk.rule_latency(inode))?
            }
            None => Latency::default(),
        };
        latency.shorten(mount.slow, &mount.delays);
        let added = latency.total().max(mount.slow);
        if added.is_zero() {
            return Ok(0);
        }
        if !is_counted {
            mount.worker.run(FuseDisk::count_slowed)?;
        }
        self.slowed.insert(call.tid, latency);
        Ok(nanos(added))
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
            Some((mount, _)) => {
                mount.worker.run(move |disk| disk.sync_all(can_fail))?.map_err(|errno| Errno(errno as i32))
            }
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
                self.mounts.insert(host, Mount { worker, device, slow: Duration::ZERO, delays: Vec::new() });
                Ok(serde_json::Value::Null)
            }
            (_, Operation::TakeProbeDelay) => serde_json::to_value(take(&mut self.probe_delay)).map_err(Error::failed),
            (None, _) => Err(Error::failed("the host has no disk")),
            (Some(mount), Operation::Set(_) | Operation::SetRules(_)) => {
                if let Operation::Set(conditions) = &operation {
                    mount.slow = conditions.slow;
                } else if let Operation::SetRules(rules) = &operation {
                    mount.delays =
                        rules.iter().filter(|rule| matches!(rule.effect, DiskEffect::Delay(_))).cloned().collect();
                }
                // A stall ends when its fault is healed.
                self.slowed.retain(|tid, _| cx.pid(*tid).is_some());
                self.slowed.keys().for_each(|tid| cx.wake(*tid));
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
        for mount in self.mounts.values().filter(|mount| !mount.is_slow()) {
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
