//! The goroutines that wait for other goroutines. They have no thread, so only Go's list of all goroutines leads to them.

use std::collections::BTreeSet;

use duress_core::history::fault_details::StackFrame;
use duress_stream::GoroutineWait;
use duress_supervisor::{Context, Pid};
use gimli::X86_64;

use super::Memory;
use crate::backtrace::names::is_standard_library;
use crate::backtrace::unwind::{Registers, Unwinder};
use crate::coverage::is_own_library;

/// The limit on the goroutines that are examined, and on those with different stacks that are described.
const MAX_GOROUTINES: u64 = 10_000;
const MAX_STACKS: usize = 12;
/// This many return addresses decide whether two goroutines wait at the same place.
const COMPARED_FRAMES: usize = 8;

/// A blocked goroutine, with the frames of the program's own code.
pub(crate) struct Goroutine {
    pub(crate) wait: GoroutineWait,
    pub(crate) stack: Vec<StackFrame>,
}

/// One goroutine for each place at which some wait, those that wait for a lock first. A stripped program has none. A
/// goroutine in a `select` is left out, because that is how most servers wait for work.
pub(in crate::backtrace) fn blocked(unwinder: &mut Unwinder, cx: &Context, pid: Pid) -> Vec<Goroutine> {
    let memory = Memory { cx, tid: pid };
    let names = ["runtime.allgs", "runtime.semacquire1", "runtime.chansend", "runtime.chanrecv"];
    let Some([all, lock, send, receive]) = unwinder.symbols(pid, &is_own_library, names) else { return Vec::new() };
    // The linker drops this function from a program that has no `sync.Cond`.
    let [condition] = unwinder.symbols(pid, &is_own_library, ["sync.runtime_notifyListWait"]).unwrap_or_default();
    let waits = [
        (lock, GoroutineWait::Lock),
        (send, GoroutineWait::Send),
        (receive, GoroutineWait::Receive),
        (condition, GoroutineWait::Condition),
    ];

    let [list, length] = memory.get::<[u64; 2]>(all.start, 0).unwrap_or_default();
    let mut places = BTreeSet::new();
    let mut found = Vec::new();
    for index in 0..length.min(MAX_GOROUTINES) {
        let Some(registers) = memory.pointer(list, 8 * index).and_then(|g| saved_registers(memory, g)) else {
            continue;
        };
        // The innermost function is `gopark`.
        let callers = return_addresses(memory, registers[&X86_64::RBP]);
        let Some(first) = callers.first() else { continue };
        if let Some((_, wait)) = waits.iter().find(|(function, _)| function.contains(first))
            && places.insert(callers)
        {
            found.push((*wait, registers));
        }
    }
    found.sort_by_key(|(wait, _)| *wait);

    let mut goroutines = Vec::new();
    for (mut wait, registers) in found.into_iter().take(MAX_STACKS) {
        let mut stack = unwinder.stack_of_goroutine(cx, pid, registers);
        if stack.iter().any(|frame| frame.function == "sync.(*WaitGroup).Wait") {
            wait = GoroutineWait::WaitGroup;
        }
        stack.retain(|frame| !is_standard_library(&frame.function, true));
        if !stack.is_empty() {
            goroutines.push(Goroutine { wait, stack });
        }
    }
    goroutines
}

/// The registers of a goroutine that is not running, from `g.sched` in `runtime/runtime2.go`.
fn saved_registers(memory: Memory<'_>, goroutine: u64) -> Option<Registers> {
    let [low, high, _, _, _, _, _, sp, pc, _, _, _, new_bp, old_bp] = memory.get::<[u64; 14]>(goroutine, 0)?;
    // Go 1.25 has removed a field before the frame pointer. The other word is 0 in either layout.
    let bp = [new_bp, old_bp].into_iter().find(|bp| sp != 0 && (low..high).contains(bp))?;
    Some([(X86_64::RA, pc), (X86_64::RSP, sp), (X86_64::RBP, bp)].into())
}

fn return_addresses(memory: Memory<'_>, mut frame: u64) -> Vec<u64> {
    let mut addresses = Vec::new();
    while addresses.len() < COMPARED_FRAMES
        && let Some([outer, address]) = memory.get::<[u64; 2]>(frame, 0)
    {
        addresses.push(address);
        frame = outer;
    }
    addresses
}
