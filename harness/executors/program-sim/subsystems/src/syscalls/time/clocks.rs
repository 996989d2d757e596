//! The clocks of all hosts, as functions of virtual time.
//!
//! Skew has the same meaning as on the local backend: it affects readings and absolute deadlines, while relative
//! timeouts, `CLOCK_MONOTONIC_RAW` and `CLOCK_TAI` stay true.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;

use duress_clock::{Change, Clock, ClockError, ClockModel, ClockState};
pub use duress_kernel::EPOCH_NS;
pub(crate) use duress_kernel::UPTIME;
use duress_kernel::{ClockPage, READ_COST};
use duress_supervisor::{Call, Context, Errno, Host, HostClocks, Nanos, Pid, Tid};

/// The shortest interval at which a deadline on a CPU clock is checked.
const CPU_POLL_INTERVAL: Nanos = 4_000_000;

/// The quantity that a clock ID measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// A clock that can be skewed.
    Host(Host, Clock),
    /// Virtual time plus a constant.
    True(Nanos),
    ProcessCpu(Pid),
    ThreadCpu(Tid),
}

impl Source {
    /// Decodes a clock ID of the calling thread.
    pub(super) fn of(cx: &Context, call: &Call, id: i32) -> Result<Source, Errno> {
        // A negative ID holds a complemented process or thread ID, a thread flag, and two bits for the kind.
        let owner = |own| match !(id >> 3) {
            0 => Some(own),
            local => cx.outer_id(call.tid, local).filter(|tid| cx.pid(*tid).is_some()),
        };
        let source = match id {
            libc::CLOCK_PROCESS_CPUTIME_ID => Some(Source::ProcessCpu(call.pid)),
            libc::CLOCK_THREAD_CPUTIME_ID => Some(Source::ThreadCpu(call.tid)),
            libc::CLOCK_MONOTONIC_RAW => Some(Source::True(UPTIME)),
            libc::CLOCK_TAI => Some(Source::True(EPOCH_NS)),
            0.. => skewable(id).map(|clock| Source::Host(call.host, clock)),
            _ if id & 3 == 3 => None,
            _ if id & 4 == 0 => owner(call.pid).map(Source::ProcessCpu),
            _ => owner(call.tid).map(Source::ThreadCpu),
        };
        source.ok_or(Errno(libc::EINVAL))
    }

    /// The source that measures relative timeouts on this clock.
    pub(super) fn relative(self) -> Source {
        if self.is_cpu() { self } else { Source::True(0) }
    }

    pub(super) fn is_cpu(self) -> bool {
        matches!(self, Source::ProcessCpu(_) | Source::ThreadCpu(_))
    }
}

fn skewable(id: i32) -> Option<Clock> {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM => Some(Clock::Realtime),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => Some(Clock::Monotonic),
        libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM => Some(Clock::Boottime),
        _ => None,
    }
}

/// The value of an unskewed clock.
fn true_time(clock: Clock, now: Nanos) -> i64 {
    now.saturating_add(if clock.is_monotonic() { UPTIME } else { EPOCH_NS }).min(i64::MAX as u64) as i64
}

#[derive(Debug)]
struct HostState {
    models: [ClockModel; 3],
    reads: [u64; 3],
}

/// The clocks of all hosts.
#[derive(Debug, Default)]
pub(crate) struct ClockTable {
    hosts: RefCell<BTreeMap<Host, HostState>>,
}

impl ClockTable {
    fn host(&self, host: Host) -> RefMut<'_, HostState> {
        let new = || HostState { models: Clock::ALL.map(ClockModel::new), reads: [0; 3] };
        RefMut::map(self.hosts.borrow_mut(), |hosts| hosts.entry(host).or_insert_with(new))
    }

    /// The wall clock of a host, in nanoseconds.
    pub(crate) fn wall_time(&self, cx: &Context, host: Host) -> u64 {
        self.time(cx, Source::Host(host, Clock::Realtime))
    }

    /// The time since a host has booted, in nanoseconds.
    pub(crate) fn uptime(&self, cx: &Context, host: Host) -> u64 {
        self.time(cx, Source::Host(host, Clock::Boottime))
    }

    /// The value of a clock, in nanoseconds.
    pub(super) fn time(&self, cx: &Context, source: Source) -> u64 {
        match source {
            Source::Host(host, clock) => self.host(host).models[clock as usize].time(true_time(clock, cx.now())) as u64,
            Source::True(offset) => cx.now().saturating_add(offset),
            Source::ProcessCpu(pid) => cx.cpu_time(pid),
            Source::ThreadCpu(tid) => cx.thread_cpu_time(tid),
        }
    }

    /// The value that the program of a call sees, which counts as a read.
    pub(super) fn read(&self, cx: &Context, call: &Call, source: Source) -> u64 {
        if let Source::Host(host, clock) = source {
            self.host(host).reads[clock as usize] += 1;
        }
        let lag = if source.is_cpu() { 0 } else { cx.kernel().process_of(call.thread).clock_lag };
        self.time(cx, source).saturating_sub(lag)
    }

    /// The instant at which a clock reaches `value`. For a CPU clock, a future instant is only an estimate.
    pub(super) fn expiry(&self, cx: &Context, source: Source, value: u64) -> Nanos {
        match source {
            Source::Host(host, clock) => self.skewed_expiry(host, clock, value, cx.now()),
            Source::True(offset) => value.saturating_sub(offset),
            Source::ProcessCpu(_) | Source::ThreadCpu(_) => match value.saturating_sub(self.time(cx, source)) {
                0 => cx.now(),
                left => cx.now().saturating_add(left.max(CPU_POLL_INTERVAL)),
            },
        }
    }

    fn skewed_expiry(&self, host: Host, clock: Clock, value: u64, now: Nanos) -> Nanos {
        let Ok(value) = i64::try_from(value) else { return Nanos::MAX };
        match self.host(host).models[clock as usize].expiry(value, true_time(clock, now)) {
            i64::MAX => Nanos::MAX,
            expiry => (expiry - true_time(clock, 0)).max(0) as Nanos,
        }
    }

    pub(super) fn change(
        &self,
        cx: &mut Context,
        host: Host,
        restart: bool,
        changes: &[(Clock, Change)],
    ) -> Result<(), ClockError> {
        let now = cx.now();
        // A heal moves only the deadlines that were computed during the fault, so the model must know the earlier ones.
        cx.wall_deadlines(host).for_each(|reading| _ = self.skewed_expiry(host, Clock::Realtime, reading, now));
        let mut state = self.host(host);
        let result = Clock::ALL
            .into_iter()
            .try_for_each(|clock| state.models[clock as usize].change(restart, changes, true_time(clock, now)));
        let [realtime, monotonic, boottime] = state.models.each_ref().map(ClockModel::constant_offset);
        // The kernel asks for the new deadlines of its timers.
        drop(state);
        cx.clocks_changed(host, realtime.zip(monotonic).zip(boottime).map(|((a, b), c)| [a, b, c]));
        result
    }

    pub(super) fn state(&self, cx: &Context, host: Host) -> ClockState {
        let HostState { models, reads } = &*self.host(host);
        let vdso_reads = cx.kernel().hosts[host as usize].reads;
        let reads = |clock| reads[clock as usize] + vdso_reads[clock as usize];
        let reading = |clock| models[clock as usize].reading(true_time(clock, cx.now()), reads(clock));
        ClockState { replaced: true, clocks: Clock::ALL.map(reading) }
    }
}

impl HostClocks for ClockTable {
    fn instant(&self, host: Host, clock: i32, reading: u64, now: Nanos) -> Nanos {
        // The kernel's only other clock is `CLOCK_TAI`.
        skewable(clock).map_or(reading.saturating_sub(EPOCH_NS), |clock| self.skewed_expiry(host, clock, reading, now))
    }

    fn reading(&self, host: Host, clock: i32, now: Nanos) -> u64 {
        let clock = skewable(clock).expect("the clock can be skewed");
        self.host(host).models[clock as usize].time(true_time(clock, now)) as u64
    }

    fn fill(&self, host: Host, now: Nanos, page: &mut ClockPage) {
        for (clock, model) in Clock::ALL.into_iter().zip(&self.host(host).models) {
            page.times[clock as usize] = model.time(true_time(clock, now)) as u64;
            page.steps[clock as usize] = model.advance(READ_COST as i64) as u64;
        }
    }
}
