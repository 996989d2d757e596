//! Follows a thread instruction by instruction, except in hot loops, which run at full speed up to their exits.
//!
//! An address is *hot* once it has been visited more than a given number of times. Every visit of any other address is
//! observed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::breakpoint::{Owner, PUSHF};
use super::patch::is_simulator_memory;
use super::spinner::Position;
use super::watchdog::Waited;
use crate::sys::{self, Registers, SYSCALL, Status};
use crate::{Context, Errno, Tid};

/// The number of consecutive steps at hot addresses after which a loop runs at full speed.
const MIN_STREAK: usize = 16;
const MAX_INSTRUCTION_BYTES: u64 = 15;

/// The reason why a probe ended without finding a spin.
pub(super) enum Progress {
    Computing,
    /// The thread reached a stop of its own. An interruption may be pending.
    Stopped(Status),
    Failed(Errno),
}

impl From<Errno> for Progress {
    fn from(errno: Errno) -> Self {
        Self::Failed(errno)
    }
}

/// The effort that a walk may spend between two restarts.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub steps: usize,
    /// The number of visits above which an address is hot.
    pub visits: usize,
    /// The CPU time at full speed.
    pub time: Duration,
}

/// The successors of an instruction, beyond the one that a step has shown.
enum Branch {
    None,
    Conditional([u64; 2]),
    Return,
    Indirect,
}

/// The length of an instruction's prefixes.
fn prefix_bytes(code: &[u8]) -> usize {
    let is_prefix =
        |byte: &&u8| matches!(byte, 0x26 | 0x2e | 0x36 | 0x3e | 0x40..=0x4f | 0x64..=0x67 | 0xf0 | 0xf2 | 0xf3);
    code.iter().take_while(is_prefix).count()
}

impl Branch {
    fn decode(address: u64, code: &[u8]) -> Branch {
        let prefixes = prefix_bytes(code);
        let conditional = |length: usize, offset: i32| {
            let next = address + (prefixes + length) as u64;
            Branch::Conditional([next, next.wrapping_add_signed(offset.into())])
        };
        match code[prefixes..] {
            [0x70..=0x7f | 0xe0..=0xe3, offset, ..] => conditional(2, (offset as i8).into()),
            [0x0f, 0x80..=0x8f, a, b, c, d, ..] => conditional(6, i32::from_le_bytes([a, b, c, d])),
            [0xc2 | 0xc3, ..] => Branch::Return,
            // An entry of the global offset table has one target.
            [0xff, 0x15 | 0x25, ..] => Branch::None,
            [0xff, operand, ..] if (2..=5).contains(&(operand >> 3 & 7)) => Branch::Indirect,
            _ => Branch::None,
        }
    }
}

pub(super) struct Walk {
    tid: Tid,
    remaining: Limits,
    pub position: Position,
    previous_ip: u64,
    /// The number of observed arrivals at each address.
    pub visits: BTreeMap<u64, usize>,
    /// The addresses since the last one that was not hot.
    body: BTreeSet<u64>,
    streak: usize,
    /// The return addresses of all calls so far.
    returns: BTreeSet<u64>,
}

impl Walk {
    pub(super) fn new(tid: Tid, remaining: Limits) -> Walk {
        let position = Position::of(sys::registers(tid));
        let (visits, body, returns) = Default::default();
        Walk { tid, remaining, position, previous_ip: 0, visits, body, streak: 0, returns }
    }

    /// Forgets the visits so far.
    pub(super) fn restart(&mut self, limits: Limits) {
        self.remaining = limits;
        self.visits.clear();
    }

    /// Runs one instruction, or the rest of a hot loop.
    pub(super) fn advance(&mut self, cx: &mut Context) -> Result<(), Progress> {
        self.remaining.steps = self.remaining.steps.checked_sub(1).ok_or(Progress::Computing)?;
        let ip = self.position.ip;
        let mut exits = None;
        if self.visits.get(&ip).is_none_or(|&visits| visits <= self.remaining.visits) {
            self.body.clear();
            self.streak = 0;
        } else if self.body.insert(ip) || self.streak < MIN_STREAK || ip == self.previous_ip {
            // An instruction with a `rep` prefix follows itself, and has not shown its successor yet.
            self.streak += 1;
        } else {
            (exits, self.streak) = (self.exits(cx), 0);
        }
        match exits {
            Some(exits) => self.run_to(cx, &exits)?,
            None => self.step(cx)?,
        }
        (self.previous_ip, self.position) = (ip, Position::of(sys::registers(self.tid)));
        *self.visits.entry(self.position.ip).or_default() += 1;
        Ok(())
    }

    fn step(&mut self, cx: &mut Context) -> Result<(), Progress> {
        let Position { ip, sp: Reverse(sp), .. } = self.position;
        // Both instructions would reveal the trap flag, and a call may change state in the kernel.
        if is_simulator_memory(ip) || matches!(cx.get(self.tid, ip), Ok(SYSCALL | [PUSHF, _]) | Err(_)) {
            return Err(Progress::Computing);
        }
        if let Some(status) = cx.step(self.tid)? {
            return Err(Progress::Stopped(status));
        }
        let Registers { rip, rsp, .. } = sys::registers(self.tid);
        if rsp == sp.wrapping_sub(8) {
            let is_return = |pushed: &u64| *pushed != rip && (ip + 1..=ip + MAX_INSTRUCTION_BYTES).contains(pushed);
            self.returns.extend(cx.get(self.tid, rsp).ok().filter(is_return));
        }
        Ok(())
    }

    /// The addresses at which the thread can leave the body, if all of them are known and can take a breakpoint.
    fn exits(&self, cx: &Context) -> Option<BTreeSet<u64>> {
        let mut successors = BTreeSet::new();
        let mut behind_prefixes = BTreeSet::new();
        for &address in &self.body {
            let code = cx.get::<[u8; MAX_INSTRUCTION_BYTES as usize]>(self.tid, address).ok()?;
            behind_prefixes.extend(address + 1..=address + prefix_bytes(&code) as u64);
            match Branch::decode(address, &code) {
                Branch::None => {}
                Branch::Conditional(targets) => successors.extend(targets),
                Branch::Return => successors.extend(&self.returns),
                Branch::Indirect => return None,
            }
        }
        // glibc branches past a `lock` prefix. A breakpoint there would make the whole instruction an illegal one.
        Some(&successors - &self.body).filter(|exits| exits.is_disjoint(&behind_prefixes))
    }

    fn run_to(&mut self, cx: &mut Context, exits: &BTreeSet<u64>) -> Result<(), Progress> {
        let tid = self.tid;
        let mask = sys::signal_mask(self.tid);
        // A thread that escapes, as by `longjmp`, must not hand its turn over.
        let is_shim_enabled = std::mem::take(&mut cx.kernel.is_shim_enabled);
        let inserted = exits.iter().try_for_each(|&exit| cx.insert_breakpoint(tid, exit, Owner::Probe));
        let result = inserted.map_err(|_| Progress::Computing).and_then(|()| self.await_exit(cx, exits));
        cx.kernel.is_shim_enabled = is_shim_enabled;
        exits.iter().try_for_each(|&exit| cx.remove_breakpoint(tid, exit, Owner::Probe))?;
        result?;
        cx.load_registers(tid, false)?;
        cx.undo_fault(tid)?;
        cx.thread_mut(tid)?.store_registers();
        sys::set_signal_mask(tid, mask);
        Ok(())
    }

    fn await_exit(&mut self, cx: &mut Context, exits: &BTreeSet<u64>) -> Result<(), Progress> {
        let tid = self.tid;
        let pid = cx.thread(self.tid)?.pid;
        let deadline = sys::cpu_time(pid) + self.remaining.time;
        loop {
            let waited = cx.run_programs(tid, |_, pid| sys::cpu_time(pid) >= deadline)?;
            self.remaining.time = deadline.saturating_sub(sys::cpu_time(pid));
            let is_at_exit = exits.contains(&sys::registers(tid).rip);
            match waited {
                Waited::Stopped { status: Status::Signal(libc::SIGSEGV), .. } if is_at_exit => return Ok(()),
                Waited::Stopped { status, .. } => return Err(Progress::Stopped(status)),
                // The fault may be pending already.
                Waited::Interrupted(_) if is_at_exit => {}
                Waited::Interrupted(_) => return Err(Progress::Computing),
                Waited::HandedOver => unreachable!("the shim is disabled"),
            }
        }
    }
}
