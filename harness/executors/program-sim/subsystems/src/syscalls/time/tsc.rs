//! The time-stamp counter. `rdtsc` and `rdtscp` raise `SIGSEGV` and are emulated.

use duress_supervisor::{Context, Emulated, Pid, Subsystem, Tid};

use super::clocks::UPTIME;
use crate::syscalls::machine::CPU_GHZ;
use crate::syscalls::results::checked;

const RDTSC: [u8; 2] = [0x0f, 0x31];
const RDTSCP: [u8; 3] = [0x0f, 0x01, 0xf9];

/// The subsystem for the time-stamp counter.
#[derive(Debug)]
pub(crate) struct TimeStampCounter;

impl Subsystem for TimeStampCounter {
    fn name(&self) -> &'static str {
        "tsc"
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        // All other processes inherit the setting.
        let enable = [libc::PR_SET_TSC as u64, libc::PR_TSC_SIGSEGV as u64, 0, 0, 0, 0];
        if pid == cx.controller()
            && let Err(error) = checked(cx.execute(pid, libc::SYS_prctl, enable))
        {
            cx.abort(format!("cannot trap the rdtsc instruction: {error}"));
        }
    }

    fn emulate(&mut self, cx: &mut Context, tid: Tid, code: &[u8]) -> Option<Emulated> {
        let mut registers = cx.registers(tid);
        if code.starts_with(&RDTSC) {
            registers.rip += RDTSC.len() as u64;
        } else if code.starts_with(&RDTSCP) {
            registers.rip += RDTSCP.len() as u64;
            registers.rcx = 0;
        } else {
            return None;
        }
        let cycles = cx.now().wrapping_add(UPTIME).wrapping_mul(CPU_GHZ);
        (registers.rdx, registers.rax) = (cycles >> 32, cycles & 0xffff_ffff);
        cx.set_registers(tid, registers);
        Some(Emulated::ClockRead)
    }
}
