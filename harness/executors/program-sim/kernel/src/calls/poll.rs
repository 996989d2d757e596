//! `poll` and `select`, and the timeouts and signal masks that they share with `epoll_wait`.

use crate::abi::*;
use crate::{Call, Errno, Interrupt, Kernel, Machine, Outcome, Wait, bytes_of_mut};

/// The kernel's default `fs.nr_open`.
const MAX_ENTRIES: u64 = 1 << 20;
/// The number of entries that are copied at a time.
const BATCH: u64 = 64;
const FD_SETSIZE: usize = 1024;
/// For each set of `select`, the events that make a descriptor ready.
const SETS: [u32; 3] = [READABLE | POLLHUP | POLLERR, WRITABLE | POLLERR, POLLPRI];

/// A call's timeout in nanoseconds, or `None` if it waits forever.
fn timeout(machine: &impl Machine, call: &Call) -> Result<Option<u64>, Errno> {
    let millis = |value: u64| Ok(u64::try_from(value as i32).ok().map(|millis| millis * 1_000_000));
    let timespec = |address: u64| (address != 0).then(|| machine.read_timespec(address)).transpose();
    match call.number {
        EPOLL_WAIT | EPOLL_PWAIT => millis(call.args[3]),
        POLL => millis(call.args[2]),
        EPOLL_PWAIT2 => timespec(call.args[3]),
        PPOLL => timespec(call.args[2]),
        PSELECT6 => timespec(call.args[4]),
        SELECT if call.args[4] != 0 => match machine.get::<[i64; 2]>(call.args[4])? {
            [seconds @ (0..), micros @ (0..)] => {
                Ok(Some((seconds as u64).saturating_mul(1_000_000).saturating_add(micros as u64).saturating_mul(1000)))
            }
            _ => Err(EINVAL),
        },
        _ => Ok(None),
    }
}

impl Kernel {
    /// The wait of a call if it finds nothing ready, or `None` if its timeout has expired.
    pub(super) fn poll_wait(&self, machine: &impl Machine, call: &Call) -> Result<Option<Wait>, Errno> {
        let deadline = timeout(machine, call)?.map(|timeout| call.started.saturating_add(timeout));
        let [mask, mask_size] = match call.number {
            EPOLL_PWAIT | EPOLL_PWAIT2 => [call.args[4], call.args[5]],
            PPOLL => [call.args[3], call.args[4]],
            PSELECT6 if call.args[5] != 0 => machine.get::<[u64; 2]>(call.args[5])?,
            _ => [0, 0],
        };
        if mask != 0 {
            if mask_size != 8 { Err(EINVAL) } else { machine.get::<u64>(mask) }?;
        }
        // A signal that the mask unblocks interrupts `poll` and `select` even without a timeout.
        let may_be_interrupted = call.woken.is_none()
            && mask != 0
            && self.threads[call.thread].signalled
            && matches!(call.number, PPOLL | PSELECT6);
        let waits = deadline.is_none_or(|deadline| deadline > self.now) || may_be_interrupted;
        Ok(waits.then_some(Wait { deadline: deadline.into(), interrupt: Interrupt::Fail, mask, progress: 0 }))
    }

    /// Updates the timeout argument of the calls that report their remaining time.
    pub(super) fn store_remaining_timeout(&self, machine: &impl Machine, call: &Call) {
        let (address, unit) = match call.number {
            PPOLL => (call.args[2], 1),
            PSELECT6 => (call.args[4], 1),
            SELECT => (call.args[4], 1000),
            _ => return,
        };
        if let Ok(Some(timeout @ 1..)) = timeout(machine, call) {
            let left = timeout.saturating_sub(self.now - call.started);
            // Linux also accepts a timeout in read-only memory.
            let _ = machine.put(address, &[left / SECOND, left % SECOND / unit]);
        }
    }

    fn descriptor_events(&mut self, machine: &mut impl Machine, call: &Call, fd: i32) -> Result<u32, Errno> {
        match self.resolve(machine, call, fd) {
            Err(EBADF) => Ok(POLLNVAL),
            file => self.events(machine, file?),
        }
    }

    fn watch_descriptor(&mut self, machine: &mut impl Machine, call: &Call, fd: i32, events: u32) -> Result<(), Errno> {
        let file = self.resolve(machine, call, fd)?;
        self.watch(call.thread, file, events)
    }

    pub(super) fn poll(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let wait = self.poll_wait(machine, call)?;
        let mut ready = 0;
        self.each_entry(machine, call, |kernel, machine, fd, events| {
            let events = kernel.descriptor_events(machine, call, fd)? & (events | POLLNVAL);
            ready += i64::from(events != 0);
            Ok(events)
        })?;
        let Some(wait) = wait.filter(|_| ready == 0) else {
            self.store_remaining_timeout(machine, call);
            return Ok(Outcome::Return(ready));
        };
        self.each_entry(machine, call, |kernel, machine, fd, events| {
            kernel.watch_descriptor(machine, call, fd, events).map(|()| 0)
        })?;
        Ok(Outcome::Park(wait))
    }

    /// Passes the descriptor and the events of each `pollfd` to `visit`, and stores its result in `revents`.
    fn each_entry<M: Machine>(
        &mut self,
        machine: &mut M,
        call: &Call,
        mut visit: impl FnMut(&mut Kernel, &mut M, i32, u32) -> Result<u32, Errno>,
    ) -> Result<(), Errno> {
        let count = u64::from(call.args[1] as u32);
        if count > MAX_ENTRIES {
            return Err(EINVAL);
        }
        for start in (0..count).step_by(BATCH as usize) {
            let address = call.args[0].wrapping_add(start * 8);
            let length = (count - start).min(BATCH) as usize;
            let mut entries = [0u64; BATCH as usize];
            let mut is_changed = false;
            machine.read(address, &mut bytes_of_mut(&mut entries)[..length * 8])?;
            for entry in &mut entries[..length] {
                let fd = *entry as i32;
                let events = u32::from((*entry >> 32) as u16) | POLLERR | POLLHUP;
                let result = u64::from(if fd < 0 { 0 } else { visit(self, machine, fd, events)? });
                is_changed |= *entry >> 48 != result;
                *entry = *entry << 16 >> 16 | result << 48;
            }
            if is_changed {
                machine.write(address, &bytes_of_mut(&mut entries)[..length * 8])?;
            }
        }
        Ok(())
    }

    pub(super) fn select(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let wait = self.poll_wait(machine, call)?;
        let count = usize::try_from(call.args[0] as i32).map_err(|_| EINVAL)?;
        // Linux ignores the part of the sets beyond the table, which need not exist.
        let count = if count > FD_SETSIZE { count.min(machine.table_size()?) } else { count };
        let mut is_ready = false;
        // The sets are also the output, so the first pass must leave them alone.
        self.each_member(machine, call, count, false, |kernel, machine, fd, wanted| {
            let events = kernel.descriptor_events(machine, call, fd)?;
            is_ready |= events & wanted != 0;
            if events == POLLNVAL { Err(EBADF) } else { Ok(0) }
        })?;
        if let Some(wait) = wait.filter(|_| !is_ready) {
            self.each_member(machine, call, count, false, |kernel, machine, fd, wanted| {
                kernel.watch_descriptor(machine, call, fd, wanted).map(|()| 0)
            })?;
            return Ok(Outcome::Park(wait));
        }
        let events = |kernel: &mut Kernel, machine: &mut _, fd, _| kernel.descriptor_events(machine, call, fd);
        let ready = self.each_member(machine, call, count, true, events)?;
        self.store_remaining_timeout(machine, call);
        Ok(Outcome::Return(ready))
    }

    /// Passes each descriptor in the sets of `select` and its events of interest to `visit`, which returns its events.
    /// Returns the number of members that are ready, and removes the others if `stores`.
    fn each_member<M: Machine>(
        &mut self,
        machine: &mut M,
        call: &Call,
        count: usize,
        stores: bool,
        mut visit: impl FnMut(&mut Kernel, &mut M, i32, u32) -> Result<u32, Errno>,
    ) -> Result<i64, Errno> {
        let mut ready = 0;
        for start in (0..count).step_by(64) {
            let address =
                |set: usize| Some(call.args[1 + set]).filter(|at| *at != 0).map(|at| at.wrapping_add(start as u64 / 8));
            let mut given = [0u64; 3];
            let mut found = [0u64; 3];
            for (set, word) in given.iter_mut().enumerate() {
                *word = address(set).map_or(Ok(0), |address| machine.get(address))?;
            }
            let mut members = (given[0] | given[1] | given[2]) & u64::MAX >> 64usize.saturating_sub(count - start);
            while members != 0 {
                let bit = members.trailing_zeros();
                members &= members - 1;
                let sets = || (0..3).filter(|set| given[*set] >> bit & 1 != 0);
                let wanted = sets().fold(0, |all, set| all | SETS[set]);
                let events = visit(self, machine, start as i32 + bit as i32, wanted)?;
                sets().filter(|set| events & SETS[*set] != 0).for_each(|set| found[set] |= 1 << bit);
            }
            for (set, word) in found.iter().enumerate() {
                ready += i64::from(word.count_ones());
                address(set).filter(|_| stores).map_or(Ok(()), |address| machine.put(address, word))?;
            }
        }
        Ok(ready)
    }
}
