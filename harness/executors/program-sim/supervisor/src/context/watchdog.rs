//! Waits for stops, and turns hangs into an unknown result.
//!
//! Real time decides only when the supervisor inspects a thread and when it gives up. It never affects a simulation
//! that continues.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use duress_kernel::shim::DOORBELL;

use super::signals::bit;
use crate::shared::Relay;
use crate::sys::{self, Status};
use crate::{Context, Errno, Pid, Tid, procfs, switching, syscall_name};

const TICK: Duration = Duration::from_millis(10);
const TICK_SIGNAL: i32 = libc::SIGALRM;
/// The time for which a thread may sleep in the kernel.
const MAX_BLOCKED: Duration = Duration::from_secs(20);

/// The signals that report a stop, and the return of the turn from the shim.
const EVENTS: u64 = bit(libc::SIGCHLD) | bit(DOORBELL);

/// The end of a wait while the programs run.
pub(super) enum Waited {
    Stopped(Tid, Status),
    HandedOver,
    /// The wait has lasted for two ticks.
    Tick,
}

/// A thread that interrupts the supervisor's long waits. Unlike a timer, it costs no system call per stop and
/// interrupts no other call. It also sends the [`DOORBELL`] for processes in containers.
pub(crate) struct Watchdog {
    /// The number of ticks during the current wait, or `None` between waits.
    ticks: Arc<Mutex<Option<u32>>>,
}

// A contended `parking_lot` mutex reads the real clock, which would undo `switching::share_traps`.
fn lock(ticks: &Mutex<Option<u32>>) -> MutexGuard<'_, Option<u32>> {
    ticks.lock().expect("no holder panics")
}

impl Watchdog {
    pub(crate) fn start(relay: Relay) -> io::Result<Self> {
        sys::interrupt_calls_with(TICK_SIGNAL);
        sys::block_signals(EVENTS);
        let ticks = Arc::new(Mutex::new(None));
        let (shared, supervisor) = (Arc::downgrade(&ticks), sys::own_tid());
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(move || watch(&shared, supervisor, &relay))?;
        Ok(Self { ticks })
    }
}

/// Runs until the [`Watchdog`] is dropped.
fn watch(ticks: &Weak<Mutex<Option<u32>>>, supervisor: Tid, relay: &Relay) {
    let process = std::process::id() as Pid;
    switching::prepare();
    loop {
        let is_requested = relay.wait(TICK);
        let Some(ticks) = ticks.upgrade() else { return };
        if is_requested {
            switching::share_traps(true);
            sys::kill_thread(process, supervisor, DOORBELL);
        } else if let Some(ticks) = &mut *lock(&ticks) {
            *ticks += 1;
            if *ticks > 1 {
                sys::kill_thread(process, supervisor, TICK_SIGNAL);
            }
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        sys::discard_and_unblock_signals(EVENTS);
    }
}

impl Context {
    /// Makes a blocking call, and returns `None` if it lasts for two ticks.
    fn briefly<T>(&self, call: impl FnOnce() -> Result<T, Errno>) -> Result<Option<T>, Errno> {
        *lock(&self.watchdog.ticks) = Some(0);
        let result = call();
        *lock(&self.watchdog.ticks) = None;
        result.map(Some).or_else(|errno| if errno.0 == libc::EINTR { Ok(None) } else { Err(errno) })
    }

    /// Adds two ticks to `blocked` if a thread sleeps in Linux, and aborts at the limit.
    fn count_blocking(&mut self, tid: Tid, blocked: &mut Duration) -> Result<(), Errno> {
        // A thread that waits for the CPU of a loaded machine reads "running".
        if let Some(Ok(number)) = procfs::read(tid, "syscall").split(' ').next().map(str::parse::<i64>) {
            *blocked += 2 * TICK;
            if *blocked >= MAX_BLOCKED {
                let place = if number < 0 { "the kernel".to_owned() } else { syscall_name(number) };
                return Err(self.abort_thread(tid, &format!("blocked in {place} for {MAX_BLOCKED:?} of real time")));
            }
        }
        Ok(())
    }

    /// Waits while the programs run their own code. The running thread changes only if it `may_hand_over` its turn.
    /// `blocked` accumulates the time for which that thread has slept in Linux.
    pub(super) fn wait_for_programs(&mut self, may_hand_over: bool, blocked: &mut Duration) -> Result<Waited, Errno> {
        let running = |cx: &Context| cx.kernel.progress().0;
        let change = match may_hand_over {
            false => self.briefly(|| sys::wait(running(self), 0)),
            // Either signal may be left over from an earlier event.
            true => loop {
                let signal = self.briefly(|| sys::wait_for_signal(EVENTS))?;
                match (running(self), signal) {
                    (0, _) => return Ok(Waited::HandedOver),
                    (_, None) => break Ok(None),
                    (tid, Some(_)) => match sys::wait(tid, libc::WNOHANG) {
                        Err(Errno(libc::EAGAIN)) => {}
                        change => break change.map(Some),
                    },
                }
            },
        };
        let change = change.map_err(|_| self.lost(running(self)))?;
        // Only the outside world can change another thread.
        match change.or_else(|| sys::wait(-1, libc::WNOHANG).ok()) {
            Some((tid, status)) if tid == running(self) => Ok(Waited::Stopped(tid, status)),
            Some((tid, _)) if self.pid(tid).is_some() => Err(self.lost(tid)),
            _ => self.count_blocking(running(self), blocked).map(|()| Waited::Tick),
        }
    }

    /// Waits for a state change of `target` (-1 for any thread) while `tid` runs only code of Linux or the shim.
    pub(crate) fn wait_in_kernel(&mut self, target: Tid, tid: Tid) -> Result<(Tid, Status), Errno> {
        let mut blocked = Duration::ZERO;
        loop {
            match self.briefly(|| sys::wait(target, 0)).map_err(|_| self.lost(tid))? {
                Some(change) => return Ok(change),
                None => self.count_blocking(tid, &mut blocked)?,
            }
        }
    }

    /// Aborts because of a state change that the supervisor did not cause.
    pub(crate) fn lost(&mut self, tid: Tid) -> Errno {
        self.abort_thread(tid, "was killed or stopped from outside the simulation, possibly for lack of memory")
    }
}
