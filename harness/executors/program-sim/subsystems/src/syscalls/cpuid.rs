//! Hides the CPU's sources of randomness and the core's number from `cpuid`, on CPUs that can trap the instruction.
//! `rdrand`, `rdseed` and `rdpid` cannot be trapped, but programs use them only if `cpuid` lists them.

use std::arch::x86_64::{__cpuid_count, CpuidResult};

use duress_supervisor::{Context, Pid, Subsystem, Tid};

const CPUID: [u8; 2] = [0x0f, 0xa2];
const ARCH_SET_CPUID: u64 = 0x1012;

/// The subsystem for `cpuid`.
#[derive(Debug, Default)]
pub(crate) struct Cpuid {
    /// Whether the kernel has refused to trap the instruction.
    is_unsupported: bool,
}

impl Subsystem for Cpuid {
    fn name(&self) -> &'static str {
        "cpuid"
    }

    /// Threads and child processes inherit the trap, but `execve` resets it.
    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.is_unsupported =
            self.is_unsupported || cx.execute(pid, libc::SYS_arch_prctl, [ARCH_SET_CPUID, 0, 0, 0, 0, 0]) < 0;
    }

    fn trap(&mut self, cx: &mut Context, tid: Tid) -> bool {
        let mut registers = cx.registers(tid);
        if self.is_unsupported || cx.get(tid, registers.rip) != Ok(CPUID) {
            return false;
        }
        [registers.rax, registers.rbx, registers.rcx, registers.rdx] =
            masked(registers.rax as u32, registers.rcx as u32).map(u64::from);
        registers.rip += CPUID.len() as u64;
        cx.set_registers(tid, registers);
        true
    }
}

/// The CPU's answer without the bits that vary; see `CPUID` in volume 2 of Intel's manual and volume 3 of AMD's.
fn masked(leaf: u32, subleaf: u32) -> [u32; 4] {
    let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
    match (leaf, subleaf) {
        // The APIC ID and RDRAND.
        (1, _) => [eax, ebx & 0x00ff_ffff, ecx & !(1 << 30), edx],
        // HLE and RTM, whose transactions abort at interrupts, and RDSEED. WAITPKG and RDPID.
        (7, 0) => [eax, ebx & !(1 << 4 | 1 << 11 | 1 << 18), ecx & !(1 << 5 | 1 << 22), edx],
        // The x2APIC ID.
        (0xb | 0x1f | 0x8000_0026, _) => [eax, ebx, ecx, 0],
        // The type of the core.
        (0x1a, _) => [0; 4],
        // The APIC, core and node IDs.
        (0x8000_001e, _) => [0, ebx & !0xff, ecx & !0xff, edx],
        _ => [eax, ebx, ecx, edx],
    }
}
