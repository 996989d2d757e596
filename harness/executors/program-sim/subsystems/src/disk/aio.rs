//! Linux AIO in virtual time; see io_submit(2).
//!
//! The supervisor performs a request when its latency has passed, so a power loss until then can at most tear it.
//! As on Linux, only syncs and transfers with `O_DIRECT` are asynchronous: `io_submit` waits for any other request.
//! `IOCB_CMD_POLL` fails as it did before Linux 4.18.

mod notifier;
mod request;
mod ring;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::ops::Range;

use duress_deploy_api::Error;
use duress_disk::{FuseDisk, InterruptedWrite, Latency};
use duress_kernel::{AioRing, SYNC_LATENCY};
use duress_supervisor::{Call, Context, Errno, Host, Interrupt, Nanos, Outcome, Pid, Tid, Wait};

use self::request::Request;
use self::ring::Memory;
use crate::disk::mount::{Mount, Mounts, mount_of};

const SYS_IO_PGETEVENTS: i64 = 333;
pub(super) const CALLS: [i64; 6] = [
    libc::SYS_io_cancel,
    libc::SYS_io_destroy,
    libc::SYS_io_getevents,
    libc::SYS_io_setup,
    libc::SYS_io_submit,
    SYS_IO_PGETEVENTS,
];
/// The number of events that the contexts of one host may ask for: `fs.aio-max-nr`.
const MAX_EVENTS: u64 = 1 << 20;

/// The duration of an asynchronous read or write on a healthy disk.
const DIRECT_LATENCY: Range<Nanos> = 100_000..300_000;

/// The duration of the request with this position in a call.
fn draw_latency(cx: &Context, call: &Call, position: u64, range: Range<Nanos>) -> Nanos {
    range.start + cx.kernel().latency_bits(call.thread, position) % (range.end - range.start)
}

/// A process and the address of a ring, which is the program's `aio_context_t`.
type QueueId = (Pid, u64);

/// An AIO context.
#[derive(Debug)]
struct Queue {
    host: Host,
    /// The argument of `io_setup`.
    reserved: u64,
    in_flight: u32,
    /// Whether `io_destroy` is waiting for the requests in flight.
    is_closing: bool,
}

/// A request in flight.
#[derive(Debug)]
struct Pending {
    queue: QueueId,
    request: Request,
    /// The thread that waits for the request in `io_submit`.
    submitter: Option<Tid>,
    /// The time of completion on a healthy disk.
    healthy: Nanos,
    latency: Latency,
}

/// The AIO contexts of all processes.
#[derive(Debug, Default)]
pub(super) struct Aio {
    queues: BTreeMap<QueueId, Queue>,
    /// By the time of completion and the order of submission.
    pending: BTreeMap<(Nanos, u64), Pending>,
    submitted: u64,
    /// The parked threads. Each change of their queue wakes them.
    waiters: BTreeSet<(QueueId, Tid)>,
}

impl Aio {
    /// Handles one of [`CALLS`].
    pub(super) fn syscall(&mut self, cx: &mut Context, call: &Call, mounts: &Mounts) -> Result<Outcome, Errno> {
        self.stop_waiting(call.tid);
        let id = (call.pid, call.args[0]);
        let outcome = match call.number {
            libc::SYS_io_setup => self.setup(cx, call),
            libc::SYS_io_submit => self.submit(cx, call, id, mounts),
            libc::SYS_io_destroy => self.destroy(cx, call, id),
            // Linux cannot cancel a request for a file either.
            libc::SYS_io_cancel => Err(Errno(libc::EINVAL)),
            _ => self.get_events(cx, call, id),
        }?;
        if matches!(outcome, Outcome::Park(_)) {
            self.waiters.insert((id, call.tid));
        }
        Ok(outcome)
    }

    pub(super) fn stop_waiting(&mut self, tid: Tid) {
        self.waiters.retain(|(_, waiter)| *waiter != tid);
    }

    /// Drops the contexts of a process, and the requests that it can no longer wait for. Returns the writes that were
    /// on their way to a disk, each with the disk's `st_dev`.
    pub(super) fn forget(&mut self, cx: &mut Context, pid: Pid) -> Vec<(u64, InterruptedWrite)> {
        self.queues.retain(|(owner, _), _| *owner != pid);
        self.waiters.retain(|((owner, _), _)| *owner != pid);
        let dropped = self.pending.extract_if(.., |_, pending| pending.queue.0 == pid);
        dropped.filter_map(|(_, Pending { request, .. })| Some((request.file.0, request.interrupt(cx)?))).collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Nanos> {
        self.pending.first_key_value().map(|((due, _), _)| *due)
    }

    /// Reschedules the requests for a disk. A stall ends when its fault is healed.
    pub(super) fn faults_changed(&mut self, mount: &Mount) {
        for ((mut due, order), mut pending) in take(&mut self.pending) {
            if mount.devices().any(|device| device == pending.request.file.0) {
                due = pending.healthy.saturating_add(mount.added_latency(&mut pending.latency));
            }
            self.pending.insert((due, order), pending);
        }
    }

    pub(super) fn complete_due(&mut self, cx: &mut Context) {
        while let Some(entry) = self.pending.first_entry().filter(|entry| entry.key().0 <= cx.now()) {
            let Pending { queue: id, request, .. } = entry.remove();
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            queue.in_flight -= 1;
            request.complete(cx, id.0, id.1);
            self.wake(cx, id);
        }
    }

    fn wake(&mut self, cx: &mut Context, id: QueueId) {
        self.waiters.extract_if((id, 0)..=(id, Tid::MAX), |_| true).for_each(|(_, tid)| cx.wake(tid));
    }

    fn open_queue(&mut self, id: QueueId) -> Result<&mut Queue, Errno> {
        self.queues.get_mut(&id).filter(|queue| !queue.is_closing).ok_or(Errno(libc::EINVAL))
    }

    fn setup(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let reserved = u64::from(call.args[0] as u32);
        let output = call.args[1];
        if cx.get::<u64>(call.tid, output)? != 0 || reserved == 0 || reserved > 4 * MAX_EVENTS {
            return Err(Errno(libc::EINVAL));
        }
        let used: u64 = self.queues.values().filter(|queue| queue.host == call.host).map(|queue| queue.reserved).sum();
        if used + reserved > MAX_EVENTS {
            return Err(Errno(libc::EAGAIN));
        }
        let address = ring::map(cx, call, reserved)?;
        cx.put(call.tid, output, &address)?;
        self.queues.insert((call.pid, address), Queue { host: call.host, reserved, in_flight: 0, is_closing: false });
        Ok(Outcome::Return(0))
    }

    fn destroy(&mut self, cx: &mut Context, call: &Call, id: QueueId) -> Result<Outcome, Errno> {
        if call.woken.is_none() {
            self.open_queue(id)?.is_closing = true;
            // A ring that the program has unmapped is of no use to the kernel either.
            let _ = AioRing::disown(&Memory(cx, call.tid), id.1);
            self.wake(cx, id);
        }
        if self.queues.get(&id).is_some_and(|queue| queue.in_flight > 0) {
            return Ok(Outcome::Park(Wait { interrupt: Interrupt::Never, ..Wait::default() }));
        }
        let queue = self.queues.remove(&id).ok_or(Errno(libc::EINVAL))?;
        ring::unmap(cx, call.tid, id.1, queue.reserved).map(|()| Outcome::Return(0))
    }

    /// The progress of a parked call is the number of submitted requests.
    fn submit(&mut self, cx: &mut Context, call: &Call, id: QueueId, mounts: &Mounts) -> Result<Outcome, Errno> {
        let count = call.args[1];
        let mut done = call.progress;
        if done == 0 && (self.open_queue(id).is_err() || (count as i64) < 0) {
            return Err(Errno(libc::EINVAL));
        }
        let mut waits = done > 0;
        loop {
            if waits && self.pending.values().any(|pending| pending.submitter == Some(call.tid)) {
                return Ok(Outcome::Park(Wait { interrupt: Interrupt::Never, progress: done, ..Wait::default() }));
            }
            if done == count {
                return Ok(Outcome::Return(done as i64));
            }
            let request = match self.admit(cx, call, id, done) {
                Ok(request) => request,
                Err(errno) if done == 0 => return Err(errno),
                Err(_) => return Ok(Outcome::Return(done as i64)),
            };
            (waits, done) = (!request.is_asynchronous, done + 1);
            if let Err(error) = self.schedule(cx, call, id, (done, request), mounts) {
                return Ok(cx.unsupported(call, &error.to_string()));
            }
            self.complete_due(cx);
        }
    }

    /// Reads a request of `io_submit`, and reserves room for its event.
    fn admit(&mut self, cx: &mut Context, call: &Call, id: QueueId, index: u64) -> Result<Request, Errno> {
        let queue = self.open_queue(id)?;
        if u64::from(queue.in_flight) >= AioRing::load(&Memory(cx, call.tid), id.1)?.room() {
            return Err(Errno(libc::EAGAIN));
        }
        let request = Request::read(cx, call, index)?;
        queue.in_flight += 1;
        Ok(request)
    }

    fn schedule(
        &mut self,
        cx: &mut Context,
        call: &Call,
        queue: QueueId,
        (position, request): (u64, Request),
        mounts: &Mounts,
    ) -> Result<(), Error> {
        let base = match (request.syncs, request.is_asynchronous) {
            (true, _) => draw_latency(cx, call, position, SYNC_LATENCY),
            (false, true) => draw_latency(cx, call, position, DIRECT_LATENCY),
            (false, false) => 0,
        };
        let healthy = cx.now() + base;
        let mut latency = Latency::default();
        let mut added = 0;
        if let Some(mount) = mount_of(mounts, request.file.0) {
            latency = mount.rule_latency(Some(request.file.1))?;
            added = mount.added_latency(&mut latency);
            if added > 0 {
                mount.worker.query(FuseDisk::count_slowed)?;
            }
        }
        let submitter = (!request.is_asynchronous).then_some(call.tid);
        self.submitted += 1;
        let key = (healthy.saturating_add(added), self.submitted);
        self.pending.insert(key, Pending { queue, request, submitter, healthy, latency });
        Ok(())
    }

    /// `io_pgetevents`, and the calls of `io_getevents` that the kernel has passed on.
    fn get_events(&mut self, cx: &mut Context, call: &Call, id: QueueId) -> Result<Outcome, Errno> {
        let [_, min, max, output, timeout, signals] = call.args;
        let deadline = (timeout != 0).then(|| cx.read_timespec(call.tid, timeout)).transpose()?;
        let deadline = deadline.map(|timeout| cx.deadline_after(call, timeout));
        let has_mask = call.number == SYS_IO_PGETEVENTS && signals != 0;
        let [mask, mask_size]: [u64; 2] = if has_mask { cx.get(call.tid, signals)? } else { [0; 2] };
        if (min as i64) < 0 || min as i64 > max as i64 || mask != 0 && mask_size != 8 {
            return Err(Errno(libc::EINVAL));
        }
        self.open_queue(id)?;
        let ring = AioRing::load(&Memory(cx, call.tid), id.1)?;
        if ring.unread() < min && deadline.is_none_or(|deadline| cx.now() < deadline) {
            return Ok(Outcome::Park(Wait {
                deadline: deadline.into(),
                mask,
                interrupt: Interrupt::Fail,
                ..Wait::default()
            }));
        }
        ring.take(&Memory(cx, call.tid), max, output)
    }
}
