//! Clocks, sleeps, timers and the time-stamp counter.

pub(crate) mod clocks;
pub(crate) mod control;
mod posix_timer;
mod timerfd;
mod timers;
pub(crate) mod tsc;
pub(crate) mod units;
mod vdso;

use std::rc::Rc;

use duress_clock::Clock;
use duress_supervisor::{Call, Context, Errno, Host, Interrupt, Nanos, Outcome, Pid, Rule, Subsystem, Tid, Wait};

use self::clocks::{ClockTable, Source, UPTIME};
use self::timers::Timers;
use self::units::{Format, SECOND, TICK};
use self::vdso::{READ_COST, Vdso};
use crate::syscalls::machine::RESIDENT_KB;
use crate::syscalls::results::put_optional;

const CALLS: [i64; 10] = [
    libc::SYS_adjtimex,
    libc::SYS_clock_adjtime,
    libc::SYS_clock_getres,
    libc::SYS_clock_gettime,
    libc::SYS_clock_nanosleep,
    libc::SYS_getrusage,
    libc::SYS_gettimeofday,
    libc::SYS_nanosleep,
    libc::SYS_time,
    libc::SYS_times,
];

/// A relative sleep takes this much longer than requested: the default timer slack of Linux.
const TIMER_SLACK: Nanos = 50_000;
/// The shortest relative sleep, as on a kernel with a 1000 Hz tick. Go's monitor thread sleeps for 20 µs at a time,
/// which would cause a third of a Go server's stops.
const MIN_SLEEP: Nanos = 1_000_000;

/// The subsystem for time.
#[derive(Debug)]
pub(crate) struct Time {
    clocks: Rc<ClockTable>,
    timers: Timers,
    vdso: Option<Vdso>,
}

impl Time {
    pub(crate) fn new(clocks: Rc<ClockTable>) -> Time {
        Time { timers: Timers::new(clocks.clone()), clocks, vdso: None }
    }

    fn sleep(&self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let sleep = Sleep::of(call);
        let source = Source::of(cx, call, sleep.clock)?;
        if source.is_cpu() {
            return Ok(cx.unsupported(call, "a sleep on a CPU-time clock"));
        }
        let requested = cx.read_timespec(call.tid, sleep.request)?;
        let deadline = match sleep.absolute {
            true => self.clocks.expiry(cx, source, requested),
            false => cx.deadline_after(call, requested.saturating_add(TIMER_SLACK).max(MIN_SLEEP)),
        };
        if deadline <= cx.now() {
            return Ok(Outcome::Return(0));
        }
        let deadline = Some(deadline).filter(|deadline| *deadline != Nanos::MAX);
        Ok(Outcome::Park(Wait { deadline, interrupt: Interrupt::Fail, ..Wait::default() }))
    }

    /// Reports a synchronized clock that cannot be adjusted.
    fn adjtimex(&self, cx: &Context, call: &Call, address: u64) -> Result<(), Errno> {
        if !matches!(cx.get(call.tid, address)?, 0 | libc::ADJ_OFFSET_SS_READ) {
            return Err(Errno(libc::EPERM));
        }
        let [seconds, micros] = Format::Timeval.encode(self.clocks.wall_time(cx, call.host));
        let mut timex = [0; 26];
        // The fields `precision`, `tolerance`, `time` and `tick`.
        timex[7..12].copy_from_slice(&[1, 500 << 16, seconds, micros, TICK / 1_000]);
        cx.put(call.tid, address, &timex)
    }
}

/// The arguments of `nanosleep` or `clock_nanosleep`.
struct Sleep {
    clock: i32,
    absolute: bool,
    request: u64,
    remainder: u64,
}

impl Sleep {
    fn of(call: &Call) -> Sleep {
        let [clock, flags, request, remainder, ..] = match call.number {
            libc::SYS_nanosleep => [libc::CLOCK_MONOTONIC as u64, 0, call.args[0], call.args[1], 0, 0],
            _ => call.args,
        };
        Sleep { clock: clock as i32, absolute: flags as i32 & libc::TIMER_ABSTIME != 0, request, remainder }
    }
}

fn getrusage(cx: &Context, call: &Call) -> Result<(), Errno> {
    let [seconds, micros] = Format::Timeval.encode(match call.args[0] as i32 {
        libc::RUSAGE_SELF => cx.cpu_time(call.pid),
        libc::RUSAGE_THREAD => cx.thread_cpu_time(call.tid),
        libc::RUSAGE_CHILDREN => 0,
        _ => return Err(Errno(libc::EINVAL)),
    });
    let mut usage = [0; 18];
    // The fields `ru_utime`, `ru_stime` and `ru_maxrss`.
    usage[..5].copy_from_slice(&[seconds, micros, 0, 0, RESIDENT_KB]);
    cx.put(call.tid, call.args[1], &usage)
}

impl Subsystem for Time {
    fn name(&self) -> &'static str {
        control::NAME
    }

    fn rules(&self) -> Vec<Rule> {
        let denied = [libc::SYS_clock_settime, libc::SYS_settimeofday].map(|number| Rule::Fail(number, libc::EPERM));
        CALLS.into_iter().chain(timers::CALLS).map(Rule::Stop).chain(denied).collect()
    }

    fn start(&mut self, cx: &mut Context) {
        cx.set_clocks(self.clocks.clone());
        match Vdso::create() {
            Ok(vdso) => self.vdso = Some(vdso),
            Err(error) => cx.abort(format!("cannot create shared memory for the virtual clocks: {error}")),
        }
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, ..] = call.args;
        let wall = Source::Host(call.host, Clock::Realtime);
        match call.number {
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep => return self.sleep(cx, call),
            libc::SYS_clock_gettime => {
                let time = self.clocks.read(cx, Source::of(cx, call, first as i32)?);
                cx.put(call.tid, second, &Format::Timespec.encode(time))?;
            }
            libc::SYS_clock_getres => {
                Source::of(cx, call, first as i32)?;
                put_optional(cx, call, second, &Format::Timespec.encode(1))?;
            }
            libc::SYS_gettimeofday => {
                put_optional(cx, call, first, &Format::Timeval.encode(self.clocks.read(cx, wall)))?;
                put_optional(cx, call, second, &0_u64)?;
            }
            libc::SYS_time => {
                let seconds = self.clocks.read(cx, wall) / SECOND;
                put_optional(cx, call, first, &seconds)?;
                return Ok(Outcome::Return(seconds as i64));
            }
            libc::SYS_times => {
                put_optional(cx, call, first, &[cx.cpu_time(call.pid) / TICK, 0, 0, 0])?;
                return Ok(Outcome::Return((UPTIME / TICK + cx.now() / TICK) as i64));
            }
            libc::SYS_getrusage => getrusage(cx, call)?,
            libc::SYS_adjtimex => self.adjtimex(cx, call, first)?,
            libc::SYS_clock_adjtime => self.adjtimex(cx, call, second)?,
            _ => return self.timers.syscall(cx, call),
        }
        Ok(Outcome::Return(0))
    }

    fn interrupted(&mut self, cx: &mut Context, call: &Call) {
        let sleep = Sleep::of(call);
        if let (false, Ok(requested)) = (sleep.absolute, cx.read_timespec(call.tid, sleep.request)) {
            let left = requested.saturating_sub(cx.now() - call.started);
            // The call already fails with `EINTR`.
            let _ = put_optional(cx, call, sleep.remainder, &Format::Timespec.encode(left));
        }
    }

    fn control(&mut self, cx: &mut Context, _tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        duress_supervisor::control::serve(request, |request| {
            control::serve(cx, &self.clocks, &mut self.timers, request)
        })
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.timers.exec(pid);
        if let Some(Err(error)) = self.vdso.as_ref().map(|vdso| vdso.install(cx, pid)) {
            cx.abort(format!("cannot install the virtual clocks in process {pid}: {error}"));
        }
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.timers.exit(pid);
    }

    fn next_deadline(&self) -> Option<Nanos> {
        self.timers.next_deadline()
    }

    fn settle(&mut self, cx: &mut Context) {
        self.timers.fire_due(cx);
    }

    fn before_resume(&mut self, cx: &mut Context, _tid: Tid, host: Host) {
        if let Some(vdso) = &mut self.vdso {
            vdso.publish(self.clocks.page(host, cx.now()));
        }
    }

    fn after_stop(&mut self, cx: &mut Context, _tid: Tid, host: Host) {
        if let Some(reads) = self.vdso.as_mut().map(Vdso::take_reads) {
            self.clocks.count_reads(host, &reads);
            cx.charge(reads.iter().sum::<u64>() * READ_COST);
        }
    }
}
