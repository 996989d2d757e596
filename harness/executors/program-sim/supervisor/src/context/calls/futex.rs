//! Futexes; see futex(2). No other thread runs during a call, so every access to a futex word is atomic.

use std::collections::BTreeMap;

use crate::context::thread::{FutexKey, Thread};
use crate::{Call, Context, Errno, Interrupt, Nanos, Outcome, Pid, Tid, Wait, Wake, procfs};

const ANY: u32 = u32::MAX;
const FUTEX_LOCK_PI2: i32 = 13;
// The parts of a priority-inheritance futex word.
const WAITERS: u32 = 1 << 31;
const OWNER_DIED: u32 = 1 << 30;
const OWNER: u32 = OWNER_DIED - 1;

/// The waiters of each futex with their bit sets, in the order of arrival.
#[derive(Default)]
pub(crate) struct Futexes(BTreeMap<FutexKey, Vec<(Tid, u32)>>);

impl Futexes {
    pub(crate) fn leave(&mut self, thread: &mut Thread) {
        if let Some(key) = thread.futex.take()
            && let Some(queue) = self.0.get_mut(&key)
        {
            queue.retain(|&(tid, _)| tid != thread.tid);
            if queue.is_empty() {
                self.0.remove(&key);
            }
        }
    }

    fn waiters(&self, key: FutexKey, bits: u32, limit: usize) -> Vec<(Tid, u32)> {
        self.0.get(&key).into_iter().flatten().filter(|waiter| waiter.1 & bits != 0).take(limit).copied().collect()
    }
}

impl Context {
    fn join_futex(&mut self, tid: Tid, key: FutexKey, bits: u32) {
        if let Some(thread) = self.threads.get_mut(&tid) {
            self.futexes.leave(thread);
            thread.futex = Some(key);
            self.futexes.0.entry(key).or_default().push((tid, bits));
        }
    }

    fn wake_futex(&mut self, key: FutexKey, bits: u32, limit: usize) -> i64 {
        let waiters = self.futexes.waiters(key, bits, limit);
        for &(tid, _) in &waiters {
            self.wake(tid);
        }
        waiters.len() as i64
    }

    /// Wakes a thread that waits for the word which an exiting thread has cleared.
    pub(crate) fn wake_joiner(&mut self, pid: Pid, address: u64) {
        self.wake_futex(FutexKey::Private { pid, address }, ANY, 1);
    }

    /// Lets waiters notice the robust mutexes that the kernel marked when their owner died. Those are never private.
    pub(crate) fn recheck_shared_futexes(&mut self) {
        self.unpark_all(Wake::Recheck, |thread| {
            thread.futex.is_some() && thread.call.is_some_and(|call| !is_private(&call))
        });
    }
}

fn is_private(call: &Call) -> bool {
    call.args[1] as i32 & libc::FUTEX_PRIVATE_FLAG != 0
}

fn operation(call: &Call) -> i32 {
    call.args[1] as i32 & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME)
}

fn key(call: &Call, address: u64) -> Result<FutexKey, Errno> {
    if !address.is_multiple_of(4) {
        return Err(Errno(libc::EINVAL));
    }
    if !is_private(call) {
        let mapping = procfs::mapping_at(call.tid, address).ok_or(Errno(libc::EFAULT))?;
        if mapping.shared {
            return Ok(FutexKey::Shared {
                device: mapping.device,
                inode: mapping.inode,
                offset: mapping.file_offset(address),
            });
        }
    }
    Ok(FutexKey::Private { pid: call.pid, address })
}

/// The kernel wakes one waiter even if the count is not positive.
fn wake_limit(count: u64) -> usize {
    (count as i32).max(1) as usize
}

pub(super) fn futex(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let [address, _, count, _, _, bits] = call.args;
    let value = match operation(call) {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if bits as u32 == 0 => return Err(Errno(libc::EINVAL)),
        libc::FUTEX_WAIT => return wait(cx, call, ANY),
        libc::FUTEX_WAIT_BITSET => return wait(cx, call, bits as u32),
        libc::FUTEX_WAKE => cx.wake_futex(key(call, address)?, ANY, wake_limit(count)),
        libc::FUTEX_WAKE_BITSET => cx.wake_futex(key(call, address)?, bits as u32, wake_limit(count)),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => requeue(cx, call)?,
        libc::FUTEX_WAKE_OP => wake_op(cx, call)?,
        libc::FUTEX_LOCK_PI | FUTEX_LOCK_PI2 | libc::FUTEX_TRYLOCK_PI => return lock(cx, call),
        libc::FUTEX_UNLOCK_PI => unlock(cx, call)?,
        other => return Ok(cx.unsupported(call, &format!("operation {other}"))),
    };
    Ok(Outcome::Return(value))
}

fn deadline(cx: &Context, call: &Call) -> Result<Option<Nanos>, Errno> {
    if call.args[3] == 0 {
        return Ok(None);
    }
    let timeout = cx.read_timespec(call.tid, call.args[3])?;
    let realtime = call.args[1] as i32 & libc::FUTEX_CLOCK_REALTIME != 0 || operation(call) == libc::FUTEX_LOCK_PI;
    Ok(Some(match operation(call) {
        libc::FUTEX_WAIT => cx.deadline_after(call, timeout),
        _ => cx.deadline_at(call.host, if realtime { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC }, timeout),
    }))
}

fn wait(cx: &mut Context, call: &Call, bits: u32) -> Result<Outcome, Errno> {
    match call.woken {
        Some(Wake::Explicit) => return Ok(Outcome::Return(0)),
        Some(Wake::Deadline) => return Err(Errno(libc::ETIMEDOUT)),
        _ => {}
    }
    let deadline = deadline(cx, call)?;
    if cx.get::<u32>(call.tid, call.args[0])? != call.args[2] as u32 {
        return Err(Errno(libc::EAGAIN));
    }
    cx.join_futex(call.tid, key(call, call.args[0])?, bits);
    let interrupt = if deadline.is_some() { Interrupt::Fail } else { Interrupt::Restart };
    Ok(Outcome::Park(Wait { deadline, interrupt, ..Wait::default() }))
}

fn requeue(cx: &mut Context, call: &Call) -> Result<i64, Errno> {
    let [address, _, wake_count, move_count, target, expected] = call.args;
    let limit = |count: u64| usize::try_from(count as i32).map_err(|_| Errno(libc::EINVAL));
    let (wake_count, move_count) = (limit(wake_count)?, limit(move_count)?);
    let (source, target) = (key(call, address)?, key(call, target)?);
    if operation(call) == libc::FUTEX_CMP_REQUEUE && cx.get::<u32>(call.tid, address)? != expected as u32 {
        return Err(Errno(libc::EAGAIN));
    }
    let woken = cx.wake_futex(source, ANY, wake_count);
    let moved = cx.futexes.waiters(source, ANY, move_count);
    for &(tid, bits) in &moved {
        cx.join_futex(tid, target, bits);
    }
    Ok(woken + moved.len() as i64)
}

fn wake_op(cx: &mut Context, call: &Call) -> Result<i64, Errno> {
    let [first, _, first_count, second_count, second, encoded] = call.args;
    let (first_key, second_key) = (key(call, first)?, key(call, second)?);
    // From the top: a shift flag, 3 bits of operation, 4 of comparison, and two signed 12-bit arguments.
    let encoded = encoded as i32;
    let (operand, bound) = (encoded << 8 >> 20, encoded << 20 >> 20);
    let operand = if encoded < 0 { 1 << (operand & 31) } else { operand };
    let old: i32 = cx.get(call.tid, second)?;
    let results = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
    let comparisons = [old == bound, old != bound, old < bound, old <= bound, old > bound, old >= bound];
    let new = results.get((encoded >> 28 & 7) as usize).ok_or(Errno(libc::ENOSYS))?;
    let holds = *comparisons.get((encoded >> 24 & 15) as usize).ok_or(Errno(libc::ENOSYS))?;
    cx.put(call.tid, second, new)?;
    let woken = cx.wake_futex(first_key, ANY, wake_limit(first_count));
    Ok(woken + if holds { cx.wake_futex(second_key, ANY, wake_limit(second_count)) } else { 0 })
}

/// Acquires a priority-inheritance futex. The simulation has no priorities, so it is a plain lock.
fn lock(cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
    let address = call.args[0];
    let word: u32 = cx.get(call.tid, address)?;
    match (word & OWNER) as Tid {
        0 => cx.put(call.tid, address, &(word | call.tid as u32)).map(|()| Outcome::Return(0)),
        owner if owner == call.tid => Err(Errno(libc::EDEADLK)),
        _ if operation(call) == libc::FUTEX_TRYLOCK_PI => Err(Errno(libc::EAGAIN)),
        _ if call.woken == Some(Wake::Deadline) => Err(Errno(libc::ETIMEDOUT)),
        _ => {
            let deadline = deadline(cx, call)?;
            cx.put(call.tid, address, &(word | WAITERS))?;
            cx.join_futex(call.tid, key(call, address)?, ANY);
            let interrupt = Interrupt::Return(-crate::context::inject::ERESTARTNOINTR);
            Ok(Outcome::Park(Wait { deadline, interrupt, ..Wait::default() }))
        }
    }
}

/// Releases a priority-inheritance futex. All waiters compete for it, and the losers set [`WAITERS`] again.
fn unlock(cx: &mut Context, call: &Call) -> Result<i64, Errno> {
    let address = call.args[0];
    if cx.get::<u32>(call.tid, address)? & OWNER != call.tid as u32 {
        return Err(Errno(libc::EPERM));
    }
    cx.put(call.tid, address, &0u32)?;
    cx.wake_futex(key(call, address)?, ANY, usize::MAX);
    Ok(0)
}
