//! The shim's main loop. Only the freestanding image contains it.

use core::arch::{asm, global_asm};
use core::mem::offset_of;
use core::ptr::null;
use core::sync::atomic::{AtomicU32, Ordering};

use super::local::{Local, execute};
use super::{BASE, COPY, COPY_FAULT, DOORBELL, ENTRY, KERNEL_OFFSET};
use crate::Maybe::Just;
use crate::{Errno, Kernel, Next, Outcome, ThreadId};

global_asm!(
    include_str!("entry.s"),
    kernel_bytes = const size_of::<Kernel>(),
    copy = const COPY - BASE,
    copy_fault = const COPY_FAULT - BASE,
    entry = const ENTRY - BASE,
    stack_top = const KERNEL_OFFSET,
    supervisor = const KERNEL_OFFSET as usize + offset_of!(Kernel, supervisor),
    running = const KERNEL_OFFSET as usize + offset_of!(Kernel, running),
    relay = const KERNEL_OFFSET as usize + offset_of!(Kernel, relay),
    doorbell = const DOORBELL,
    run = sym run,
);

/// The registers that the entry code saves. The first six are the arguments of the call.
type Frame = [u64; 10];
const RAX: usize = 6;
/// The address of the stub's `syscall` instruction.
const RCX: usize = 7;
const RSP: usize = 9;

/// The futex words of the thread that goes to sleep and of the one to wake. Without the first, the thread returns to
/// its stub. Without the second, it wakes the supervisor.
#[repr(C)]
struct HandOver(*const AtomicU32, *const AtomicU32);

const RETURN: HandOver = HandOver(null(), null());

/// Handles the call in `frame`, or continues the thread that slept on `word`.
extern "C" fn run(frame: &mut Frame, word: *const AtomicU32) -> HandOver {
    // SAFETY: the segment is mapped at `BASE`, and only one thread or the supervisor uses it at a time.
    let kernel = unsafe { &mut *((BASE + KERNEL_OFFSET) as *mut Kernel) };
    let index = word.addr().checked_sub(kernel.turns.as_ptr().addr()).map(|offset| offset / size_of::<AtomicU32>());
    let id = match index.and_then(|index| ThreadId::new(index as u32 + 1)) {
        Some(id) => {
            *frame = kernel.thread_mut(id).frame.take().expect("a sleeping thread has a frame");
            // The supervisor wakes a thread that is not to run in order to stop it.
            if kernel.running.load(Ordering::Relaxed) != kernel.thread(id).tid {
                return RETURN;
            }
            id
        }
        None => {
            let number = frame[RAX] as i32 as i64;
            let args = core::array::from_fn(|index| frame[index]);
            let current = kernel.current().filter(|id| Kernel::handles(number, &args) && kernel.may_use_shim(*id));
            let Some(id) = current else { return RETURN };
            kernel.trace.shim_calls += 1;
            kernel.begin_call(id, number, args, frame[RSP]);
            id
        }
    };
    loop {
        let next = kernel.schedule();
        if next != Next::Thread(id) {
            return hand_over(kernel, id, frame, next);
        }
        if kernel.preempt(id) {
            continue;
        }
        let Some(call) = kernel.thread(id).call.get() else {
            kernel.publish_clocks(id);
            frame[RAX] = kernel.thread(id).result as u64;
            frame[RCX] += 2;
            return RETURN;
        };
        match kernel.dispatch(&mut Local, &call) {
            Ok(Outcome::Next) | Err(Errno::DEFERRED) => return RETURN,
            Ok(Outcome::Native) => {
                kernel.finish_call(id);
                kernel.thread_mut(id).result = execute(&call);
            }
            Ok(Outcome::Executed(value)) => {
                kernel.finish_call(id);
                kernel.thread_mut(id).result = value;
            }
            Ok(Outcome::Return(value)) => kernel.complete_call(id, value),
            Ok(Outcome::Park(wait)) => kernel.park(&call, wait),
            Err(Errno(errno)) => kernel.complete_call(id, (-errno).into()),
        }
    }
}

fn hand_over(kernel: &mut Kernel, id: ThreadId, frame: &Frame, next: Next) -> HandOver {
    kernel.thread_mut(id).frame = Just(*frame);
    let own = kernel.turn_word(id);
    match next {
        Next::Thread(other) if kernel.thread(other).frame.is_some() => {
            kernel.running.store(kernel.thread(other).tid, Ordering::Relaxed);
            HandOver(own, kernel.turn_word(other))
        }
        _ if kernel.process_of(id).is_nested => HandOver(own, &raw const kernel.relay),
        _ => HandOver(own, null()),
    }
}

/// The supervisor takes a fault in the shim as a corrupted kernel.
#[panic_handler]
fn panic(_: &core::panic::PanicInfo<'_>) -> ! {
    // SAFETY: the instruction raises `SIGILL`.
    unsafe { asm!("ud2", options(noreturn)) }
}
