//! The forwarding thread reads frames from the ports, applies each link's rule, and writes them to their destinations.
//!
//! It sleeps in `epoll_wait` until a port has frames, a delayed frame is due, a rule changes or it is stopped. It
//! allocates only for new connections, and for frames that are delayed, modified or captured.

mod apply;
mod flows;
mod reset;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::eventfd::EventFd;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use crate::active::{ActiveFlow, ActiveRule};
use crate::connections::Connections;
use crate::counter::add;
use crate::delay::{DelayQueue, DelayedFrame};
use crate::frame::{Destination, MacTable, OFFLOAD_HEADER};
use crate::links::{Shared, monotonic};
use crate::options::FabricOptions;
use crate::priority::request_short_time_slice;
use crate::quota::Quotas;
use crate::shaper::Shaper;
use crate::socket::{BatchSender, PacketSocket, ReceiveBatch};

/// The number of frames per read: enough to amortize system calls, but few enough that large frames stay in the CPU
/// cache until written.
const BATCH: usize = 32;

/// How often a write is retried while the receiver's backlog is full. The thread yields between attempts so that the
/// backlog can drain.
const SEND_RETRIES: u32 = 8;

/// The number of full reads between checks of the kernel's drop counter.
const FULL_READS_PER_CHECK: u32 = 64;

/// The number of consecutive read failures after which a port is abandoned.
const MAX_READ_FAILURES: u32 = 1000;

/// The thread's event sources. They are created before it starts, so that the caller can report a failure.
pub(crate) struct Wakeups {
    epoll: Epoll,
    timer: TimerFd,
    /// Kept open for as long as it is waited on.
    _stop: Arc<EventFd>,
}

impl Wakeups {
    pub(crate) fn new(sockets: &[PacketSocket], stop: Arc<EventFd>, changed: &EventFd) -> nix::Result<Wakeups> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        let timer = TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC | TimerFlags::TFD_NONBLOCK)?;
        for (port, socket) in sockets.iter().enumerate() {
            epoll.add(socket, EpollEvent::new(EpollFlags::EPOLLIN, port as u64))?;
        }
        let stop_tag = sockets.len() as u64;
        let timer_tag = sockets.len() as u64 + 1;
        epoll.add(&*stop, EpollEvent::new(EpollFlags::EPOLLIN, stop_tag))?;
        // Edge-triggered, so that an expiry need not be read to be cleared.
        epoll.add(&timer, EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLET, timer_tag))?;
        epoll.add(changed, EpollEvent::new(EpollFlags::EPOLLIN | EpollFlags::EPOLLET, timer_tag))?;
        Ok(Wakeups { epoll, timer, _stop: stop })
    }
}

/// The state of the forwarding thread.
pub(crate) struct Forwarder {
    seed: Seed,
    shared: Arc<Shared>,
    sockets: Vec<PacketSocket>,
    mac_table: MacTable,
    wakeups: Wakeups,
    /// The thread's copy of the rules, by link, and its generation.
    rules: Vec<ActiveRule>,
    rules_seen: u64,
    /// The thread's copy of the flow rules, by link.
    flows: Vec<Vec<ActiveFlow>>,
    connections: Connections,
    /// The byte counts of connections under a limit, by link.
    quotas: Vec<Quotas>,
    /// The rate limiters, by link and TCP or UDP port.
    shapers: BTreeMap<(usize, Option<u16>), Shaper>,
    /// The number of frames seen on each link, which keys the random decisions.
    frame_numbers: Vec<u64>,
    ports: Vec<PortState>,
    queue: DelayQueue,
    /// The timer's current deadline.
    armed: Option<u64>,
}

/// The state of one port.
#[derive(Default)]
struct PortState {
    /// The indices of the current batch's frames to send on this port.
    outbox: Vec<usize>,
    /// Reads in a row that filled the batch.
    full_reads: u32,
    /// Reads in a row that failed.
    failures: u32,
}

/// The thread's buffers. They are separate from [`Forwarder`] so that both can be borrowed at once, and are created on
/// the thread because they hold raw pointers.
struct Buffers {
    batch: ReceiveBatch,
    sender: BatchSender,
    released: Vec<DelayedFrame>,
}

impl Forwarder {
    pub(crate) fn new(
        seed: Seed,
        shared: Arc<Shared>,
        sockets: Vec<PacketSocket>,
        mac_table: MacTable,
        wakeups: Wakeups,
        options: &FabricOptions,
    ) -> Forwarder {
        let ports = sockets.len();
        Forwarder {
            seed,
            shared,
            mac_table,
            wakeups,
            rules: vec![ActiveRule::default(); ports * ports],
            rules_seen: 0,
            flows: vec![Vec::new(); ports * ports],
            quotas: vec![Quotas::default(); ports * ports],
            connections: Connections::default(),
            shapers: BTreeMap::new(),
            frame_numbers: vec![0; ports * ports],
            ports: (0..ports)
                .map(|_| PortState { outbox: Vec::with_capacity(BATCH), ..PortState::default() })
                .collect(),
            queue: DelayQueue::new(options.max_delayed_bytes),
            armed: None,
            sockets,
        }
    }

    /// Forwards frames until stopped.
    pub(crate) fn run(mut self) {
        if let Err(error) = request_short_time_slice() {
            tracing::debug!(%error, "cannot request a short time slice for the fabric thread");
        }
        let mut buffers = Buffers {
            batch: ReceiveBatch::new(BATCH),
            sender: BatchSender::new(BATCH),
            released: Vec::with_capacity(BATCH),
        };
        let ports = self.sockets.len();
        let mut events = vec![EpollEvent::empty(); ports + 3];
        loop {
            let ready = match self.wakeups.epoll.wait(&mut events, EpollTimeout::NONE) {
                Ok(ready) => ready,
                Err(Errno::EINTR) => continue,
                Err(error) => {
                    tracing::error!(%error, "the fabric stopped: cannot poll for frames");
                    return;
                }
            };
            for event in &events[..ready] {
                let tag = event.data() as usize;
                if tag < ports {
                    self.forward_from(tag, &mut buffers);
                } else if tag == ports {
                    return;
                }
            }
            self.release(&mut buffers);
        }
    }

    /// Reads and forwards one batch from a port. Remaining frames wait for the next round, so that a busy port cannot
    /// starve the others.
    fn forward_from(&mut self, from: usize, buffers: &mut Buffers) {
        let received = match buffers.batch.receive(&self.sockets[from]) {
            Ok(received) => received,
            Err(error) => return self.read_failed(from, &error),
        };
        self.note_pressure(from, received == buffers.batch.size());
        self.refresh_rules();
        for i in 0..received {
            match self.mac_table.destination(from, buffers.batch.frame(i)) {
                Destination::Port(to) => self.apply_rule(from, to, i, &buffers.batch),
                Destination::Flood => {
                    for to in (0..self.sockets.len()).filter(|to| *to != from) {
                        self.apply_rule(from, to, i, &buffers.batch);
                    }
                }
                Destination::Nowhere => {}
            }
        }
        let first_of_link = from * self.sockets.len();
        for (to, port) in self.ports.iter_mut().enumerate() {
            if port.outbox.is_empty() {
                continue;
            }
            let frame = |i: usize| (buffers.batch.frame(port.outbox[i]), first_of_link + to);
            write(&self.sockets[to], &mut buffers.sender, &self.shared, port.outbox.len(), frame);
            port.outbox.clear();
        }
    }

    /// Sends the held frames that are due, and sets the timer for the next.
    fn release(&mut self, buffers: &mut Buffers) {
        self.refresh_rules();
        let Some(mut next_due) = self.queue.next_due() else { return };
        let now = monotonic();
        let ports = self.sockets.len();
        while next_due <= now {
            while buffers.released.len() < BATCH
                && let Some(held) = self.queue.pop_due(now)
            {
                let link_index = held.from * ports + held.to;
                if !self.drop_if_cut(link_index, now, &held) {
                    self.ports[held.to].outbox.push(buffers.released.len());
                    buffers.released.push(held);
                }
            }
            for (to, port) in self.ports.iter_mut().enumerate().filter(|(_, port)| !port.outbox.is_empty()) {
                let released = &buffers.released;
                let frame = |i: usize| {
                    let held = &released[port.outbox[i]];
                    (&*held.frame, held.from * ports + to)
                };
                write(&self.sockets[to], &mut buffers.sender, &self.shared, port.outbox.len(), frame);
                port.outbox.clear();
            }
            buffers.released.clear();
            match self.queue.next_due() {
                Some(due) => next_due = due,
                None => return,
            }
        }
        if self.armed != Some(next_due) {
            let at = TimeSpec::from_duration(Duration::from_nanos(next_due));
            match self.wakeups.timer.set(Expiration::OneShot(at), TimerSetTimeFlags::TFD_TIMER_ABSTIME) {
                Ok(()) => self.armed = Some(next_due),
                Err(error) => tracing::error!(%error, "the fabric cannot set its timer: delayed frames will be late"),
            }
        }
    }

    /// Reads the kernel's drop counter periodically while a port is saturated, and once afterwards.
    fn note_pressure(&mut self, port: usize, was_full: bool) {
        let state = &mut self.ports[port];
        state.failures = 0;
        let should_check = if was_full {
            state.full_reads += 1;
            state.full_reads.is_multiple_of(FULL_READS_PER_CHECK)
        } else {
            std::mem::take(&mut state.full_reads) > 0
        };
        if should_check {
            add(self.shared.missed(port), self.sockets[port].take_missed());
        }
    }

    /// Handles a read error, which is expected when a host is down or removed. A port is abandoned only after repeated
    /// failures.
    fn read_failed(&mut self, port: usize, error: &io::Error) {
        if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) {
            return;
        }
        tracing::debug!(port, %error, "reading from a port of the fabric failed");
        self.ports[port].failures += 1;
        if self.ports[port].failures == MAX_READ_FAILURES {
            tracing::warn!(port, %error, "disabling a fabric port after repeated errors");
            if let Err(error) = self.wakeups.epoll.delete(&self.sockets[port]) {
                tracing::error!(port, %error, "cannot deregister a fabric port");
            }
        }
    }
}

/// Writes `count` frames to a port in order; `frame` returns each one with its link index. Never blocks: a frame that
/// the kernel still refuses after a few retries is dropped and counted.
fn write<'a>(
    socket: &PacketSocket,
    sender: &mut BatchSender,
    shared: &Shared,
    count: usize,
    frame: impl Fn(usize) -> (&'a [u8], usize),
) {
    let mut next = 0;
    let mut retries = 0;
    while next < count {
        match sender.send(socket, (next..count).map(|i| frame(i).0)) {
            Ok(sent) => {
                for i in next..next + sent {
                    let (bytes, link_index) = frame(i);
                    let counters = shared.counters(link_index);
                    add(&counters.frames, 1);
                    add(&counters.bytes, (bytes.len() - OFFLOAD_HEADER) as u64);
                }
                next += sent;
                retries = 0;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            // The receiver's backlog or our buffer is temporarily full.
            Err(error)
                if retries < SEND_RETRIES && matches!(error.raw_os_error(), Some(libc::ENOBUFS | libc::EAGAIN)) =>
            {
                retries += 1;
                std::thread::yield_now();
            }
            Err(error) => {
                tracing::trace!(%error, "the kernel refused a frame");
                add(&shared.counters(frame(next).1).failed, 1);
                next += 1;
                retries = 0;
            }
        }
    }
}
