//! Waits for stops, and turns hangs into an unknown result.
//!
//! Real time decides only when the supervisor inspects a thread and when it gives up. It never affects a simulation
//! that continues.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use duress_kernel::shim::DOORBELL;

use super::patch::is_shim_code;
use super::signals::bit;
use crate::shared::{Activity, Relay, Running};
use crate::sys::{self, Resume, Status};
use crate::{Context, Errno, Pid, Tid, procfs, switching, syscall_name};

const TICK: Duration = Duration::from_millis(10);
const TICK_SIGNAL: i32 = libc::SIGALRM;
/// The time for which a thread may sleep in the kernel.
const MAX_BLOCKED: Duration = Duration::from_secs(20);

/// The signals that report a stop, and the return of the turn from the shim.
const EVENTS: u64 = bit(libc::SIGCHLD) | bit(DOORBELL);

/// The end of a wait while the programs run.
pub(super) enum Waited {
    /// The running thread has stopped by itself.
    Stopped { tid: Tid, status: Status, is_interruption_pending: bool },
    /// The running thread has been interrupted in its own code, as the caller requested.
    Interrupted(Tid),
    /// The shim has handed the turn to the supervisor.
    HandedOver,
}

/// The reason why a wait was given up.
enum Failure {
    /// The thread has changed its state from outside the simulation.
    Lost(Tid),
    /// The thread has slept in Linux for [`MAX_BLOCKED`], in the call with this number or in no call.
    Blocked(Tid, i64),
}

/// The next news while the programs run.
enum Change {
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
        let shared = Arc::downgrade(&ticks);
        let supervisor = sys::own_tid();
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

/// Adds two ticks to `blocked` if a thread sleeps in Linux, and fails at the limit.
fn count_blocking(tid: Tid, blocked: &mut Duration) -> Result<(), Failure> {
    // A thread that waits for the CPU of a loaded machine reads "running".
    if let Some(Ok(number)) = procfs::read(tid, "syscall").split(' ').next().map(str::parse::<i64>) {
        *blocked += 2 * TICK;
        if *blocked >= MAX_BLOCKED {
            return Err(Failure::Blocked(tid, number));
        }
    }
    Ok(())
}

impl Watchdog {
    /// Makes a blocking call, and returns `None` if it lasts for two ticks.
    fn briefly<T>(&self, call: impl FnOnce() -> Result<T, Errno>) -> Result<Option<T>, Errno> {
        *lock(&self.ticks) = Some(0);
        let result = call();
        *lock(&self.ticks) = None;
        match result {
            Ok(value) => Ok(Some(value)),
            Err(Errno(libc::EINTR)) => Ok(None),
            Err(errno) => Err(errno),
        }
    }

    /// Waits for a state change of `target` (-1 for any thread) while `tid` runs only code of Linux or the shim.
    fn wait_in_kernel(&self, target: Tid, tid: Tid) -> Result<(Tid, Status), Failure> {
        let mut blocked = Duration::ZERO;
        loop {
            match self.briefly(|| sys::wait(target, 0)) {
                Ok(Some(change)) => return Ok(change),
                Ok(None) => count_blocking(tid, &mut blocked)?,
                Err(_) => return Err(Failure::Lost(tid)),
            }
        }
    }

    /// The running thread changes only if it `may_hand_over` its turn.
    fn next_change(&self, running: &Running<'_>, may_hand_over: bool) -> Result<Change, Errno> {
        if !may_hand_over {
            return Ok(match self.briefly(|| sys::wait(running.activity().tid, 0))? {
                Some((tid, status)) => Change::Stopped(tid, status),
                None => Change::Tick,
            });
        }
        // Either signal may be left over from an earlier event.
        loop {
            let signal = self.briefly(|| sys::wait_for_signal(EVENTS))?;
            let tid = running.activity().tid;
            if tid == 0 {
                return Ok(Change::HandedOver);
            }
            if signal.is_none() {
                return Ok(Change::Tick);
            }
            match sys::wait(tid, libc::WNOHANG) {
                Ok((tid, status)) => return Ok(Change::Stopped(tid, status)),
                Err(Errno(libc::EAGAIN)) => {}
                Err(errno) => return Err(errno),
            }
        }
    }

    /// Interrupts the running thread. Returns `None`, with the programs still running, if they have moved on meanwhile.
    fn interrupt(&self, running: &Running<'_>, activity: Activity) -> Result<Option<Waited>, Failure> {
        let tid = activity.tid;
        sys::interrupt(tid);
        let (_, status) = self.wait_in_kernel(tid, tid)?;
        if status != Status::Interrupted {
            return Ok(Some(Waited::Stopped { tid, status, is_interruption_pending: true }));
        }
        if running.activity() == activity && !is_shim_code(sys::registers(tid).rip) {
            return Ok(Some(Waited::Interrupted(tid)));
        }
        sys::resume(tid, Resume::Continue, 0);
        Ok(None)
    }

    /// Waits until no thread runs any more. `pid_of` knows the simulated threads.
    fn wait_for_programs(
        &self,
        running: Running<'_>,
        may_hand_over: bool,
        pid_of: impl Fn(Tid) -> Option<Pid>,
        mut should_interrupt: impl FnMut(Activity, Pid) -> bool,
    ) -> Result<Waited, Failure> {
        let mut blocked = Duration::ZERO;
        let waited = loop {
            let Ok(mut change) = self.next_change(&running, may_hand_over) else {
                return Err(Failure::Lost(running.activity().tid));
            };
            // Only the outside world can change another thread.
            if let Change::Tick = change
                && let Ok((tid, status)) = sys::wait(-1, libc::WNOHANG)
                && pid_of(tid).is_some()
            {
                change = Change::Stopped(tid, status);
            }
            let activity = running.activity();
            match change {
                Change::HandedOver => break Waited::HandedOver,
                Change::Stopped(tid, _) if tid != activity.tid => return Err(Failure::Lost(tid)),
                // An earlier interruption came too late.
                Change::Stopped(tid, Status::Interrupted) => sys::resume(tid, Resume::Continue, 0),
                Change::Stopped(tid, status) => break Waited::Stopped { tid, status, is_interruption_pending: false },
                Change::Tick => {
                    count_blocking(activity.tid, &mut blocked)?;
                    if let Some(pid) = pid_of(activity.tid)
                        && should_interrupt(activity, pid)
                        && let Some(waited) = self.interrupt(&running, activity)?
                    {
                        break waited;
                    }
                }
            }
        };
        running.stopped();
        Ok(waited)
    }

    /// Waits until a thread that was woken without the turn has left the shim, and has stopped at its call.
    fn wait_for_call(&self, running: Running<'_>, tid: Tid) -> Result<(), Failure> {
        loop {
            match self.wait_in_kernel(tid, tid)?.1 {
                Status::Seccomp => break,
                Status::Interrupted => sys::resume(tid, Resume::Continue, 0),
                _ => return Err(Failure::Lost(tid)),
            }
        }
        running.stopped();
        Ok(())
    }
}

impl Context {
    /// Lets the programs run their own code, starting with the thread `tid`, until none runs any more. During a long wait,
    /// `should_interrupt` is asked about the running thread and its process every two ticks.
    pub(super) fn run_programs(
        &mut self,
        tid: Tid,
        should_interrupt: impl FnMut(Activity, Pid) -> bool,
    ) -> Result<Waited, Errno> {
        let may_hand_over = self.kernel.is_shim_enabled && self.process(tid)?.patches.borrow().has_stubs();
        let thread = self.threads.get_mut(&tid).ok_or(Errno(libc::ESRCH))?;
        let running = self.kernel.run(thread.id, || thread.resume(Resume::Continue));
        let pid_of = |tid| self.threads.get(&tid).map(|thread| thread.pid);
        let waited = self.watchdog.wait_for_programs(running, may_hand_over, pid_of, should_interrupt);
        waited.map_err(|failure| self.give_up(failure))
    }

    /// Brings a thread that sleeps in the shim to the seccomp stop of its call.
    pub(super) fn wake_to_stop(&mut self, tid: Tid) -> Result<(), Errno> {
        let id = self.thread(tid)?.id;
        let running = self.kernel.wake(id);
        self.watchdog.wait_for_call(running, tid).map_err(|failure| self.give_up(failure))
    }

    /// Waits for a state change of `target` (-1 for any thread) while `tid` runs only code of Linux, or a single step.
    pub(crate) fn wait_in_kernel(&mut self, target: Tid, tid: Tid) -> Result<(Tid, Status), Errno> {
        self.watchdog.wait_in_kernel(target, tid).map_err(|failure| self.give_up(failure))
    }

    fn give_up(&mut self, failure: Failure) -> Errno {
        match failure {
            Failure::Lost(tid) => self.lost(tid),
            Failure::Blocked(tid, number) => {
                let place = if number < 0 { "the kernel".to_owned() } else { syscall_name(number) };
                self.abort_thread(tid, &format!("blocked in {place} for {MAX_BLOCKED:?} of real time"))
            }
        }
    }

    /// Aborts because of a state change that the supervisor did not cause.
    pub(crate) fn lost(&mut self, tid: Tid) -> Errno {
        self.abort_thread(tid, "was killed or stopped from outside the simulation, possibly for lack of memory")
    }
}
