//! One node of the test cluster: its machine, disk and clocks.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_target_api::{ClockReading, Machine};

use super::{Event, Service};

pub(super) struct Node<M: Service> {
    pub machine: Option<M>,
    pub incarnation: u64,
    pub paused: bool,
    /// Events queued during a pause.
    pub backlog: Vec<Event<M>>,
    pub timers: BTreeMap<M::Timer, u64>,
    pub disk: Disk<M>,
    pub clock: Clock,
}

impl<M: Service> Default for Node<M> {
    fn default() -> Self {
        Node {
            machine: None,
            incarnation: 0,
            paused: false,
            backlog: Vec::new(),
            timers: BTreeMap::new(),
            disk: Disk::default(),
            clock: Clock::default(),
        }
    }
}

/// A node's clock offsets and rate relative to simulated time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The wall clock at time zero.
    pub wall: Duration,
    /// The monotonic clock at time zero.
    pub monotonic: Duration,
    /// The rate of both clocks, where 1.0 is accurate.
    pub rate: f64,
}

impl Default for Clock {
    fn default() -> Self {
        Clock { wall: Duration::from_secs(1_700_000_000), monotonic: Duration::from_secs(1000), rate: 1.0 }
    }
}

impl Clock {
    pub(super) fn read(&self, now: Duration) -> ClockReading {
        let passed = now.mul_f64(self.rate);
        ClockReading { wall: self.wall + passed, monotonic: self.monotonic + passed }
    }

    /// Converts a duration on this clock to simulated time.
    pub(super) fn true_time(&self, time: Duration) -> Duration {
        // Round up so that a timer never fires early on the node's clock.
        time.div_f64(self.rate) + Duration::from_nanos(1)
    }
}

enum Write<R> {
    Append(R),
    Rewrite(Vec<R>),
}

/// A log on a disk: durable records, and writes that a crash may lose.
pub(super) struct Disk<M: Machine> {
    durable: Vec<M::Record>,
    unsynced: Vec<Write<M::Record>>,
    /// The number of durable writes in this incarnation.
    through: u64,
    /// The completion time of the latest sync. Syncs complete in order.
    busy_until: Duration,
}

impl<M: Machine> Default for Disk<M> {
    fn default() -> Self {
        Disk { durable: Vec::new(), unsynced: Vec::new(), through: 0, busy_until: Duration::ZERO }
    }
}

impl<M: Machine> Disk<M> {
    pub(crate) fn durable(&self) -> &[M::Record] {
        &self.durable
    }

    pub(crate) fn replace(&mut self, records: Vec<M::Record>) {
        self.durable = records;
    }

    pub(crate) fn start(&mut self) -> Vec<M::Record> {
        self.unsynced.clear();
        self.through = 0;
        self.durable.clone()
    }

    pub(crate) fn append(&mut self, record: M::Record) {
        self.unsynced.push(Write::Append(record));
    }

    pub(crate) fn rewrite(&mut self, records: Vec<M::Record>) {
        self.unsynced.push(Write::Rewrite(records));
    }

    /// Starts a sync that completes no earlier than `at`. Returns the last write covered and the completion time.
    pub(crate) fn sync(&mut self, at: Duration) -> (u64, Duration) {
        self.busy_until = self.busy_until.max(at);
        (self.through + self.unsynced.len() as u64, self.busy_until)
    }

    pub(crate) fn synced(&mut self, through: u64) {
        let count = (through.saturating_sub(self.through) as usize).min(self.unsynced.len());
        self.write(count);
    }

    /// Persists the first `keep` fraction of the unsynced writes and discards the rest.
    pub(crate) fn crash(&mut self, keep: f64) {
        let count = ((self.unsynced.len() + 1) as f64 * keep) as usize;
        self.write(count.min(self.unsynced.len()));
        self.unsynced.clear();
    }

    fn write(&mut self, count: usize) {
        self.through += count as u64;
        for write in self.unsynced.drain(..count) {
            match write {
                Write::Append(record) => self.durable.push(record),
                Write::Rewrite(records) => self.durable = records,
            }
        }
    }
}
