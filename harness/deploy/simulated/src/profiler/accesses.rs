//! Follows the sites that the threads of one process execute, and notes those that access shared memory.
//!
//! Memory is shared if two threads have accessed it, and one has written to it. As in DataCollider (Erickson et al., OSDI
//! 2010), locks are not interpreted: a preemption at a properly locked access only wastes a try.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use duress_blocks::{MemoryAccess, Operation};
use duress_program_sim_api::SharedInstruction;
use duress_supervisor::{Context, Tid, is_simulator_memory};

use crate::backtrace::sites::Site;

/// An address within this distance above the stack pointer is a local variable.
const FRAME_BYTES: u64 = 4096;
/// The limit on the instructions of a word that is not known to be shared.
const MAX_ACCESSORS: usize = 32;

struct Executions {
    site: Site,
    accesses_shared_memory: bool,
    count: u32,
    /// The number of turns with an execution. A turn lasts from one stop of the simulation to the next.
    turns: u32,
    /// The number of stops before the latest execution.
    latest_turn: u64,
}

/// Eight bytes of memory.
struct Word {
    first_thread: Tid,
    has_several_threads: bool,
    is_written: bool,
    /// The instructions that have accessed it while it was not known to be shared.
    accessors: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Accesses {
    /// By their addresses.
    sites: BTreeMap<u64, Executions>,
    words: HashMap<u64, Word>,
    /// The threads that have executed a site.
    threads: BTreeSet<Tid>,
}

impl Accesses {
    pub(super) fn add_site(&mut self, site: Site) {
        let executions = Executions { site, accesses_shared_memory: false, count: 0, turns: 0, latest_turn: 0 };
        self.sites.insert(executions.site.address, executions);
    }

    /// Notes the instruction that a thread is about to execute. Returns the number of its executions, if it is a site.
    pub(super) fn add_execution(&mut self, cx: &Context, tid: Tid) -> Option<u32> {
        let registers = cx.registers(tid);
        let executions = self.sites.get_mut(&registers.rip)?;
        self.threads.insert(tid);
        executions.count += 1;
        if executions.latest_turn != cx.stops() {
            executions.latest_turn = cx.stops();
            executions.turns += 1;
        }
        let count = executions.count;
        if let Operation::Access(access) = executions.site.operation {
            self.add_access(tid, &access, &registers);
        }
        Some(count)
    }

    fn add_access(&mut self, tid: Tid, access: &MemoryAccess, registers: &libc::user_regs_struct) {
        let libc::user_regs_struct { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, rip, .. } = *registers;
        let libc::user_regs_struct { r8, r9, r10, r11, r12, r13, r14, r15, .. } = *registers;
        let target = access.address(&[rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15]);
        if target.wrapping_sub(rsp) < FRAME_BYTES || is_simulator_memory(target) {
            return;
        }
        let new = || Word { first_thread: tid, has_several_threads: false, is_written: false, accessors: Vec::new() };
        let word = self.words.entry(target / 8).or_insert_with(new);
        word.has_several_threads |= tid != word.first_thread;
        word.is_written |= access.is_write;
        if word.accessors.len() < MAX_ACCESSORS && !word.accessors.contains(&rip) {
            word.accessors.push(rip);
        }
        if word.has_several_threads && word.is_written {
            for address in word.accessors.drain(..) {
                self.sites.entry(address).and_modify(|executions| executions.accesses_shared_memory = true);
            }
        }
    }

    /// The executed sites that synchronize or have accessed shared memory. There are none if only one thread has run.
    pub(super) fn into_shared(self) -> Vec<SharedInstruction> {
        let mut shared = Vec::new();
        if self.threads.len() < 2 {
            return shared;
        }
        for Executions { site, accesses_shared_memory, count, turns, .. } in self.sites.into_values() {
            if turns > 0 && (accesses_shared_memory || site.description.synchronizes) {
                shared.push(SharedInstruction { repetitions: count / turns, ..site.description });
            }
        }
        shared
    }
}
