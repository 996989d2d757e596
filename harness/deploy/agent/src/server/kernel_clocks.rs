//! Steps and slews a VM's kernel clocks with `adjtimex(2)`, as an NTP daemon does.
//!
//! This affects every program in the VM, as well as timers and file timestamps. Skew is measured against
//! `CLOCK_MONOTONIC_RAW`, which cannot be adjusted. Only a kernel booted for this purpose is ever modified.

use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, ClockSamples, ClockState, Clocks, Reading, SamplingGoal};
use duress_deploy_api::{Error, FaultFamily, ProcessId, UnsupportedFamily};
use nix::libc;
use nix::sys::time::TimeValLike;
use nix::time::ClockId;
use parking_lot::Mutex;

/// The kernel parameter that allows the agent to adjust the clocks.
pub const KERNEL_CLOCKS_PARAMETER: &str = "duress.clocks=machine";
/// The largest rate error that the kernel supports, in parts per million.
const MAX_PPM: f64 = 100_000.0;
/// Offsets below this many nanoseconds are noise, because two clocks cannot be read simultaneously.
const NOISE_NANOS: i64 = 500_000;
/// How long it takes to measure a rate despite that noise.
const RATE_WINDOW: Duration = Duration::from_millis(400);
/// In nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// Returns the reason if a kernel cannot apply these changes to its clocks.
pub(crate) fn unsupported(changes: &[(Clock, Change)]) -> Option<UnsupportedFamily> {
    let is_supported = |(clock, change): &(Clock, Change)| match change {
        Change::Reset => true,
        Change::Jump(_) => *clock == Clock::Realtime,
        Change::Rate(ppm) => ppm.abs() <= MAX_PPM && changes.len() == Clock::ALL.len(),
        Change::Strobe { .. } | Change::Freeze => false,
    };
    let reason = "kernel clocks support only wall-clock jumps and a rate of up to 100000ppm on all clocks (`clocks: all`); \
     remove `hosts.clocks` to use other clock faults";
    let needs = "per-process clocks";
    (!changes.iter().all(is_supported)).then(|| UnsupportedFamily {
        family: FaultFamily::Clocks,
        needs: needs.into(),
        why: reason.into(),
    })
}

/// The clocks of the running kernel.
pub struct KernelClocks(Mutex<KernelSkew>);

struct KernelSkew {
    /// Each clock's unskewed offset from the raw clock, in nanoseconds.
    baseline: [i64; 3],
    /// The process on whose behalf the clocks are skewed, if any.
    skewed: Option<ProcessId>,
    /// The configured rate error, in parts per million.
    ppm: f64,
}

impl KernelClocks {
    /// Returns the clocks if the kernel was booted with [`KERNEL_CLOCKS_PARAMETER`].
    pub fn detect() -> Option<KernelClocks> {
        let cmdline = std::fs::read_to_string("/proc/cmdline").ok()?;
        let state =
            || KernelSkew { baseline: Clock::ALL.map(|clock| offset_from_raw(clock).1), skewed: None, ppm: 0.0 };
        cmdline
            .split_whitespace()
            .any(|word| word == KERNEL_CLOCKS_PARAMETER)
            .then(|| KernelClocks(Mutex::new(state())))
    }

    /// Resets the clocks if the process for which they were skewed has exited, as per-process clocks would be. Active
    /// faults are reapplied to its successor.
    pub(crate) fn reset_if_owner_exited(&self, is_alive: impl Fn(ProcessId) -> bool) -> Result<(), Error> {
        let mut state = self.0.lock();
        if state.skewed.is_none_or(is_alive) { Ok(()) } else { state.reset() }
    }
}

impl KernelSkew {
    fn reset(&mut self) -> Result<(), Error> {
        self.set_rate(0.0)?;
        self.skewed = None;
        jump(self.baseline[Clock::Realtime as usize] - offset_from_raw(Clock::Realtime).1)
    }

    /// Sets the rate. Each microsecond added to the 10,000 µs tick gives 100 ppm; the remainder is a frequency offset
    /// in units of 1/65,536 ppm.
    fn set_rate(&mut self, ppm: f64) -> Result<(), Error> {
        let longer = (ppm / 100.0).round();
        self.ppm = ppm;
        adjust(|timex| {
            timex.modes = libc::ADJ_TICK | libc::ADJ_FREQUENCY;
            (timex.tick, timex.freq) = (10_000 + longer as i64, ((ppm - longer * 100.0) * 65_536.0) as i64);
        })
    }
}

fn jump(by: i64) -> Result<(), Error> {
    adjust(|timex| {
        timex.modes = libc::ADJ_SETOFFSET | libc::ADJ_NANO;
        (timex.time.tv_sec, timex.time.tv_usec) = (by.div_euclid(SECOND), by.rem_euclid(SECOND));
    })
}

#[expect(unsafe_code, reason = "nix has no adjtimex")]
fn adjust(fill: impl FnOnce(&mut libc::timex)) -> Result<(), Error> {
    // SAFETY: `timex` contains only integers, so all zeroes is valid.
    let mut timex: libc::timex = unsafe { std::mem::zeroed() };
    fill(&mut timex);
    // SAFETY: the kernel reads and writes this one structure.
    let done = nix::errno::Errno::result(unsafe { libc::adjtimex(&raw mut timex) });
    done.map(drop).map_err(|e| Error::failed(format!("the kernel rejected the clock change: {e}")))
}

/// The raw time and a clock's offset from it, taken from the fastest of several samples.
fn offset_from_raw(clock: Clock) -> (i64, i64) {
    const TRIES: usize = 32;
    let now = |id: ClockId| id.now().map_or(0, |time| time.num_nanoseconds());
    let id = [ClockId::CLOCK_REALTIME, ClockId::CLOCK_MONOTONIC, ClockId::CLOCK_BOOTTIME][clock as usize];
    let tried = (0..TRIES).map(|_| {
        let before = now(ClockId::CLOCK_MONOTONIC_RAW);
        let reading = now(id);
        let after = now(ClockId::CLOCK_MONOTONIC_RAW);
        (after - before, (before, reading - before.midpoint(after)))
    });
    tried.min().unwrap_or_default().1
}

impl Clocks for KernelClocks {
    fn skew(&self, _: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        if let Some(refusal) = unsupported(changes) {
            return Err(refusal.into());
        }
        let mut state = self.0.lock();
        state.skewed = Some(process);
        // The other clocks follow the wall clock's rate, and cannot be set.
        changes.iter().filter(|(clock, _)| *clock == Clock::Realtime).try_for_each(|(_, change)| match *change {
            Change::Jump(by) => jump(by),
            Change::Rate(ppm) => state.set_rate(ppm),
            _ => state.reset(),
        })
    }

    fn read(&self, _: &str, _: ProcessId) -> Result<ClockState, Error> {
        let mut state = self.0.lock();
        let skewed = state.skewed.is_some();
        let rate_ppm = state.ppm;
        let clocks = Clock::ALL.map(|clock| {
            let (at_ns, ahead) = offset_from_raw(clock);
            let baseline = &mut state.baseline[clock as usize];
            if !skewed && (ahead - *baseline).abs() < NOISE_NANOS {
                *baseline = ahead;
            }
            Reading { clock, skewed, at_ns, ahead_ns: ahead - *baseline, rate_ppm, reads: 0 }
        });
        Ok(ClockState { replaced: false, clocks })
    }

    fn watch(
        &self,
        host: &str,
        process: ProcessId,
        timeout: Duration,
        _: &[SamplingGoal],
    ) -> Result<ClockSamples, Error> {
        let mut seen = ClockSamples::new(self.read(host, process)?);
        std::thread::sleep(RATE_WINDOW.min(timeout));
        seen.record(self.read(host, process)?);
        Ok(seen)
    }
}
