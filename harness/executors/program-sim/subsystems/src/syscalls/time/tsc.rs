//! The time-stamp counter. `rdtsc` and `rdtscp` raise `SIGSEGV` and are emulated.

use std::collections::BTreeMap;

use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem, Tid};

use super::clocks::UPTIME;
use crate::syscalls::machine::CPU_GHZ;
use crate::syscalls::procfs;
use crate::syscalls::results::checked;

const RDTSC: [u8; 2] = [0x0f, 0x31];
const RDTSCP: [u8; 3] = [0x0f, 0x01, 0xf9];

/// The subsystem for the time-stamp counter.
#[derive(Debug, Default)]
pub(crate) struct TimeStampCounter {
    /// The `struct sigaction` of each process that has a permanent handler for `SIGSEGV`.
    handlers: BTreeMap<Pid, [u64; 4]>,
}

impl TimeStampCounter {
    /// Undoes the effect of a trap while `SIGSEGV` was blocked: the kernel unblocks it and removes its handler.
    fn restore_handler(&self, cx: &mut Context, tid: Tid) -> Result<(), Errno> {
        let Some(action) = cx.pid(tid).and_then(|pid| self.handlers.get(&pid)) else { return Ok(()) };
        if procfs::is_in_signal_sets(tid, &["SigCgt"], libc::SIGSEGV) {
            return Ok(());
        }
        let scratch = cx.scratch(tid, size_of_val(action));
        cx.put(tid, scratch, action)?;
        checked(cx.execute(tid, libc::SYS_rt_sigaction, [libc::SIGSEGV as u64, scratch, 0, 8, 0, 0]))?;
        cx.put(tid, scratch, &(1_u64 << (libc::SIGSEGV - 1)))?;
        checked(cx.execute(tid, libc::SYS_rt_sigprocmask, [libc::SIG_BLOCK as u64, scratch, 0, 8, 0, 0])).map(drop)
    }
}

impl Subsystem for TimeStampCounter {
    fn name(&self) -> &'static str {
        "tsc"
    }

    fn rules(&self) -> Vec<Rule> {
        vec![Rule::StopIf(libc::SYS_rt_sigaction, 0, libc::SIGSEGV as u32)]
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if call.args[0] as i32 == libc::SIGSEGV
            && let Ok(action @ [handler, flags, ..]) = cx.get::<[u64; 4]>(call.tid, call.args[1])
        {
            match handler > libc::SIG_IGN as u64 && flags as i32 & libc::SA_RESETHAND == 0 {
                true => self.handlers.insert(call.pid, action),
                false => self.handlers.remove(&call.pid),
            };
        }
        Ok(Outcome::Next)
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.handlers.remove(&pid);
        // All other processes inherit the setting.
        let enable = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0];
        if pid == cx.controller()
            && let Err(error) = checked(cx.execute(pid, libc::SYS_prctl, enable))
        {
            cx.abort(format!("cannot trap the rdtsc instruction: {error}"));
        }
    }

    fn fork(&mut self, _cx: &mut Context, parent: Pid, child: Pid) {
        if let Some(&action) = self.handlers.get(&parent) {
            self.handlers.insert(child, action);
        }
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.handlers.remove(&pid);
    }

    fn trap(&mut self, cx: &mut Context, tid: Tid) -> bool {
        let mut registers = cx.registers(tid);
        if cx.get(tid, registers.rip) == Ok(RDTSC) {
            registers.rip += RDTSC.len() as u64;
        } else if cx.get(tid, registers.rip) == Ok(RDTSCP) {
            registers.rip += RDTSCP.len() as u64;
            registers.rcx = 0;
        } else {
            return false;
        }
        let cycles = cx.now().wrapping_add(UPTIME).wrapping_mul(CPU_GHZ);
        (registers.rdx, registers.rax) = (cycles >> 32, cycles & 0xffff_ffff);
        cx.set_registers(tid, registers);
        if let Err(error) = self.restore_handler(cx, tid) {
            cx.abort(format!("cannot restore the SIGSEGV handler of thread {tid} after rdtsc: {error}"));
        }
        true
    }
}
