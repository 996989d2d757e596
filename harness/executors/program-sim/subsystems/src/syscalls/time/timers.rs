//! Interval timers and POSIX timers, which send signals. The kernel has the timer descriptors.

use std::collections::BTreeMap;
use std::rc::Rc;

use duress_supervisor::{Call, Context, Errno, Nanos, Outcome, Pid};

use super::clocks::{ClockTable, Source};
use super::posix_timer::PosixTimer;
use super::units::{Format, SECOND};
use crate::syscalls::results::put_optional;

pub(super) const CALLS: [i64; 8] = [
    libc::SYS_alarm,
    libc::SYS_getitimer,
    libc::SYS_setitimer,
    libc::SYS_timer_create,
    libc::SYS_timer_delete,
    libc::SYS_timer_getoverrun,
    libc::SYS_timer_gettime,
    libc::SYS_timer_settime,
];

/// The maximum number of POSIX timers per process.
const MAX_POSIX_TIMERS: i32 = 4096;
/// Expirations of a faster periodic timer are delivered in batches.
const MIN_PERIOD: Nanos = 50_000;
const INVALID: Errno = Errno(libc::EINVAL);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// An interval timer, by its signal.
    Interval(Pid, i32),
    /// A POSIX timer, by its ID.
    Posix(Pid, i32),
}

#[derive(Clone, Copy, Debug)]
struct Armed {
    source: Source,
    /// The value of `source` at the next expiration.
    value: u64,
    /// The period, or zero for a single expiration.
    interval: Nanos,
    /// The instant of the next expiration.
    due: Nanos,
}

/// The timers of all processes.
#[derive(Debug, Default)]
pub(super) struct Timers {
    clocks: Rc<ClockTable>,
    armed: BTreeMap<Key, Armed>,
    posix: BTreeMap<(Pid, i32), PosixTimer>,
}

impl Timers {
    pub(super) fn new(clocks: Rc<ClockTable>) -> Timers {
        Timers { clocks, ..Timers::default() }
    }

    pub(super) fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, third, fourth, ..] = call.args;
        let id = first as i32;
        let format = match call.number {
            libc::SYS_getitimer | libc::SYS_setitimer => Format::Timeval,
            _ => Format::Timespec,
        };
        // The remaining time is rounded up, because zero means that the timer is disarmed.
        let encode = |setting: [Nanos; 2]| setting.map(|nanos| format.encode(nanos.saturating_add(format as u64 - 1)));
        match call.number {
            libc::SYS_alarm => {
                let key = Key::Interval(call.pid, libc::SIGALRM);
                let [_, left] = self.setting(cx, key);
                self.arm(cx, (key, Source::True(0)), false, [0, u64::from(first as u32) * SECOND]);
                return Ok(Outcome::Return(left.div_ceil(SECOND) as i64));
            }
            libc::SYS_getitimer | libc::SYS_timer_gettime => {
                let (key, _) = self.find(call)?;
                cx.put(call.tid, second, &encode(self.setting(cx, key)))?;
            }
            libc::SYS_setitimer | libc::SYS_timer_settime => {
                let (key, source) = self.find(call)?;
                let (flags, [interval, value], old) = match key {
                    Key::Interval(..) if second == 0 => (0, [[0; 2]; 2], third),
                    Key::Interval(..) => (0, cx.get(call.tid, second)?, third),
                    _ => (second as i32, cx.get(call.tid, third)?, fourth),
                };
                let new = [format.decode(interval)?, format.decode(value)?];
                put_optional(cx, call, old, &encode(self.setting(cx, key)))?;
                self.arm(cx, (key, source), flags & libc::TIMER_ABSTIME != 0, new);
            }
            libc::SYS_timer_create => {
                let free = (0..MAX_POSIX_TIMERS).find(|id| !self.posix.contains_key(&(call.pid, *id)));
                let id = free.ok_or(Errno(libc::EAGAIN))?;
                let timer = PosixTimer::new(cx, call, id)?;
                cx.put(call.tid, third, &id)?;
                self.posix.insert((call.pid, id), timer);
            }
            libc::SYS_timer_delete => {
                self.posix.remove(&(call.pid, id)).ok_or(INVALID)?;
                self.armed.remove(&Key::Posix(call.pid, id));
            }
            libc::SYS_timer_getoverrun => {
                return Ok(Outcome::Return(self.posix.get(&(call.pid, id)).ok_or(INVALID)?.overruns.into()));
            }
            _ => return Ok(Outcome::Next),
        }
        Ok(Outcome::Return(0))
    }

    /// The timer that a call's first argument names, and its clock.
    fn find(&self, call: &Call) -> Result<(Key, Source), Errno> {
        let pid = call.pid;
        let id = call.args[0] as i32;
        match (call.number, id) {
            (libc::SYS_timer_gettime | libc::SYS_timer_settime, _) => {
                Ok((Key::Posix(pid, id), self.posix.get(&(pid, id)).ok_or(INVALID)?.source))
            }
            (_, libc::ITIMER_REAL) => Ok((Key::Interval(pid, libc::SIGALRM), Source::True(0))),
            (_, libc::ITIMER_VIRTUAL) => Ok((Key::Interval(pid, libc::SIGVTALRM), Source::ProcessCpu(pid))),
            (_, libc::ITIMER_PROF) => Ok((Key::Interval(pid, libc::SIGPROF), Source::ProcessCpu(pid))),
            _ => Err(INVALID),
        }
    }

    /// The interval and the remaining time of a timer.
    fn setting(&self, cx: &Context, key: Key) -> [Nanos; 2] {
        let left = |timer: &Armed| timer.value.saturating_sub(self.clocks.time(cx, timer.source)).max(1);
        self.armed.get(&key).map_or([0; 2], |timer| [timer.interval, left(timer)])
    }

    fn arm(&mut self, cx: &Context, timer: (Key, Source), absolute: bool, setting: [Nanos; 2]) {
        let (key, mut source) = timer;
        let [interval, mut value] = setting;
        if value == 0 {
            self.armed.remove(&key);
            return;
        }
        if !absolute {
            source = source.relative();
            value = value.saturating_add(self.clocks.time(cx, source));
        }
        let due = self.clocks.expiry(cx, source, value);
        self.armed.insert(key, Armed { source, value, interval, due });
    }

    /// Recomputes all expirations after a clock has changed.
    pub(super) fn reschedule(&mut self, cx: &Context) {
        self.armed.values_mut().for_each(|timer| timer.due = self.clocks.expiry(cx, timer.source, timer.value));
    }

    pub(super) fn next_deadline(&self) -> Option<Nanos> {
        self.armed.values().map(|timer| timer.due).min().filter(|due| *due != Nanos::MAX)
    }

    pub(super) fn fire_due(&mut self, cx: &mut Context) {
        let now = cx.now();
        let mut due: Vec<_> = self.armed.extract_if(.., |_, timer| timer.due <= now).collect();
        due.sort_by_key(|(_, timer)| timer.due);
        for (key, mut timer) in due {
            let time = self.clocks.time(cx, timer.source);
            if !timer.source.is_cpu() || time >= timer.value {
                let count = 1 + time.saturating_sub(timer.value).checked_div(timer.interval).unwrap_or(0);
                if !self.notify(cx, key, &timer, count) || timer.interval == 0 {
                    continue;
                }
                // The clock is behind the value if a heal has moved the deadline.
                timer.value = timer.value.min(time).saturating_add(count.saturating_mul(timer.interval));
            }
            timer.due = self.clocks.expiry(cx, timer.source, timer.value).max(now.saturating_add(MIN_PERIOD));
            self.armed.insert(key, timer);
        }
    }

    /// Delivers `count` expirations. Returns whether the timer still exists.
    fn notify(&mut self, cx: &mut Context, key: Key, timer: &Armed, count: u64) -> bool {
        match key {
            Key::Interval(pid, signal) => cx.signal(pid, signal),
            Key::Posix(pid, id) => {
                let Some(posix) = self.posix.get_mut(&(pid, id)) else { return false };
                posix.expire(cx, pid, id, count, timer.interval != 0);
            }
        }
        true
    }

    /// Deletes the POSIX timers of a process. Interval timers survive `exec`.
    pub(super) fn exec(&mut self, pid: Pid) {
        self.posix.retain(|(owner, _), _| *owner != pid);
        self.armed.retain(|key, _| !matches!(key, Key::Posix(owner, _) if *owner == pid));
    }

    pub(super) fn exit(&mut self, pid: Pid) {
        self.exec(pid);
        self.armed.retain(|key, _| !matches!(key, Key::Interval(owner, _) if *owner == pid));
    }
}
