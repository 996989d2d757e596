//! The supervisor's end of the disk subsystem: the latency of calls, and the table of mounts.

use std::collections::BTreeMap;
use std::mem::take;
use std::os::fd::AsFd;
use std::time::Duration;

use duress_deploy_api::Error;
use duress_deploy_api::disks::{DiskEffect, MAX_PROBE_DELAY};
use duress_disk::{FuseDisk, InterruptedWrite, Latency, OutsideFiles, VirtualClock, take_syncfs_error};
use duress_kernel::Maybe::Just;
use duress_supervisor::{Call, Context, Errno, Interrupt, Nanos, Outcome, Pid, Rule, Subsystem, Tid, Wait, control};
use nix::sys::stat::stat;

use crate::disk::aio::{self, Aio};
use crate::disk::in_flight::{capture, write_flags};
use crate::disk::mount::{Mount, Mounts, mount_of};
use crate::disk::protocol::{Operation, Reply, Request, SUBSYSTEM};
use crate::disk::worker::Worker;
use crate::syscalls::identity;

/// The time between two writebacks of mapped pages: the default of `vm.dirty_expire_centisecs`.
const WRITEBACK_INTERVAL: Nanos = 30_000_000_000;

const SYNCS: [i64; 4] = [libc::SYS_fsync, libc::SYS_fdatasync, libc::SYS_syncfs, libc::SYS_sync];
const READS: [i64; 5] = [libc::SYS_read, libc::SYS_readv, libc::SYS_pread64, libc::SYS_preadv, libc::SYS_preadv2];
const WRITES: [i64; 5] = [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2];

/// Disk latency and disk faults in virtual time. It must precede the subsystems that complete reads and writes.
#[derive(Debug, Default)]
pub struct DiskSubsystem {
    mounts: Mounts,
    aio: Aio,
    /// The threads that wait for a slow disk, with the delays that rules gave their calls.
    slowed: BTreeMap<Tid, Latency>,
    /// The parked writes that a power loss can tear, each with the `st_dev` of its disk.
    in_flight: BTreeMap<(Pid, Tid), (u64, InterruptedWrite)>,
    /// The delay that the controller's latest call was spared, because waiting would postpone the next fault.
    probe_delay: Duration,
    next_writeback: Nanos,
}

impl DiskSubsystem {
    /// The disk that a call accesses, if any, and the inode unless the call concerns the whole disk.
    fn mount_of(&self, cx: &Context, call: &Call) -> Option<(&Mount, Option<u64>)> {
        // These calls have no descriptor, and count as accesses to the caller's own disk.
        if matches!(call.number, libc::SYS_sync | libc::SYS_msync) {
            return Some((self.mounts.get(&call.host)?, None));
        }
        let file = identity::of_argument(cx, call, 0).ok()?;
        let mount = mount_of(&self.mounts, file.id.0).filter(|_| matches!(file.kind, libc::S_IFREG | libc::S_IFDIR))?;
        // overlayfs gives the files of an image inode numbers with high bits. Reading them does not use the disk.
        if file.id.1 > u32::MAX.into() && READS.contains(&call.number) {
            return None;
        }
        Some((mount, (call.number != libc::SYS_syncfs).then_some(file.id.1)))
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
            None if call.woken.is_none() => mount.rule_latency(inode)?,
            None => Latency::default(),
        };
        let added = mount.added_latency(&mut latency);
        if added == 0 {
            return Ok(0);
        }
        if !is_counted {
            mount.worker.query(FuseDisk::count_slowed)?;
        }
        self.slowed.insert(call.tid, latency);
        Ok(added)
    }

    /// Parks a call until its latency has passed. Until then it has no effect, unless a power loss tears it.
    fn delay(&mut self, cx: &mut Context, call: &Call, is_sync: bool) -> Result<Outcome, Error> {
        let base = if is_sync { cx.kernel().sync_latency(call) } else { 0 };
        let added = self.fault_latency(cx, call)?;
        let done = (call.started + base).saturating_add(added);
        if cx.now() < done {
            if call.woken.is_none()
                && WRITES.contains(&call.number)
                && let Some((&Mount { device, .. }, Some(inode))) = self.mount_of(cx, call)
            {
                self.in_flight.extend(capture(cx, call, inode).map(|write| ((call.pid, call.tid), (device, write))));
            }
            return Ok(Outcome::Park(Wait {
                deadline: Just(done),
                interrupt: Interrupt::Never,
                // The kernel then passes the call on again, even if the disk is healthy by then.
                progress: 1,
                ..Wait::default()
            }));
        }
        self.slowed.remove(&call.tid);
        self.in_flight.remove(&(call.pid, call.tid));
        if let (libc::SYS_msync, Some(mount)) = (call.number, self.mounts.get(&call.host)) {
            let thread = call.tid as u32;
            let args = call.args;
            mount.worker.run(move |disk| disk.before_msync(thread, args))?;
        }
        if !matches!(call.number, libc::SYS_sync | libc::SYS_syncfs) {
            return Ok(Outcome::Native);
        }
        // Linux passes neither call to a FUSE server, and the machine's real disks need no flush.
        let can_fail = call.number == libc::SYS_syncfs;
        let result = match self.mount_of(cx, call) {
            Some((mount, _)) => {
                let synced = mount.worker.run(move |disk| disk.sync_all(can_fail, None))?;
                let descriptor = can_fail.then(|| cx.borrow_argument(call, 0).ok()).flatten();
                let earlier = descriptor.map_or(Ok(()), |descriptor| take_syncfs_error(descriptor.as_fd()));
                synced.and(earlier).map_err(|errno| Errno(errno as i32))
            }
            None if can_fail => cx.borrow(call.tid, call.args[0] as i32).map(drop),
            None => Ok(()),
        };
        Ok(Outcome::Return(result.map_or_else(|Errno(errno)| -i64::from(errno), |()| 0)))
    }

    /// Drops the requests of a process. Returns its writes in flight, each with the `st_dev` of its disk.
    fn forget(&mut self, cx: &mut Context, pid: Pid) -> Vec<(u64, InterruptedWrite)> {
        let parked = self.in_flight.extract_if((pid, 0)..=(pid, Tid::MAX), |_, _| true).map(|(_, write)| write);
        self.aio.forget(cx, pid).into_iter().chain(parked).collect()
    }

    fn publish_slow_devices(&self, cx: &mut Context) {
        let slow = self.mounts.values().filter(|mount| mount.is_slow());
        cx.kernel_mut().storage.set_slow_devices(slow.flat_map(Mount::devices));
    }

    fn serve(&mut self, cx: &mut Context, (host, operation): Request) -> Reply {
        match (self.mounts.get_mut(&host), &operation) {
            (None, Operation::Mount(directory)) => {
                let worker = Worker::mount(directory, VirtualClock::new(cx.clock()), cx.disk_queue(host))?;
                let device = stat(directory).map_err(Error::failed)?.st_dev;
                cx.kernel_mut().storage.set_disk(host, device);
                self.mounts.insert(
                    host,
                    Mount {
                        worker,
                        device,
                        slow: Duration::ZERO,
                        delays: Vec::new(),
                        outside: OutsideFiles::new(device).map_err(Error::failed)?,
                    },
                );
                Ok(serde_json::Value::Null)
            }
            (_, Operation::TakeProbeDelay) => serde_json::to_value(take(&mut self.probe_delay)).map_err(Error::failed),
            (None, _) => Err(Error::failed("the host has no disk")),
            (Some(mount), Operation::WatchOutsideFiles) => {
                mount.outside.restart();
                cx.kernel_mut().storage.inspects_opens |= mount.outside.has_inherited_files();
                Ok(serde_json::Value::Null)
            }
            (Some(mount), Operation::OutsideState) => Ok(mount.outside.read_back().into()),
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
                self.aio.faults_changed(mount);
                let reply = mount.worker.apply(operation);
                self.publish_slow_devices(cx);
                reply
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
        SYNCS
            .into_iter()
            .chain(READS)
            .chain(WRITES)
            .chain(aio::CALLS)
            .chain([libc::SYS_msync])
            .map(Rule::Stop)
            .collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let is_regular = || identity::of_argument(cx, call, 0).is_ok_and(|file| file.kind == libc::S_IFREG);
        let is_sync = match call.number {
            libc::SYS_msync if call.args[2] as i32 & libc::MS_SYNC != 0 => true,
            number if SYNCS.contains(&number) => true,
            number if READS.contains(&number) && is_regular() => false,
            number if WRITES.contains(&number) && is_regular() => write_flags(cx, call) & libc::O_DSYNC != 0,
            number if aio::CALLS.contains(&number) => return self.aio.syscall(cx, call, &self.mounts),
            _ => return Ok(Outcome::Next),
        };
        Ok(self.delay(cx, call, is_sync).unwrap_or_else(|error| cx.unsupported(call, &error.to_string())))
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |request| self.serve(cx, request))
    }

    fn interrupted(&mut self, _: &mut Context, call: &Call) {
        self.aio.stop_waiting(call.tid);
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.forget(cx, pid);
    }

    fn exit(&mut self, cx: &mut Context, pid: Pid, _: i32) {
        for (device, write) in self.forget(cx, pid) {
            let passed =
                mount_of(&self.mounts, device).map(|mount| mount.worker.run(|disk| disk.interrupt_write(write)));
            if let Some(Err(error)) = passed {
                cx.abort(error.to_string());
            }
        }
    }

    fn next_deadline(&self) -> Option<Nanos> {
        self.aio.next_deadline()
    }

    fn settle(&mut self, cx: &mut Context) {
        self.aio.complete_due(cx);
        for mount in self.mounts.values_mut() {
            mount.outside.sample(Duration::from_nanos(cx.now()));
            if let Err(error) = mount.worker.check() {
                cx.abort(error.to_string());
            }
        }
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

    fn before_call(&mut self, cx: &mut Context, call: &Call) {
        let mounted = match call.number {
            libc::SYS_pivot_root => {
                duress_containers::entered_device(call.tid).map(|device| (duress_disk::Overlay::Root, device))
            }
            libc::SYS_mount => duress_containers::announced_overlay(call.tid, call.args),
            _ => None,
        };
        if let Some((overlay, device)) = mounted {
            // The kernel may have reused the number of another container that is restarting.
            self.mounts.values_mut().for_each(|mount| mount.outside.overlays.remove(device));
            self.mounts.entry(call.host).and_modify(|mount| mount.outside.overlays.insert(overlay, device));
            self.publish_slow_devices(cx);
        }
        if let Some(Mount { outside, .. }) = self.mounts.get_mut(&call.host) {
            outside.observe(call.tid, call.number, call.args);
        }
    }

    /// Leaves ordinary directories behind if the controller did not get to unmount them.
    fn finish(&mut self, cx: &mut Context) {
        self.aio = Aio::default();
        for mount in take(&mut self.mounts).into_values() {
            if let Err(error) = mount.worker.apply(Operation::Unmount).and_then(|_| mount.worker.check()) {
                cx.abort(error.to_string());
            }
        }
    }
}
