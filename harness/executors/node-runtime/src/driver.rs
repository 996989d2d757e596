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
use duress_target_api::{ClockReading, NodeId, Reply, RequestId, RequestOrigin, Status, Tamper};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, MissedTickBehavior};
use tracing::warn;

use crate::NodeError;
use crate::clock;
use crate::control::RuntimeMessage;
use crate::disk::DiskProgress;
use crate::erased::{DynMachine, ErasedInput};
use crate::outputs::{EffectSinks, PendingReply};
use crate::transport::ReceivedBatch;

/// Maximum number of inputs of each kind per round, so that no kind starves another.
const MAX_BATCH: usize = 256;

/// The disk backlog at which the driver stops accepting messages and requests.
const MAX_BACKLOG: usize = 16 << 10;

/// Maximum number of requests awaiting a reply.
const MAX_PENDING: usize = 16 << 10;

/// The interval between periodic status reports.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_millis(200);

/// The number of status ticks between two reports of the traffic counters.
const TICKS_PER_TRAFFIC_REPORT: u64 = 5;

/// A client request and its reply channel. The reply is `None` if the machine does not support the operation.
#[derive(Debug)]
pub(crate) struct IncomingCall {
    pub(crate) origin: RequestOrigin,
    pub(crate) op: Op,
    pub(crate) reply: oneshot::Sender<Option<Reply>>,
}

/// A node's status, timestamped with the node's clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StatusSnapshot {
    pub(crate) status: Status,
    pub(crate) reading: ClockReading,
}

/// A command to the driver from the controller or the HTTP server.
#[derive(Debug)]
pub(crate) enum DriverCommand {
    /// Another node has been fenced.
    Fenced(NodeId),
    /// Report the status to the controller.
    Report,
    /// Configure message tampering and acknowledge the command.
    Tamper { order: u64, tamper: Tamper, seed: Seed },
    /// Send the status on this channel.
    Status(oneshot::Sender<StatusSnapshot>),
    /// Stop the event loop.
    Shutdown,
}

/// The driver's input channels.
#[derive(Debug)]
pub(crate) struct DriverInputs {
    pub(crate) received: mpsc::Receiver<ReceivedBatch>,
    pub(crate) calls: mpsc::Receiver<IncomingCall>,
    pub(crate) commands: mpsc::Receiver<DriverCommand>,
    pub(crate) progress: watch::Receiver<DiskProgress>,
}

pub(crate) struct Driver {
    machine: Box<dyn DynMachine>,
    requests: u64,
    out: EffectSinks,
    ticks: u64,
    shutdown: bool,
}

impl Driver {
    /// Starts a machine that has already recovered its log.
    pub(crate) fn start(machine: Box<dyn DynMachine>, out: EffectSinks) -> Driver {
        let mut driver = Driver { machine, requests: 0, out, ticks: 0, shutdown: false };
        driver.step(ErasedInput::Started);
        driver.finish_round();
        driver.out.report(RuntimeMessage::Ready);
        driver.report_status();
        driver
    }

    /// Runs until shutdown or a disk failure.
    pub(crate) async fn run(mut self, mut inputs: DriverInputs) -> Result<(), NodeError> {
        let mut tick = tokio::time::interval(STATUS_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let alarm = tokio::time::sleep(Duration::ZERO);
        tokio::pin!(alarm);
        let mut alarm_at = None;
        while !self.shutdown {
            if self.out.next_deadline() != alarm_at {
                alarm_at = self.out.next_deadline();
                if let Some(deadline) = alarm_at {
                    alarm.as_mut().reset(Instant::now() + deadline.saturating_sub(clock::monotonic()));
                }
            }
            let has_capacity = self.out.disk.backlog() < MAX_BACKLOG;
            tokio::select! {
                biased;
                changed = inputs.progress.changed() => {
                    changed.map_err(|_| disk_error(&inputs.progress))?;
                    self.on_disk_progress(&mut inputs.progress)?;
                }
                Some(command) = inputs.commands.recv() => self.on_command(command),
                Some(received) = inputs.received.recv(), if has_capacity => self.received(received),
                Some(call) = inputs.calls.recv(), if has_capacity && self.out.waiting.len() < MAX_PENDING => self.call(call),
                // The next iteration rearms the alarm if it fired early by the node's clock.
                () = &mut alarm, if alarm_at.is_some() => alarm_at = None,
                _ = tick.tick() => self.tick(),
            }
            self.drain_ready_inputs(&mut inputs)?;
            self.finish_round();
        }
        Ok(())
    }

    /// Handles a bounded batch of inputs that are already available.
    fn drain_ready_inputs(&mut self, inputs: &mut DriverInputs) -> Result<(), NodeError> {
        if inputs.progress.has_changed().map_err(|_| disk_error(&inputs.progress))? {
            self.on_disk_progress(&mut inputs.progress)?;
        }
        for _ in 0..MAX_BATCH {
            let Ok(command) = inputs.commands.try_recv() else { break };
            self.on_command(command);
        }
        for _ in 0..MAX_BATCH {
            if self.out.disk.backlog() >= MAX_BACKLOG {
                break;
            }
            let Ok(received) = inputs.received.try_recv() else { break };
            self.received(received);
        }
        for _ in 0..MAX_BATCH {
            if self.out.disk.backlog() >= MAX_BACKLOG || self.out.waiting.len() >= MAX_PENDING {
                break;
            }
            let Ok(call) = inputs.calls.try_recv() else { break };
            self.call(call);
        }
        for _ in 0..MAX_BATCH {
            let now = clock::monotonic();
            if let Some(slot) = self.out.timers.pop(now) {
                self.step(ErasedInput::Timer { slot });
            } else if let Some((_, from, bytes)) = self.out.delayed.pop_front_if(|(due, ..)| *due <= now) {
                self.step(ErasedInput::Message { from, bytes: &bytes, waited: true });
            } else {
                break;
            }
        }
        Ok(())
    }

    /// Flushes the round's buffered network and disk writes.
    fn finish_round(&mut self) {
        self.out.disk.submit();
        self.out.links.flush();
    }

    fn on_disk_progress(&mut self, progress: &mut watch::Receiver<DiskProgress>) -> Result<(), NodeError> {
        let progress = progress.borrow_and_update().clone();
        match progress {
            DiskProgress::Durable(through) => self.step(ErasedInput::Durable { through }),
            DiskProgress::Failed(error) => return Err(NodeError::Disk(error)),
        };
        Ok(())
    }

    fn received(&mut self, received: ReceivedBatch) {
        let ReceivedBatch { from, messages } = received;
        let mut undecodable = 0;
        for bytes in messages.iter() {
            undecodable += u32::from(!self.step(ErasedInput::Message { from, bytes, waited: false }));
        }
        if undecodable > 0 {
            warn!("dropped {undecodable} undecodable messages from {from}");
        }
    }

    fn call(&mut self, call: IncomingCall) {
        let IncomingCall { origin, op, reply } = call;
        self.requests += 1;
        let id = RequestId(self.requests);
        self.out.waiting.insert(id, PendingReply { op: op.clone(), reply });
        if !self.step(ErasedInput::Request { id, origin, op: &op })
            && let Some(waiting) = self.out.waiting(id)
        {
            waiting.complete(None);
        }
    }

    fn on_command(&mut self, command: DriverCommand) {
        match command {
            DriverCommand::Fenced(node) => {
                self.step(ErasedInput::Fenced { node });
            }
            DriverCommand::Report => self.report_status(),
            DriverCommand::Status(reply) => {
                // The requester may have disconnected.
                let _ = reply.send(self.snapshot());
            }
            DriverCommand::Tamper { order, tamper, seed } => {
                let tampering = &mut self.out.tampering;
                tampering.set(tamper, seed);
                let forged = tampering.forged;
                let stalled = tampering.stalled;
                self.out.report(RuntimeMessage::Tampered { order, forged, stalled });
            }
            DriverCommand::Shutdown => self.shutdown = true,
        }
    }

    fn tick(&mut self) {
        self.report_status();
        self.ticks += 1;
        if self.ticks.is_multiple_of(TICKS_PER_TRAFFIC_REPORT) {
            let (messages, bytes) = self.out.links.sent;
            self.out.report(RuntimeMessage::Sent { messages, bytes });
        }
        // Drop the requests of disconnected clients.
        self.out.waiting.retain(|_, waiting| !waiting.reply.is_closed());
        if self.out.reports_dropped > 0 {
            warn!("the control channel is full: dropped {} reports", self.out.reports_dropped);
            self.out.reports_dropped = 0;
        }
    }

    fn step(&mut self, event: ErasedInput<'_>) -> bool {
        let done = self.machine.step(event, clock::now(), &mut self.out);
        if std::mem::take(&mut self.out.status_changed) {
            self.report_status();
        }
        done
    }

    fn snapshot(&self) -> StatusSnapshot {
        let reading = clock::now();
        StatusSnapshot { status: self.machine.status(reading), reading }
    }

    fn report_status(&mut self) {
        let StatusSnapshot { status, reading } = self.snapshot();
        self.out.term.store(status.term, Ordering::Relaxed);
        self.out.report(RuntimeMessage::Status { status, wall: reading.wall, monotonic: reading.monotonic });
    }
}

/// The error that stopped the disk thread. Its final update may still be unread.
fn disk_error(progress: &watch::Receiver<DiskProgress>) -> NodeError {
    match &*progress.borrow() {
        DiskProgress::Failed(error) => NodeError::Disk(Arc::clone(error)),
        DiskProgress::Durable(_) => NodeError::DiskThread,
    }
}
