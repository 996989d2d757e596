//! Clocks, timers and the time-stamp counter.

pub(crate) mod clocks;
pub(crate) mod control;
mod posix_timer;
mod timers;
pub(crate) mod tsc;
pub(crate) mod units;
mod vdso;

use std::rc::Rc;

use duress_clock::Clock;
use duress_kernel::Kind;
use duress_supervisor::{Call, Context, Errno, Nanos, Outcome, Pid, Rule, Subsystem, Tid};

use self::clocks::{ClockTable, Source, UPTIME};
use self::timers::Timers;
use self::units::{Format, SECOND, TICK};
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
    libc::SYS_preadv2,
    libc::SYS_time,
    libc::SYS_times,
];

/// The subsystem for time.
#[derive(Debug)]
pub(crate) struct Time {
    clocks: Rc<ClockTable>,
    timers: Timers,
}

impl Time {
    pub(crate) fn new(clocks: Rc<ClockTable>) -> Time {
        Time { timers: Timers::new(clocks.clone()), clocks }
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

/// The kernel has no `preadv2`, and the placeholder of a timerfd never expires. C libraries fall back to `readv`.
fn refuse_timer_read(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let reads_at_position = call.args[3] == u64::MAX;
    match cx.kernel().file_of(call).map(|file| cx.kernel().file(file).kind) {
        Some(Kind::Timer(_)) if reads_at_position => Err(cx.refuse(call, "a timerfd", libc::ENOSYS)),
        _ => Ok(Outcome::Next),
    }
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
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, ..] = call.args;
        let wall = Source::Host(call.host, Clock::Realtime);
        match call.number {
            // The kernel handles the usual clocks.
            libc::SYS_clock_nanosleep => match Source::of(cx, call, first as i32)? {
                Source::ProcessCpu(_) => return Ok(cx.unsupported(call, "a sleep on a CPU-time clock")),
                _ => return Err(Errno(libc::EOPNOTSUPP)),
            },
            libc::SYS_clock_gettime => {
                let time = self.clocks.read(cx, call, Source::of(cx, call, first as i32)?);
                cx.put(call.tid, second, &Format::Timespec.encode(time))?;
            }
            libc::SYS_clock_getres => {
                Source::of(cx, call, first as i32)?;
                put_optional(cx, call, second, &Format::Timespec.encode(1))?;
            }
            libc::SYS_gettimeofday => {
                put_optional(cx, call, first, &Format::Timeval.encode(self.clocks.read(cx, call, wall)))?;
                put_optional(cx, call, second, &0_u64)?;
            }
            libc::SYS_time => {
                let seconds = self.clocks.read(cx, call, wall) / SECOND;
                put_optional(cx, call, first, &seconds)?;
                return Ok(Outcome::Return(seconds as i64));
            }
            libc::SYS_times => {
                put_optional(cx, call, first, &[cx.cpu_time(call.pid) / TICK, 0, 0, 0])?;
                return Ok(Outcome::Return((UPTIME / TICK + cx.now() / TICK) as i64));
            }
            libc::SYS_preadv2 => return refuse_timer_read(cx, call),
            libc::SYS_getrusage => getrusage(cx, call)?,
            libc::SYS_adjtimex => self.adjtimex(cx, call, first)?,
            libc::SYS_clock_adjtime => self.adjtimex(cx, call, second)?,
            _ => return self.timers.syscall(cx, call),
        }
        Ok(Outcome::Return(0))
    }

    fn control(&mut self, cx: &mut Context, _tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        duress_supervisor::control::serve(request, |request| {
            control::serve(cx, &self.clocks, &mut self.timers, request)
        })
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.timers.exec(pid);
        if let Err(error) = vdso::install(pid) {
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
}
