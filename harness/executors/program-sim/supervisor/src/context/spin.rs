//! Runs a thread's own code, and detects loops that wait for another thread without making a system call.
//!
//! A thread that computes for long is interrupted and single-stepped. If its registers and memory return to an earlier
//! state, it would loop forever, so the number of iterations so far has left no trace. The thread is then stepped to a
//! canonical point of the loop and descheduled. Any other thread continues unchanged. Either way, the real moment of
//! the interruption does not affect the simulation.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::memory::PAGE;
use super::signals::bit;
use super::thread::NO_CALL;
use crate::plain::{bytes_of, bytes_of_mut};
use crate::sys::{self, Registers, Resume, SYSCALL, Status};
use crate::{Context, Errno, Tid, procfs};

/// The CPU time before the first probe, and that probe's length in instructions. Both double with each probe, so that
/// probing slows a long computation by a constant fraction.
const FIRST_PROBE: (Duration, usize) = (Duration::from_millis(20), 128);
/// The trap and resume flags, which depend on how the thread was stopped.
const DEBUG_FLAGS: u64 = 1 << 8 | 1 << 16;

/// The reason why a thread stopped running its own code.
#[derive(Clone, Copy)]
pub(crate) enum Stop {
    Call,
    Signal(i32),
    Spin,
}

/// The reason why a probe ended without finding a spin.
enum Progress {
    Computing,
    /// The thread reached a stop of its own.
    Stopped(Status),
    Failed(Errno),
}

impl From<Errno> for Progress {
    fn from(errno: Errno) -> Self {
        Self::Failed(errno)
    }
}

impl Context {
    /// Resumes a thread and waits for its next stop.
    pub(crate) fn run_until_stop(&mut self, tid: Tid) -> Result<Stop, Errno> {
        let thread = self.thread_mut(tid)?;
        let pid = thread.pid;
        thread.resume(Resume::Continue);
        let (mut next_probe, mut steps) = FIRST_PROBE;
        let (mut blocked, mut used, mut started) = (Duration::ZERO, Duration::ZERO, None);
        let mut interrupting = false;
        let status = loop {
            match self.wait_briefly(tid, tid, &mut blocked)? {
                None => {
                    let cpu_time = sys::cpu_time(pid);
                    used = cpu_time.saturating_sub(*started.get_or_insert(cpu_time));
                    if !interrupting && used >= next_probe.min(self.spin_limit) {
                        interrupting = true;
                        sys::interrupt(tid);
                    }
                }
                Some((_, Status::Interrupted)) => {
                    if std::mem::take(&mut interrupting) {
                        match self.probe(tid, steps) {
                            Ok(()) => break Status::Interrupted,
                            Err(Progress::Stopped(status)) => break status,
                            Err(Progress::Failed(errno)) => return Err(errno),
                            Err(Progress::Computing) if used >= self.spin_limit => return Err(self.abort_spin(tid)),
                            Err(Progress::Computing) => (next_probe, steps) = (next_probe * 2, steps * 2),
                        }
                    }
                    sys::resume(tid, Resume::Continue, 0);
                }
                Some((_, status)) => break status,
            }
        };
        let thread = self.thread_mut(tid)?;
        thread.registers = sys::registers(tid);
        match status {
            Status::Seccomp => {
                thread.at_entry = true;
                if interrupting {
                    // The interruption came too late, and could make the call fail with EINTR. Any stop clears it.
                    self.leave_entry(tid);
                }
                Ok(Stop::Call)
            }
            Status::Signal(signal) => Ok(Stop::Signal(signal)),
            Status::Interrupted => Ok(Stop::Spin),
            Status::Dead(status) if libc::WTERMSIG(status) == libc::SIGSYS => {
                Err(self.abort_thread(tid, "made an unsupported 32-bit system call"))
            }
            _ => Err(self.lost(tid)),
        }
    }

    fn abort_spin(&mut self, tid: Tid) -> Errno {
        let address = sys::registers(tid).rip;
        let maps = self.maps(tid);
        let mut mappings = maps.lines().filter_map(procfs::Mapping::parse);
        let file = mappings.find(|mapping| mapping.range.contains(&address) && !mapping.path.is_empty());
        let file = file.map(|file| format!(" ({}+{:#x})", file.path, file.file_offset(address))).unwrap_or_default();
        let limit = self.spin_limit;
        let predicate = format!(
            "ran for {limit:?} of CPU time without a simulated system call, at address {address:#x}{file}; a spin loop \
             that changes registers or memory cannot be simulated"
        );
        self.abort_thread(tid, &predicate)
    }

    /// Succeeds if an interrupted thread spins, and leaves it at the loop's canonical point.
    fn probe(&mut self, tid: Tid, steps: usize) -> Result<(), Progress> {
        if sys::registers(tid).orig_rax != NO_CALL {
            return Err(Progress::Computing);
        }
        // A step raises SIGTRAP. If the signal were blocked, the kernel would reset its handler.
        let mask = sys::signal_mask(tid);
        sys::set_signal_mask(tid, mask & !bit(libc::SIGTRAP));
        let result = self.find_cycle(tid, steps);
        sys::set_signal_mask(tid, mask);
        result
    }

    fn find_cycle(&mut self, tid: Tid, steps: usize) -> Result<(), Progress> {
        let states = self.step(tid, steps)?;
        let period = period(&states).ok_or(Progress::Computing)?;
        let before = self.memory_hash(tid)?;
        let cycle = self.step(tid, period)?;
        if !states.ends_with(&cycle) || self.memory_hash(tid)? != before {
            return Err(Progress::Computing);
        }
        self.step(tid, least_rotation(&cycle) + 1).map(drop)
    }

    /// Runs `count` instructions, and returns a hash of the registers after each.
    fn step(&mut self, tid: Tid, count: usize) -> Result<Vec<u64>, Progress> {
        const PUSHF: u8 = 0x9c;
        let mut states = Vec::new();
        let mut registers = sys::registers(tid);
        for _ in 0..count {
            // Both instructions would reveal the trap flag, and a call may change state in the kernel.
            if matches!(self.get(tid, registers.rip), Ok(SYSCALL | [PUSHF, _]) | Err(_)) {
                return Err(Progress::Computing);
            }
            sys::resume(tid, Resume::Step, 0);
            match self.wait_in_kernel(tid, tid)?.1 {
                Status::Signal(libc::SIGTRAP) if sys::signal_info(tid)[2] == libc::TRAP_TRACE => {}
                Status::Interrupted => return Err(Progress::Computing),
                status => return Err(Progress::Stopped(status)),
            }
            registers = sys::registers(tid);
            states.push(xxh3_64(bytes_of(&Registers { eflags: registers.eflags & !DEBUG_FLAGS, ..registers })));
        }
        Ok(states)
    }

    /// Hashes a thread's floating-point registers and the writable pages that its process has touched.
    fn memory_hash(&self, tid: Tid) -> Result<u64, Progress> {
        const PRESENT_OR_SWAPPED: u64 = 0b11 << 62;
        let pagemap = File::open(format!("/proc/{tid}/pagemap")).map_err(|_| Progress::Computing)?;
        let mut hash = xxh3_64(&sys::float_registers(tid)?);
        let (mut entries, mut page) = ([0u64; 512], [0; PAGE as usize]);
        for mapping in procfs::mappings(tid).into_iter().filter(|mapping| mapping.writable) {
            for (index, address) in mapping.range.step_by(page.len()).enumerate() {
                let slot = index % entries.len();
                if slot == 0 {
                    pagemap.read_at(bytes_of_mut(&mut entries), address / PAGE * 8).map_err(|_| Progress::Computing)?;
                }
                if entries[slot] & PRESENT_OR_SWAPPED != 0 && self.read(tid, address, &mut page).is_ok() {
                    hash = xxh3_64_with_seed(&page, hash);
                }
            }
        }
        Ok(hash)
    }
}

/// The shortest period of a sequence that repeats at least twice.
fn period(states: &[u64]) -> Option<usize> {
    (1..=states.len() / 2).find(|&period| states.starts_with(&states[period..]))
}

/// The start of the lexicographically least rotation. The least element alone could occur twice in the cycle.
fn least_rotation(cycle: &[u64]) -> usize {
    let rotation = |start: usize| cycle[start..].iter().chain(&cycle[..start]);
    (0..cycle.len()).min_by(|&a, &b| rotation(a).cmp(rotation(b))).unwrap_or(0)
}
