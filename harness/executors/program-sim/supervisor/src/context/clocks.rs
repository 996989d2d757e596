//! Skewed clocks, as far as the kernel cannot compute them from offsets.

use std::rc::Rc;

use duress_kernel::Maybe::Just;
use duress_kernel::{ClockPage, State, ThreadId};

use crate::{Call, Context, Host, Nanos, Wait};

/// The clocks of all hosts, at the virtual time `now`.
pub trait HostClocks {
    /// The instant at which `clock` (a `libc::CLOCK_*`) of `host` reads `reading` nanoseconds.
    fn instant(&self, host: Host, clock: i32, reading: u64, now: Nanos) -> Nanos;

    /// The nanoseconds on `clock` of `host`, which must be one that can be skewed.
    fn reading(&self, host: Host, clock: i32, now: Nanos) -> u64;

    /// Sets the times and steps of the clocks that can be skewed.
    fn fill(&self, host: Host, now: Nanos, page: &mut ClockPage);
}

impl Context {
    /// Installs the hosts' clocks. By default, none is skewed.
    pub fn set_clocks(&mut self, clocks: Rc<dyn HostClocks>) {
        self.clocks = Some(clocks);
    }

    /// The nanoseconds on a host's wall clock.
    pub fn wall_clock(&self, host: Host) -> u64 {
        self.wall_clock_at(host, self.now())
    }

    /// The nanoseconds on a host's wall clock at an instant since its clocks were last changed.
    pub fn wall_clock_at(&self, host: Host, instant: Nanos) -> u64 {
        match &self.clocks {
            Some(clocks) => clocks.reading(host, libc::CLOCK_REALTIME, instant),
            None => duress_kernel::EPOCH_NS + instant,
        }
    }

    /// The deadline of a call's relative timeout, which no skew affects.
    pub fn deadline_after(&self, call: &Call, duration: u64) -> Nanos {
        call.started.saturating_add(duration)
    }

    /// The readings of a host's wall clock for which its threads and timer descriptors wait.
    pub fn wall_deadlines(&self, host: Host) -> impl Iterator<Item = u64> {
        let threads = self.threads.values().filter(move |thread| self.host(thread.tid) == host);
        let waits = threads.filter_map(|thread| self.kernel.thread(thread.id).wall_deadline.get());
        waits.chain(self.kernel.wall_timers(host))
    }

    /// Follows a change of a host's clocks. `offsets` are those of the realtime, monotonic and boottime clocks, if they
    /// are constant.
    pub fn clocks_changed(&mut self, host: Host, offsets: Option<[i64; 3]>) {
        let clock = &mut self.kernel.hosts[host as usize];
        clock.was_changed |= offsets != Some([0; 3]);
        (clock.offsets, clock.is_drifting) = (offsets.unwrap_or_default(), offsets.is_none());
        if offsets.is_none() {
            self.select_processes(|pid, _| self.host(pid) == host).into_iter().for_each(|pid| self.stop_threads(pid));
        }
        if let Some(clocks) = &self.clocks {
            let now = self.now();
            self.kernel.reschedule_timers(host, |clock, reading| clocks.instant(host, clock, reading, now));
        }
        self.recheck(|thread, call| {
            call.host == host && matches!(thread.state(), State::Parked(Wait { deadline: Just(_), .. }))
        });
    }

    /// Fills in the vDSO's page for a thread that is about to run its own code.
    pub(crate) fn publish_clocks(&mut self, id: ThreadId) {
        let process = self.kernel.process_of(id);
        let host = process.host;
        let now = self.now() - process.clock_lag;
        self.kernel.publish_clocks(id);
        if let Some(clocks) = self.clocks.as_ref().filter(|_| self.kernel.hosts[host as usize].is_drifting) {
            clocks.fill(host, now, &mut self.kernel.clock_page);
        }
    }
}
