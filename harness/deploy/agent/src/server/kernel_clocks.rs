//! Steps and slews a VM's kernel clocks with `adjtimex(2)`, as an NTP daemon does.
//!
//! This affects every program in the VM, as well as timers and file timestamps. Skew is measured against
//! `CLOCK_MONOTONIC_RAW`, which cannot be adjusted. Only a kernel booted for this purpose is ever modified.

use std::sync::Mutex;
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, Clocks, Enough, Reading, State, Watch};
use duress_deploy_api::{Error, Family, Lacking, ProcessId};
use nix::libc;
use nix::sys::time::TimeValLike;
use nix::time::ClockId;

use crate::sync::lock;

/// The kernel parameter that allows the agent to adjust the clocks.
pub const KERNEL_CLOCKS_PARAMETER: &str = "duress.clocks=machine";
/// The largest rate error that the kernel supports, in parts per million.
const MOST_PPM: f64 = 100_000.0;
/// Offsets below this many nanoseconds are noise, because two clocks cannot be read simultaneously.
const UNSEEN: i64 = 500_000;
/// How long it takes to measure a rate despite that noise.
const SPAN: Duration = Duration::from_millis(400);
/// In nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// Returns the reason if a kernel cannot apply these changes to its clocks.
pub(crate) fn lacks(changes: &[(Clock, Change)]) -> Option<Lacking> {
    let can = |(clock, change): &(Clock, Change)| match change {
        Change::Reset => true,
        Change::Jump(_) => *clock == Clock::Realtime,
        Change::Rate(ppm) => ppm.abs() <= MOST_PPM && changes.len() == Clock::ALL.len(),
        Change::Strobe { .. } | Change::Freeze => false,
    };
    let why = "a kernel lets its wall clock jump, and all its clocks together (`clocks: all`) run up to 100000ppm fast or \
               slow; leave `hosts.clocks` out for the rest";
    let needs = "the clocks of a process";
    (!changes.iter().all(can)).then(|| Lacking { family: Family::Clocks, needs: needs.into(), why: why.into() })
}

/// The clocks of the running kernel.
pub struct KernelClocks(Mutex<Told>);

struct Told {
    /// Each clock's unskewed offset from the raw clock, in nanoseconds.
    zero: [i64; 3],
    /// The process on whose behalf the clocks are skewed, if any.
    skewed: Option<ProcessId>,
    /// The configured rate error, in parts per million.
    ppm: f64,
}

impl KernelClocks {
    /// Returns the clocks if the kernel was booted with [`KERNEL_CLOCKS_PARAMETER`].
    pub fn here() -> Option<KernelClocks> {
        let booted = std::fs::read_to_string("/proc/cmdline").ok()?;
        let told = || Told { zero: Clock::ALL.map(|clock| against_raw(clock).1), skewed: None, ppm: 0.0 };
        booted.split_whitespace().any(|word| word == KERNEL_CLOCKS_PARAMETER).then(|| KernelClocks(Mutex::new(told())))
    }

    /// Resets the clocks if the process for which they were skewed has exited, as per-process clocks would be. Active
    /// faults are reapplied to its successor.
    pub(crate) fn outlive_nobody(&self, lives: impl Fn(ProcessId) -> bool) -> Result<(), Error> {
        let mut told = lock(&self.0);
        if told.skewed.is_none_or(lives) { Ok(()) } else { told.reset() }
    }
}

impl Told {
    fn reset(&mut self) -> Result<(), Error> {
        self.rate(0.0)?;
        self.skewed = None;
        jump(self.zero[Clock::Realtime as usize] - against_raw(Clock::Realtime).1)
    }

    /// Sets the rate. Each microsecond added to the 10,000 µs tick gives 100 ppm; the remainder is a frequency offset
    /// in units of 1/65,536 ppm.
    fn rate(&mut self, ppm: f64) -> Result<(), Error> {
        let longer = (ppm / 100.0).round();
        self.ppm = ppm;
        adjust(|asked| {
            asked.modes = libc::ADJ_TICK | libc::ADJ_FREQUENCY;
            (asked.tick, asked.freq) = (10_000 + longer as i64, ((ppm - longer * 100.0) * 65_536.0) as i64);
        })
    }
}

fn jump(by: i64) -> Result<(), Error> {
    adjust(|asked| {
        asked.modes = libc::ADJ_SETOFFSET | libc::ADJ_NANO;
        (asked.time.tv_sec, asked.time.tv_usec) = (by.div_euclid(SECOND), by.rem_euclid(SECOND));
    })
}

#[expect(unsafe_code, reason = "nix has no adjtimex")]
fn adjust(fill: impl FnOnce(&mut libc::timex)) -> Result<(), Error> {
    // SAFETY: `timex` contains only integers, so all zeroes is valid.
    let mut asked: libc::timex = unsafe { std::mem::zeroed() };
    fill(&mut asked);
    // SAFETY: the kernel reads and writes this one structure.
    let done = nix::errno::Errno::result(unsafe { libc::adjtimex(&raw mut asked) });
    done.map(drop).map_err(|e| Error::failed(format!("the kernel doesn't change its clocks so: {e}")))
}

/// The raw time and a clock's offset from it, taken from the fastest of several samples.
fn against_raw(clock: Clock) -> (i64, i64) {
    const TRIES: usize = 32;
    let now = |id: ClockId| id.now().map_or(0, |time| time.num_nanoseconds());
    let id = [ClockId::CLOCK_REALTIME, ClockId::CLOCK_MONOTONIC, ClockId::CLOCK_BOOTTIME][clock as usize];
    let tried = (0..TRIES).map(|_| {
        let (before, told, after) = (now(ClockId::CLOCK_MONOTONIC_RAW), now(id), now(ClockId::CLOCK_MONOTONIC_RAW));
        (after - before, (before, told - before.midpoint(after)))
    });
    tried.min().unwrap_or_default().1
}

impl Clocks for KernelClocks {
    fn skew(&self, _: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        if let Some(lacking) = lacks(changes) {
            return Err(lacking.into());
        }
        let mut told = lock(&self.0);
        told.skewed = Some(process);
        // The other clocks follow the wall clock's rate, and cannot be set.
        changes.iter().filter(|(clock, _)| *clock == Clock::Realtime).try_for_each(|(_, change)| match *change {
            Change::Jump(by) => jump(by),
            Change::Rate(ppm) => told.rate(ppm),
            _ => told.reset(),
        })
    }

    fn read(&self, _: &str, _: ProcessId) -> Result<State, Error> {
        let mut told = lock(&self.0);
        let (skewed, rate_ppm) = (told.skewed.is_some(), told.ppm);
        let clocks = Clock::ALL.map(|clock| {
            let ((at_ns, ahead), zero) = (against_raw(clock), &mut told.zero[clock as usize]);
            if !skewed && (ahead - *zero).abs() < UNSEEN {
                *zero = ahead;
            }
            Reading { clock, skewed, at_ns, ahead_ns: ahead - *zero, rate_ppm, reads: 0 }
        });
        Ok(State { replaced: false, clocks })
    }

    fn watch(&self, host: &str, process: ProcessId, within: Duration, _: &[Enough]) -> Result<Watch, Error> {
        let mut seen = Watch::new(self.read(host, process)?);
        std::thread::sleep(SPAN.min(within));
        seen.look(self.read(host, process)?);
        Ok(seen)
    }
}
