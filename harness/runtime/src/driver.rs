//! The event loop that drives a state machine, independent of its protocol.
//!
//! One task owns the machine. Inputs come from peers, the HTTP server, timers, the disk and the controller. Effects run
//! in order, except that network and disk writes are flushed once per round to batch system calls. The loop never
//! blocks on the disk or a peer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use duress_core::history::Op;
use duress_core::seed::Seed;
use duress_target_api::{Asker, NodeId, Reading, Reply, RequestId, Status, Tamper};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::warn;

use crate::NodeError;
use crate::clock;
use crate::control::Report;
use crate::disk::Progress;
use crate::erased::{Event, Member};
use crate::outputs::{Outputs, Waiting};
use crate::transport::Received;

/// Maximum number of inputs of each kind per round, so that no kind starves another.
const ROUND: usize = 256;

/// The disk backlog at which the driver stops accepting messages and requests.
const MAX_BACKLOG: usize = 16 << 10;

/// Maximum number of requests awaiting a reply.
const MAX_PENDING: usize = 16 << 10;

/// The interval between periodic status reports.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_millis(200);

/// The number of status ticks between two reports of the traffic counters.
const COUNTED_EVERY: u64 = 5;

/// A client request and its reply channel. The reply is `None` if the machine does not support the operation.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) who: Asker,
    pub(crate) op: Op,
    pub(crate) reply: oneshot::Sender<Option<Reply>>,
}

/// A node's status, timestamped with the node's clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Snapshot {
    pub(crate) status: Status,
    pub(crate) reading: Reading,
}

/// A command to the driver from the controller or the HTTP server.
#[derive(Debug)]
pub(crate) enum Wish {
    /// Another node has been fenced.
    Fenced(NodeId),
    /// Report the status to the controller.
    Report,
    /// Configure message tampering and acknowledge the command.
    Tamper { order: u64, tamper: Tamper, seed: Seed },
    /// Send the status on this channel.
    Status(oneshot::Sender<Snapshot>),
    /// Stop the event loop.
    Shutdown,
}

/// The driver's input channels.
#[derive(Debug)]
pub(crate) struct Inputs {
    pub(crate) received: mpsc::Receiver<Received>,
    pub(crate) calls: mpsc::Receiver<Call>,
    pub(crate) wishes: mpsc::Receiver<Wish>,
    pub(crate) progress: watch::Receiver<Progress>,
}

pub(crate) struct Driver {
    member: Box<dyn Member>,
    requests: u64,
    out: Outputs,
    ticks: u64,
    shutdown: bool,
}

impl Driver {
    /// Starts a machine that has already recovered its log.
    pub(crate) fn start(member: Box<dyn Member>, out: Outputs) -> Driver {
        let mut driver = Driver { member, requests: 0, out, ticks: 0, shutdown: false };
        driver.step(Event::Started);
        driver.finish_round();
        driver.out.report(Report::Ready);
        driver.report_status();
        driver
    }

    /// Runs until shutdown or a disk failure.
    pub(crate) async fn run(mut self, mut inputs: Inputs) -> Result<(), NodeError> {
        let mut tick = tokio::time::interval(STATUS_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let alarm = tokio::time::sleep(Duration::ZERO);
        tokio::pin!(alarm);
        let mut alarm_at = None;
        while !self.shutdown {
            if self.member.next_timer() != alarm_at {
                alarm_at = self.member.next_timer();
                if let Some(deadline) = alarm_at {
                    alarm.as_mut().reset(Instant::now() + deadline.saturating_sub(clock::monotonic()));
                }
            }
            let room = self.out.disk.backlog() < MAX_BACKLOG;
            tokio::select! {
                biased;
                changed = inputs.progress.changed() => {
                    changed.map_err(|_| disk_ended(&inputs.progress))?;
                    self.durable(&mut inputs.progress)?;
                }
                Some(command) = inputs.wishes.recv() => self.on_command(command),
                Some(received) = inputs.received.recv(), if room => self.received(received),
                Some(call) = inputs.calls.recv(), if room && self.out.waiting.len() < MAX_PENDING => self.call(call),
                // The next iteration rearms the alarm if it fired early by the node's clock.
                () = &mut alarm, if alarm_at.is_some() => alarm_at = None,
                _ = tick.tick() => self.tick(),
            }
            self.take_what_is_there(&mut inputs)?;
            self.finish_round();
        }
        Ok(())
    }

    /// Handles a bounded batch of inputs that are already available.
    fn take_what_is_there(&mut self, inputs: &mut Inputs) -> Result<(), NodeError> {
        if inputs.progress.has_changed().map_err(|_| disk_ended(&inputs.progress))? {
            self.durable(&mut inputs.progress)?;
        }
        for _ in 0..ROUND {
            let Ok(command) = inputs.wishes.try_recv() else { break };
            self.on_command(command);
        }
        for _ in 0..ROUND {
            if self.out.disk.backlog() >= MAX_BACKLOG {
                break;
            }
            let Ok(received) = inputs.received.try_recv() else { break };
            self.received(received);
        }
        for _ in 0..ROUND {
            if self.out.disk.backlog() >= MAX_BACKLOG || self.out.waiting.len() >= MAX_PENDING {
                break;
            }
            let Ok(call) = inputs.calls.try_recv() else { break };
            self.call(call);
        }
        for _ in 0..ROUND {
            if !self.step(Event::Time) {
                break;
            }
        }
        Ok(())
    }

    /// Flushes the round's buffered network and disk writes.
    fn finish_round(&mut self) {
        self.out.disk.kick();
        self.out.links.flush();
    }

    fn durable(&mut self, progress: &mut watch::Receiver<Progress>) -> Result<(), NodeError> {
        let progress = progress.borrow_and_update().clone();
        match progress {
            Progress::Durable(through) => self.step(Event::Durable { through }),
            Progress::Failed(error) => return Err(NodeError::Disk(error)),
        };
        Ok(())
    }

    fn received(&mut self, received: Received) {
        let Received { from, messages } = received;
        let mut strange = 0;
        for bytes in messages.iter() {
            strange += u32::from(!self.step(Event::Message { from, bytes }));
        }
        if strange > 0 {
            warn!("{strange} messages of {from} mean nothing here and were dropped");
        }
    }

    fn call(&mut self, call: Call) {
        let Call { who, op, reply } = call;
        self.requests += 1;
        let id = RequestId(self.requests);
        self.out.waiting.insert(id, Waiting { op: op.clone(), reply });
        if !self.step(Event::Request { id, who, op: &op })
            && let Some(waiting) = self.out.waiting(id)
        {
            waiting.answer(None);
        }
    }

    fn on_command(&mut self, command: Wish) {
        match command {
            Wish::Fenced(node) => {
                self.step(Event::Fenced { node });
            }
            Wish::Report => self.report_status(),
            Wish::Status(reply) => {
                // The requester may have disconnected.
                let _ = reply.send(self.snapshot());
            }
            Wish::Tamper { order, tamper, seed } => {
                let tampering = self.member.tampering();
                tampering.set(tamper, seed);
                let (forged, stalled) = (tampering.forged, tampering.stalled);
                self.out.report(Report::Tampered { order, forged, stalled });
            }
            Wish::Shutdown => self.shutdown = true,
        }
    }

    fn tick(&mut self) {
        self.report_status();
        self.ticks += 1;
        if self.ticks.is_multiple_of(COUNTED_EVERY) {
            let (messages, bytes) = self.out.links.sent;
            self.out.report(Report::Sent { messages, bytes });
        }
        // Drop the requests of disconnected clients.
        self.out.waiting.retain(|_, waiting| !waiting.reply.is_closed());
        if self.out.reports_dropped > 0 {
            warn!("the controller reads too slowly: {} reports were dropped", self.out.reports_dropped);
            self.out.reports_dropped = 0;
        }
    }

    fn step(&mut self, event: Event<'_>) -> bool {
        let done = self.member.step(event, clock::now(), &mut self.out);
        if std::mem::take(&mut self.out.changed) {
            self.report_status();
        }
        done
    }

    fn snapshot(&self) -> Snapshot {
        let reading = clock::now();
        Snapshot { status: self.member.status(reading), reading }
    }

    fn report_status(&mut self) {
        let Snapshot { status, reading } = self.snapshot();
        self.out.term.store(status.term, Ordering::Relaxed);
        self.out.report(Report::Status { status, wall: reading.wall, monotonic: reading.monotonic });
    }
}

/// The error that stopped the disk thread. Its final update may still be unread.
fn disk_ended(progress: &watch::Receiver<Progress>) -> NodeError {
    match &*progress.borrow() {
        Progress::Failed(error) => NodeError::Disk(Arc::clone(error)),
        Progress::Durable(_) => NodeError::DiskThread,
    }
}
