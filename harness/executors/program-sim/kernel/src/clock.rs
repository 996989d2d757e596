//! The clocks of all hosts, and the page from which the vDSO reads them.

use crate::abi::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_REALTIME, SECOND};
use crate::event::Family;
use crate::shared::shared;
use crate::{Call, Errno, Host, Kernel, Machine, Nanos, ThreadId};

/// The wall-clock time at which every simulation starts: 2030-01-01 00:00:00 UTC, in nanoseconds.
pub const EPOCH_NS: u64 = 1_893_456_000 * SECOND;
/// The uptime of every host at the start. Programs subtract timeouts from it, so it must not be small.
pub const UPTIME: Nanos = 86_400 * SECOND;
/// The virtual time that one read of a clock takes. It stands for the computation between two reads. .NET
/// repeats a measurement until it exceeds a microsecond.
pub const READ_COST: Nanos = 1_024;
/// After this many reads in a row the vDSO makes a system call, which lets other threads run.
pub const MAX_READS: u64 = 200;

/// More reads than this from one place, with no other call between them, may be a calibration loop.
const FREE_REPEATS: u64 = 12;
/// The delay of the first read beyond those. Each further read takes four times as long.
const FIRST_DELAY: Nanos = 4_000;

shared! {
    /// The data of the vDSO. Only one thread runs at a time, so one page serves all hosts. The slots are the realtime,
    /// monotonic, boottime and raw clocks.
    #[repr(align(4096))]
    pub struct ClockPage {
        /// The reads of all clocks since the thread resumed.
        pub total: u64,
        /// The reads of each clock since the thread resumed.
        pub reads: [u64; 4],
        /// The nanoseconds on each clock when the thread resumed.
        pub times: [u64; 4],
        /// The nanoseconds that each clock advances in [`READ_COST`].
        pub steps: [u64; 4],
        /// The stack pointer at the latest read.
        pub stack: u64,
        /// The number of consecutive reads with that stack pointer.
        pub repeats: u64,
        /// The number of repeats from which the vDSO makes a system call.
        pub max_repeats: u64,
        /// The locks that the thread has released since it resumed.
        pub unlocks: u64,
    }
}

shared! {
    /// A thread's copy of [`ClockPage::stack`] and [`ClockPage::repeats`].
    #[derive(Clone, Copy, Default)]
    pub(crate) struct Reads {
        stack: u64,
        repeats: u64,
    }
}

shared! {
    /// The realtime, monotonic and boottime clocks of a host.
    pub struct HostClock {
        /// The nanoseconds by which each clock is ahead.
        pub offsets: [i64; 3],
        /// The number of times that programs have read each clock through the vDSO.
        pub reads: [u64; 3],
        pub(crate) processes: Family,
        /// Whether an offset changes over time. The supervisor then fills in the page, and the shim is not used.
        pub is_drifting: bool,
        /// Whether a clock was ever changed. The supervisor then converts absolute deadlines, which a heal may move.
        pub was_changed: bool,
    }
}

impl Kernel {
    /// Fills in the page for a thread that is about to run its own code.
    pub fn publish_clocks(&mut self, id: ThreadId) {
        let process = self.process_of(id);
        let reads = self.threads[id].reads;
        let max_repeats = if process.calibration_budget > 0 { FREE_REPEATS } else { u64::MAX };
        let [realtime, monotonic, boottime] = self.hosts[process.host as usize].offsets;
        let now = self.now - process.clock_lag;
        let time = |start: u64, offset: i64| now.saturating_add(start).saturating_add_signed(offset);
        let times = [time(EPOCH_NS, realtime), time(UPTIME, monotonic), time(UPTIME, boottime), time(UPTIME, 0)];
        let page = &mut self.clock_page;
        (page.total, page.reads, page.times, page.steps) = (0, [0; 4], times, [READ_COST; 4]);
        (page.stack, page.repeats, page.max_repeats) = (reads.stack, reads.repeats, max_repeats);
        page.unlocks = 0;
    }

    /// Counts the reads of a thread that has stopped, and returns the time that they took.
    pub(crate) fn collect_reads(&mut self, id: ThreadId) -> Nanos {
        let page = &mut self.clock_page;
        let reads = core::mem::take(&mut page.reads).map(|reads| reads.min(MAX_READS));
        self.threads[id].reads = Reads { stack: page.stack, repeats: page.repeats };
        let host = self.process_of(id).host as usize;
        self.hosts[host].reads.iter_mut().zip(reads).for_each(|(total, new)| *total += new);
        reads.iter().sum::<u64>() * READ_COST
    }

    /// The time that a call takes in addition if it reads a clock with the stack pointer `sp`.
    ///
    /// A calibration loop times ever larger batches of computation until one takes long enough. Computation takes no
    /// virtual time, so the reads themselves must take ever longer. The budget limits the effect on other loops.
    pub(crate) fn calibration_delay(&mut self, id: ThreadId, sp: Option<u64>) -> Nanos {
        let thread = &mut self.threads[id];
        let repeats = if sp == Some(thread.reads.stack) { thread.reads.repeats } else { 0 };
        thread.reads = sp.map_or(Reads::default(), |stack| Reads { stack, repeats: repeats.saturating_add(1) });
        let Some(excess) = repeats.checked_sub(FREE_REPEATS) else { return 0 };
        let budget = &mut self.processes[thread.process].calibration_budget;
        let delay = (FIRST_DELAY << (2 * excess.min(16))).min(*budget);
        *budget -= delay;
        delay
    }

    /// The nanoseconds on `clock` of a host, which is `CLOCK_REALTIME`, `CLOCK_MONOTONIC` or `CLOCK_BOOTTIME`.
    pub(crate) fn reading(&self, machine: &impl Machine, host: Host, clock: i32) -> Result<u64, Errno> {
        let HostClock { offsets: [realtime, monotonic, boottime], is_drifting, .. } = self.hosts[host as usize];
        if is_drifting {
            return machine.reading(host, clock, self.now);
        }
        let (start, offset) = match clock {
            CLOCK_REALTIME => (EPOCH_NS, realtime),
            CLOCK_MONOTONIC => (UPTIME, monotonic),
            _ => (UPTIME, boottime),
        };
        Ok(self.now.saturating_add(start).saturating_add_signed(offset))
    }

    /// The instant at which `clock` of a host reads `reading` nanoseconds.
    pub(crate) fn instant(&self, machine: &impl Machine, host: Host, clock: i32, reading: u64) -> Result<Nanos, Errno> {
        let state = &self.hosts[host as usize];
        let (start, slot) = match clock {
            CLOCK_REALTIME if !state.was_changed => (EPOCH_NS, 0),
            CLOCK_MONOTONIC if !state.is_drifting => (UPTIME, 1),
            CLOCK_BOOTTIME if !state.is_drifting => (UPTIME, 2),
            _ => return machine.instant(host, clock, reading, self.now),
        };
        Ok(reading.saturating_sub(start.saturating_add_signed(state.offsets[slot])))
    }

    /// The deadline of a call that waits until the caller's `clock` reads `reading` nanoseconds.
    pub fn deadline_at(
        &mut self,
        machine: &impl Machine,
        call: &Call,
        clock: i32,
        reading: u64,
    ) -> Result<Nanos, Errno> {
        let reading = reading.saturating_add(self.process_of(call.thread).clock_lag);
        let deadline = self.instant(machine, call.host, clock, reading)?;
        self.threads[call.thread].wall_deadline = (clock == CLOCK_REALTIME).then_some(reading).into();
        Ok(deadline)
    }
}
