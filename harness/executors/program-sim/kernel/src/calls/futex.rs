//! Futexes; see futex(2). No other thread runs during a call, so every access to a futex word is atomic.

use crate::Maybe::{Just, Nothing};
use crate::abi::*;
use crate::thread::FutexWaiter;
use crate::{Call, Errno, FutexKey, Interrupt, Kernel, Machine, Nanos, Outcome, ThreadId, Tid, Wait, Wake, mix};

const WAIT: u32 = 0;
const WAKE: u32 = 1;
const REQUEUE: u32 = 3;
const CMP_REQUEUE: u32 = 4;
const WAKE_OP: u32 = 5;
const LOCK_PI: u32 = 6;
const UNLOCK_PI: u32 = 7;
const TRYLOCK_PI: u32 = 8;
const WAIT_BITSET: u32 = 9;
const WAKE_BITSET: u32 = 10;
const LOCK_PI2: u32 = 13;
const PRIVATE: u32 = 128;
const REALTIME: u32 = 256;

const ANY: u32 = u32::MAX;
// The parts of a priority-inheritance futex word.
const WAITERS: u32 = 1 << 31;
const OWNER: u32 = (1 << 30) - 1;

fn operation(call: &Call) -> u32 {
    call.args[1] as u32 & !(PRIVATE | REALTIME)
}

fn key(machine: &impl Machine, call: &Call, address: u64) -> Result<FutexKey, Errno> {
    if !address.is_multiple_of(4) {
        return Err(EINVAL);
    }
    let shared = if call.args[1] as u32 & PRIVATE == 0 { machine.shared_futex(address)? } else { None };
    Ok(shared.unwrap_or(FutexKey::Private { pid: call.pid, address }))
}

/// The kernel wakes one waiter even if the count is not positive.
fn wake_limit(count: u64) -> u32 {
    (count as i32).max(1) as u32
}

impl Kernel {
    fn bucket(&self, key: FutexKey) -> usize {
        let hash = match key {
            FutexKey::Private { pid, address } => mix(pid as u64, [address]),
            FutexKey::Shared { offset, .. } => mix(0, [offset]),
        };
        hash as usize % self.futexes.len()
    }

    fn futex_waiters(&self, key: FutexKey) -> impl Iterator<Item = (ThreadId, FutexWaiter)> {
        let entry = |id: Option<ThreadId>| Some((id?, self.threads[id?].futex.get()?));
        core::iter::successors(entry(self.futexes[self.bucket(key)]), move |(_, waiter)| entry(waiter.next))
    }

    /// Sets the successor of `previous` in the bucket of `key`, or the start of that bucket.
    fn link_waiter(&mut self, key: FutexKey, previous: Option<ThreadId>, next: Option<ThreadId>) {
        match previous.and_then(|previous| self.threads[previous].futex.as_mut()) {
            Some(waiter) => waiter.next = next,
            None => self.futexes[self.bucket(key)] = next,
        }
    }

    fn join_futex(&mut self, id: ThreadId, key: FutexKey, bits: u32) {
        self.leave_futex(id);
        let last = self.futex_waiters(key).last().map(|(last, _)| last);
        self.threads[id].futex = Just(FutexWaiter { key, bits, next: None });
        self.link_waiter(key, last, Some(id));
    }

    pub(crate) fn leave_futex(&mut self, id: ThreadId) {
        let Just(FutexWaiter { key, next, .. }) = self.threads[id].futex else { return };
        let previous = self.futex_waiters(key).map(|(other, _)| other).take_while(|other| *other != id).last();
        self.link_waiter(key, previous, next);
        self.threads[id].futex = Nothing;
    }

    fn first_waiter(&self, key: FutexKey, bits: u32) -> Option<(ThreadId, FutexWaiter)> {
        self.futex_waiters(key).find(|(_, waiter)| waiter.key == key && waiter.bits & bits != 0)
    }

    /// Wakes up to `limit` waiters whose bit sets meet `bits`, and returns their number.
    pub fn wake_futex(&mut self, key: FutexKey, bits: u32, limit: u32) -> i64 {
        let mut count = 0;
        while let Some((id, _)) = self.first_waiter(key, bits).filter(|_| count < limit) {
            self.leave_futex(id);
            self.unpark(id, Wake::Explicit);
            count += 1;
        }
        count.into()
    }

    pub(super) fn futex(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let [address, _, count, _, _, bits] = call.args;
        let value = match operation(call) {
            WAIT_BITSET | WAKE_BITSET if bits as u32 == 0 => return Err(EINVAL),
            WAIT => return self.futex_wait(machine, call, ANY),
            WAIT_BITSET => return self.futex_wait(machine, call, bits as u32),
            WAKE => {
                let woken = self.wake_futex(key(machine, call, address)?, ANY, wake_limit(count));
                // A polling thread would take its lock back before the waiter could run, and so starve it.
                if woken > 0 && self.is_polling(call) {
                    self.yield_turn(call);
                }
                woken
            }
            WAKE_BITSET => self.wake_futex(key(machine, call, address)?, bits as u32, wake_limit(count)),
            REQUEUE | CMP_REQUEUE => self.requeue(machine, call)?,
            WAKE_OP => self.wake_op(machine, call)?,
            LOCK_PI | LOCK_PI2 | TRYLOCK_PI => return self.lock(machine, call),
            UNLOCK_PI => self.unlock(machine, call)?,
            _ => return Ok(Outcome::Next),
        };
        Ok(Outcome::Return(value))
    }

    fn futex_deadline(&mut self, machine: &impl Machine, call: &Call) -> Result<Option<Nanos>, Errno> {
        if call.args[3] == 0 {
            return Ok(None);
        }
        let timeout = machine.read_timespec(call.args[3])?;
        let is_realtime = call.args[1] as u32 & REALTIME != 0 || operation(call) == LOCK_PI;
        Ok(Some(match operation(call) {
            WAIT => call.started.saturating_add(timeout),
            _ => {
                self.deadline_at(machine, call, if is_realtime { CLOCK_REALTIME } else { CLOCK_MONOTONIC }, timeout)?
            }
        }))
    }

    fn futex_wait(&mut self, machine: &impl Machine, call: &Call, bits: u32) -> Result<Outcome, Errno> {
        match call.woken.get() {
            Some(Wake::Explicit) => return Ok(Outcome::Return(0)),
            Some(Wake::Deadline) => return Err(ETIMEDOUT),
            _ => {}
        }
        let deadline = self.futex_deadline(machine, call)?;
        let key = key(machine, call, call.args[0])?;
        if machine.get::<u32>(call.args[0])? != call.args[2] as u32 {
            return Err(EAGAIN);
        }
        if deadline.is_some_and(|deadline| deadline <= self.now) {
            return Err(ETIMEDOUT);
        }
        self.join_futex(call.thread, key, bits);
        let interrupt = if deadline.is_some() { Interrupt::Fail } else { Interrupt::Restart };
        Ok(Outcome::Park(Wait { deadline: deadline.into(), interrupt, ..Wait::default() }))
    }

    fn requeue(&mut self, machine: &impl Machine, call: &Call) -> Result<i64, Errno> {
        let [address, _, wake_count, move_count, target, expected] = call.args;
        let limit = |count: u64| u32::try_from(count as i32).map_err(|_| EINVAL);
        let wake_count = limit(wake_count)?;
        let move_count = limit(move_count)?;
        let source = key(machine, call, address)?;
        let target = key(machine, call, target)?;
        if operation(call) == CMP_REQUEUE && machine.get::<u32>(address)? != expected as u32 {
            return Err(EAGAIN);
        }
        let woken = self.wake_futex(source, ANY, wake_count);
        let moved =
            self.futex_waiters(source).filter(|(_, waiter)| waiter.key == source).count().min(move_count as usize);
        for _ in 0..moved {
            if let Some((id, waiter)) = self.first_waiter(source, ANY) {
                self.join_futex(id, target, waiter.bits);
            }
        }
        Ok(woken + moved as i64)
    }

    fn wake_op(&mut self, machine: &impl Machine, call: &Call) -> Result<i64, Errno> {
        let [first, _, first_count, second_count, second, encoded] = call.args;
        let first_key = key(machine, call, first)?;
        let second_key = key(machine, call, second)?;
        // From the top: a shift flag, 3 bits of operation, 4 of comparison, and two signed 12-bit arguments.
        let encoded = encoded as i32;
        let operand = encoded << 8 >> 20;
        let bound = encoded << 20 >> 20;
        let operand = if encoded < 0 { 1 << (operand & 31) } else { operand };
        let old: i32 = machine.get(second)?;
        let results = [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
        let comparisons = [old == bound, old != bound, old < bound, old <= bound, old > bound, old >= bound];
        let new = results.get((encoded >> 28 & 7) as usize).ok_or(ENOSYS)?;
        let holds = *comparisons.get((encoded >> 24 & 15) as usize).ok_or(ENOSYS)?;
        machine.put(second, new)?;
        let woken = self.wake_futex(first_key, ANY, wake_limit(first_count));
        Ok(woken + if holds { self.wake_futex(second_key, ANY, wake_limit(second_count)) } else { 0 })
    }

    /// Acquires a priority-inheritance futex. The simulation has no priorities, so it is a plain lock.
    fn lock(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let address = call.args[0];
        let caller = self.threads[call.thread].local_tid;
        let word: u32 = machine.get(address)?;
        match (word & OWNER) as Tid {
            0 => machine.put(address, &(word | caller as u32)).map(|()| Outcome::Return(0)),
            owner if owner == caller => Err(EDEADLK),
            _ if operation(call) == TRYLOCK_PI => Err(EAGAIN),
            _ if call.woken == Just(Wake::Deadline) => Err(ETIMEDOUT),
            _ => {
                let deadline = self.futex_deadline(machine, call)?;
                let key = key(machine, call, address)?;
                machine.put(address, &(word | WAITERS))?;
                self.join_futex(call.thread, key, ANY);
                Ok(Outcome::Park(Wait {
                    deadline: deadline.into(),
                    interrupt: Interrupt::Return(-ERESTARTNOINTR),
                    ..Wait::default()
                }))
            }
        }
    }

    /// Releases a priority-inheritance futex. All waiters compete for it, and the losers set [`WAITERS`] again.
    fn unlock(&mut self, machine: &impl Machine, call: &Call) -> Result<i64, Errno> {
        let address = call.args[0];
        let key = key(machine, call, call.args[0])?;
        if machine.get::<u32>(address)? & OWNER != self.threads[call.thread].local_tid as u32 {
            return Err(EPERM);
        }
        machine.put(address, &0u32)?;
        self.wake_futex(key, ANY, u32::MAX);
        Ok(0)
    }
}
