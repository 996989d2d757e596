//! Waits for stops, and turns hangs into an unknown result.
//!
//! Real time decides only when the supervisor inspects a thread and when it gives up. It never affects a simulation
//! that continues.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use crate::sys::{self, Status};
use crate::{Context, Errno, Pid, Tid, procfs, syscall_name};

const TICK: Duration = Duration::from_millis(10);
const TICK_SIGNAL: i32 = libc::SIGALRM;
/// The time for which a thread may sleep in the kernel.
const MAX_BLOCKED: Duration = Duration::from_secs(20);

/// A thread that interrupts the supervisor's long waits. Unlike a timer, it costs no system call per stop and
/// interrupts no other call.
pub(crate) struct Watchdog {
    /// The number of ticks during the current wait, or `None` between waits.
    ticks: Arc<Mutex<Option<u32>>>,
}

// A contended `parking_lot` mutex reads the real clock, which would undo `switching::trap_rdtsc`.
fn lock(ticks: &Mutex<Option<u32>>) -> MutexGuard<'_, Option<u32>> {
    ticks.lock().expect("no holder panics")
}

impl Watchdog {
    pub(crate) fn start() -> io::Result<Self> {
        sys::prepare_signals(TICK_SIGNAL);
        let ticks = Arc::new(Mutex::new(None));
        let (shared, supervisor) = (Arc::downgrade(&ticks), sys::own_tid());
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || {
            while let Some(ticks) = shared.upgrade() {
                if let Some(ticks) = &mut *lock(&ticks) {
                    *ticks += 1;
                    if *ticks > 1 {
                        sys::kill_thread(std::process::id() as Pid, supervisor, TICK_SIGNAL);
                    }
                }
                std::thread::sleep(TICK);
            }
        })?;
        Ok(Self { ticks })
    }
}

impl Context {
    /// Waits for a state change of `target` (-1 for any thread) while `tid` runs. Returns `None` after two ticks.
    /// `blocked` accumulates the time for which the thread has slept in the kernel.
    pub(crate) fn wait_briefly(
        &mut self,
        target: Tid,
        tid: Tid,
        blocked: &mut Duration,
    ) -> Result<Option<(Tid, Status)>, Errno> {
        *lock(&self.watchdog.ticks) = Some(0);
        let result = sys::wait(target, 0);
        *lock(&self.watchdog.ticks) = None;
        match result {
            Ok(change) => return Ok(Some(change)),
            Err(Errno(libc::EINTR)) => {}
            Err(_) => return Err(self.lost(tid)),
        }
        // A thread that waits for the CPU of a loaded machine reads "running".
        if let Some(Ok(number)) = procfs::read(tid, "syscall").split(' ').next().map(str::parse::<i64>) {
            *blocked += 2 * TICK;
            if *blocked >= MAX_BLOCKED {
                let place = if number < 0 { "the kernel".to_owned() } else { syscall_name(number) };
                return Err(self.abort_thread(tid, &format!("blocked in {place} for {MAX_BLOCKED:?} of real time")));
            }
        }
        Ok(None)
    }

    /// Waits for a state change of `target` (-1 for any thread) while `tid` runs only kernel code.
    pub(crate) fn wait_in_kernel(&mut self, target: Tid, tid: Tid) -> Result<(Tid, Status), Errno> {
        let mut blocked = Duration::ZERO;
        loop {
            if let Some(change) = self.wait_briefly(target, tid, &mut blocked)? {
                return Ok(change);
            }
        }
    }

    /// Aborts because of a state change that the supervisor did not cause.
    pub(crate) fn lost(&mut self, tid: Tid) -> Errno {
        self.abort_thread(tid, "was killed or stopped from outside the simulation, possibly for lack of memory")
    }
}
