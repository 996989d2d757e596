//! The virtual CPU, on hosts that can trap `cpuid`: one Broadwell core with x86-64-v3, AES, PCLMULQDQ and ADX.
//!
//! `rdrand`, `rdseed` and `rdpid` cannot be trapped, but programs use them only if `cpuid` lists them. See `CPUID` in volume 2
//! of Intel's manual.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;

use duress_supervisor::{Context, Emulated, Pid, Subsystem, Tid};

const CPUID: [u8; 2] = [0x0f, 0xa2];
const ARCH_SET_CPUID: u64 = 0x1012;
/// The subleaf of most leaves is a leftover, so the number of different questions has no bound.
const MAX_ANSWERS: usize = 4096;

const MAX_LEAF: u32 = 0xd;
const MAX_EXTENDED_LEAF: u32 = 0x8000_0008;
/// Family 6, model 0x3d, stepping 2.
const SIGNATURE: u32 = 0x0003_06d2;
/// The name, in the three leaves from 0x8000_0002.
const BRAND: &[u8; 48] = b"Simulated CPU @ 2.00GHz\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
/// In ECX of leaf 1: SSE3, PCLMULQDQ, SSSE3, FMA, CX16, SSE4.1, SSE4.2, MOVBE, POPCNT, AES, XSAVE, OSXSAVE, AVX and F16C.
const FEATURES: u32 = bits(&[0, 1, 9, 12, 13, 19, 20, 22, 23, 25, 26, 27, 28, 29]);
/// In EDX of leaf 1: the features of every x86-64 CPU, up to SSE2.
const BASELINE_FEATURES: u32 = 0x078b_fbff;
/// In EBX of leaf 7: BMI1, AVX2, BMI2 and ADX.
const STRUCTURED_FEATURES: u32 = bits(&[3, 5, 8, 19]);
/// In ECX of leaf 0x8000_0001: LAHF, LZCNT and PREFETCHW. In EDX: SYSCALL, NX, RDTSCP and long mode.
const EXTENDED_FEATURES: [u32; 2] = [bits(&[0, 5, 8]), bits(&[11, 20, 27, 29])];
/// The type, the level, the ways and the sets of each cache. A line has 64 bytes.
const CACHES: [[u32; 4]; 4] = [[1, 1, 8, 64], [2, 1, 8, 64], [3, 2, 8, 4_096], [3, 3, 16, 8_192]];

const fn bits(positions: &[u32]) -> u32 {
    match positions {
        [] => 0,
        [first, rest @ ..] => 1 << *first | bits(rest),
    }
}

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

    fn emulate(&mut self, cx: &mut Context, tid: Tid, code: &[u8]) -> Option<Emulated> {
        let mut registers = cx.registers(tid);
        if self.is_unsupported || !code.starts_with(&CPUID) {
            return None;
        }
        if self.answers.len() == MAX_ANSWERS {
            self.answers.clear();
        }
        let leaf = registers.rax as u32;
        let subleaf = registers.rcx as u32;
        let answer = self.answers.entry((leaf, subleaf)).or_insert_with(|| answer(leaf, subleaf));
        [registers.rax, registers.rbx, registers.rcx, registers.rdx] = answer.map(u64::from);
        registers.rip += CPUID.len() as u64;
        cx.set_registers(tid, registers);
        Some(Emulated::Hidden)
    }
}

/// The registers EAX, EBX, ECX and EDX after `cpuid`. A feature that the host lacks is not listed.
fn answer(leaf: u32, subleaf: u32) -> [u32; 4] {
    let CpuidResult { eax, ebx, ecx, edx } = __cpuid_count(leaf, subleaf);
    let word = u32::from_le_bytes;
    match (leaf, subleaf) {
        (0, _) => [MAX_LEAF, word(*b"Genu"), word(*b"ntel"), word(*b"ineI")],
        // One logical processor with the ID 0, and cache lines of 8 words.
        (1, _) => [SIGNATURE, 0x0001_0800, ecx & FEATURES, edx & BASELINE_FEATURES],
        // The descriptors of the caches. Without them, glibc asks for leaf 4 another 40 times at every start.
        (2, _) => [0x7d30_2c01, 0xe4, 0, 0],
        (4, 0..4) => {
            let [kind, level, ways, sets] = CACHES[subleaf as usize];
            [kind | level << 5 | 1 << 8, (ways - 1) << 22 | 63, sets - 1, 0]
        }
        (7, 0) => [0, ebx & STRUCTURED_FEATURES, 0, 0],
        // Only XSAVEOPT. With XSAVEC, glibc asks for the size of each register set at every start.
        (0xd, 1) => [eax & 1, 0, 0, 0],
        // `xsave` stores all of the host's registers, so the layout of its area must be the real one.
        (0xd, _) => [eax, ebx, ecx, edx],
        (0x8000_0000, _) => [MAX_EXTENDED_LEAF, 0, 0, 0],
        (0x8000_0001, _) => [0, 0, ecx & EXTENDED_FEATURES[0], edx & EXTENDED_FEATURES[1]],
        (0x8000_0002..=0x8000_0004, _) => {
            let words = &BRAND.as_chunks::<4>().0[4 * (leaf - 0x8000_0002) as usize..];
            [words[0], words[1], words[2], words[3]].map(word)
        }
        // The second-level cache: 2,048 KiB in 8 ways.
        (0x8000_0006, _) => [0, 0, 2_048 << 16 | 6 << 12 | 64, 0],
        // The time-stamp counter has a constant rate.
        (0x8000_0007, _) => [0, 0, 0, 1 << 8],
        // Addresses have 40 physical and 48 virtual bits.
        (0x8000_0008, _) => [48 << 8 | 40, 0, 0, 0],
        _ => [0; 4],
    }
}
