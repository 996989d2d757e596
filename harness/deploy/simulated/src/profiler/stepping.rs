//! Finds the sites in generated code, in bursts of single steps. Until it runs, it is indistinguishable from data.

use std::collections::BTreeSet;

use duress_blocks::Operation;
use duress_linux::procfs::{self, Mapping};
use duress_program_sim_api::SharedInstruction;
use duress_supervisor::{Context, Nanos, Pid, Tid};

use crate::backtrace::generated;
use crate::backtrace::sites::Site;

/// The number of bursts, and the steps of each. A step takes up to 40 µs in a virtual machine.
const BURSTS: u32 = 4;
const BURST_STEPS: u32 = 15_000;
/// The virtual time before each burst. The first requests run code that no later one does.
const INTERVAL: Nanos = 200_000_000;
const MAX_INSTRUCTION_BYTES: usize = 15;
const LOCK_PREFIX: u8 = 0xf0;

/// The bursts of one process.
pub(super) struct Stepping {
    bursts_left: u32,
    next_burst: Nanos,
    /// Zero between bursts.
    steps_left: u32,
    /// The mappings at the start of the latest burst.
    mappings: Vec<Mapping>,
    decoded: BTreeSet<u64>,
}

impl Stepping {
    pub(super) fn new(now: Nanos) -> Stepping {
        let (mappings, decoded) = Default::default();
        Stepping { bursts_left: BURSTS, next_burst: now + INTERVAL, steps_left: 0, mappings, decoded }
    }

    pub(super) fn begin_burst_if_due(&mut self, cx: &mut Context, pid: Pid) {
        if self.steps_left > 0 || self.bursts_left == 0 || cx.now() < self.next_burst {
            return;
        }
        self.bursts_left -= 1;
        self.mappings = procfs::mappings(pid);
        if generated::is_stable(&self.mappings) {
            self.steps_left = BURST_STEPS;
            cx.set_stepping(pid, true);
        } else {
            self.bursts_left = 0;
        }
    }

    /// Counts a step of a burst. Returns the instruction if it is a new site.
    pub(super) fn add_step(&mut self, cx: &mut Context, tid: Tid) -> Option<Site> {
        self.steps_left = self.steps_left.checked_sub(1)?;
        if self.steps_left == 0 {
            self.next_burst = cx.now() + INTERVAL;
            cx.set_stepping(tid, false);
        }
        let address = cx.registers(tid).rip;
        if !self.decoded.insert(address) || !generated::contains(&self.mappings, address) {
            return None;
        }
        let mut code = [0; 1 + MAX_INSTRUCTION_BYTES];
        cx.read_without_breakpoints(tid, address.wrapping_sub(1), &mut code).ok()?;
        let operation = Operation::decode(&code[1..], address);
        // After a branch past a `lock` prefix, a breakpoint would make the whole instruction an illegal one. The JVM
        // rewrites its calls while they run.
        if code[0] == LOCK_PREFIX || !matches!(operation, Operation::Access(_)) {
            return None;
        }
        let description = SharedInstruction {
            code: generated::place(cx, tid, address)?.to_string(),
            function: None,
            synchronizes: operation.is_atomic(),
            is_own: true,
            repetitions: 1,
        };
        Some(Site { address, operation, description })
    }
}
