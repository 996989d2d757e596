//! A volume in virtual time, whose state does not depend on when the kernel sends its background requests.
//!
//! - The volume reads the clock only for requests whose caller waits, because virtual time stands still meanwhile.
//!   A release is handled in queue order, at the time of the preceding request.
//! - The kernel writes dirty mapped pages back whenever it likes. They are set aside until an operation before which
//!   the kernel would have written them in any case.
//! - Readahead is synchronous, and forgetting an inode has no effect.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Range, RangeBounds};
use std::time::Duration;

use nix::time::ClockId;

use super::Volume;
use crate::content::PAGE;

/// The time of a simulation.
pub struct VirtualClock(Box<dyn Fn() -> u64 + Send + Sync>);

impl VirtualClock {
    /// Takes a function that returns the nanoseconds since the start of the simulation.
    pub fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> VirtualClock {
        VirtualClock(Box::new(read))
    }
}

impl fmt::Debug for VirtualClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("VirtualClock").field(&self.0()).finish()
    }
}

/// The additional state of a volume in virtual time.
#[derive(Debug)]
pub(super) struct Simulation {
    clock: VirtualClock,
    /// The latest reading of the clock.
    now: Duration,
    /// The handle and the content of each page that was set aside, by inode and offset.
    pages: BTreeMap<(u64, u64), (u64, Vec<u8>)>,
}

impl Volume {
    pub(crate) fn simulate(&mut self, clock: VirtualClock) {
        self.simulation = Some(Simulation { clock, now: Duration::ZERO, pages: BTreeMap::new() });
    }

    pub(crate) fn is_simulated(&self) -> bool {
        self.simulation.is_some()
    }

    /// The real monotonic time, or the latest reading of the virtual clock.
    ///
    /// A simulated volume must never read the real clock. `rdtsc` traps in the supervisor's threads, and a thread that
    /// turns the trap off makes every context switch to it or its children more expensive.
    pub(crate) fn now(&self) -> Duration {
        match &self.simulation {
            Some(simulation) => simulation.now,
            None => ClockId::CLOCK_MONOTONIC.now().expect("Linux has a monotonic clock").into(),
        }
    }

    pub(crate) fn read_clock(&mut self) {
        if let Some(simulation) = &mut self.simulation {
            simulation.now = Duration::from_nanos(simulation.clock.0());
        }
    }

    /// Moves the clock to the time of a call that has completed earlier.
    pub(super) fn set_clock(&mut self, time: Duration) {
        if let Some(simulation) = &mut self.simulation {
            simulation.now = time;
        }
    }

    pub(super) fn has_deferred_pages(&self) -> bool {
        self.simulation.as_ref().is_some_and(|simulation| !simulation.pages.is_empty())
    }

    /// Accepts mapped pages that the kernel has written back. A simulation sets them aside.
    pub(crate) fn receive_pages(&mut self, inode: u64, handle: u64, offset: u64, data: &[u8]) {
        for (offset, page) in (offset..).step_by(PAGE as usize).zip(data.chunks(PAGE as usize)) {
            match &mut self.simulation {
                Some(simulation) => drop(simulation.pages.insert((inode, offset), (handle, page.to_vec()))),
                None => self.write_mapped_page(inode, handle, offset, page),
            }
        }
    }

    /// Writes the deferred pages of a file that overlap a range of bytes.
    pub(crate) fn apply_pages(&mut self, inode: u64, bytes: Range<u64>) {
        self.apply((inode, bytes.start / PAGE * PAGE)..(inode, bytes.end));
    }

    /// Writes all deferred pages.
    pub(crate) fn apply_all_pages(&mut self) {
        self.apply(..);
    }

    fn apply(&mut self, range: impl RangeBounds<(u64, u64)>) {
        let Some(simulation) = &mut self.simulation else { return };
        let pages: Vec<_> = simulation.pages.extract_if(range, |_, _| true).collect();
        for ((inode, offset), (handle, page)) in pages {
            self.write_mapped_page(inode, handle, offset, &page);
        }
    }
}
