//! Hides the CPU's sources of randomness and the core's number from `cpuid`, on CPUs that can trap the instruction.
//! `rdrand`, `rdseed` and `rdpid` cannot be trapped, but programs use them only if `cpuid` lists them.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;

use duress_supervisor::{Context, Pid, Subsystem, Tid};

const CPUID: [u8; 2] = [0x0f, 0xa2];
const ARCH_SET_CPUID: u64 = 0x1012;
/// The subleaf of most leaves is a leftover, so the number of different questions has no bound.
const MAX_ANSWERS: usize = 4096;

/// The subsystem for `cpuid`.
#[derive(Debug, Default)]
pub(crate) struct Cpuid {
    /// Whether the kernel has refused to trap the instruction.
    is_unsupported: bool,
    /// By leaf and subleaf. The real instruction is slow in a virtual machine.
    answers: BTreeMap<(u32, u32), [u32; 4]>,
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

    fn trap(&mut self, cx: &mut Context, tid: Tid, code: &[u8]) -> bool {
        let mut registers = cx.registers(tid);
        if self.is_unsupported || !code.starts_with(&CPUID) {
            return false;
        }
        if self.answers.len() == MAX_ANSWERS {
            self.answers.clear();
        }
        let (leaf, subleaf) = (registers.rax as u32, registers.rcx as u32);
        let answer = self.answers.entry((leaf, subleaf)).or_insert_with(|| masked(leaf, subleaf));
        [registers.rax, registers.rbx, registers.rcx, registers.rdx] = answer.map(u64::from);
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
        // The descriptors of four common caches. Newer CPUs refer to leaf 4 instead, which costs glibc 40 more traps at
        // every start.
        (2, _) if eax != 0 => [0x7d30_2c01, 0xe4, 0, 0],
        // HLE and RTM, whose transactions abort at interrupts, and RDSEED. WAITPKG and RDPID.
        (7, 0) => [eax, ebx & !(1 << 4 | 1 << 11 | 1 << 18), ecx & !(1 << 5 | 1 << 22), edx],
        // The x2APIC ID.
        (0xb | 0x1f | 0x8000_0026, _) => [eax, ebx, ecx, 0],
        // XSAVEC, for which glibc asks for the size of each register set at every start. It then uses XSAVE.
        (0xd, 1) => [eax & !(1 << 1), ebx, ecx, edx],
        // The type of the core.
        (0x1a, _) => [0; 4],
        // The APIC, core and node IDs.
        (0x8000_001e, _) => [0, ebx & !0xff, ecx & !0xff, edx],
        _ => [eax, ebx, ecx, edx],
    }
}
