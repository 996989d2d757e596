//! `epoll_ctl` and `epoll_wait`; see epoll(7).

use crate::abi::*;
use crate::files::{EDGE_TRIGGERED, EXCLUSIVE, ONE_SHOT, Owner, WAKEUP, Watch};
use crate::slab::Id;
use crate::{Call, Errno, FileId, Kernel, Kind, Machine, Outcome};

const ADD: u32 = 1;
const DELETE: u32 = 2;
const MODIFY: u32 = 3;
const FLAGS: u32 = EXCLUSIVE | WAKEUP | ONE_SHOT | EDGE_TRIGGERED;
/// The events and flags that may accompany [`EXCLUSIVE`].
const EXCLUSIVE_EVENTS: u32 = POLLIN | POLLOUT | POLLERR | POLLHUP | FLAGS & !ONE_SHOT;
/// The longest chain of instances that watch each other.
const MAX_NESTING: u32 = 4;
const EVENT_BYTES: u64 = 12;

impl Kernel {
    pub(super) fn epoll_control(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let [instance, operation, fd, event, ..] = call.args;
        let operation = operation as u32;
        let fd = fd as i32;
        let [events, low, high] = if operation == DELETE { [0; 3] } else { machine.get::<[u32; 3]>(event)? };
        let epoll = self.resolve(machine, call, instance as i32)?;
        let file = self.resolve(machine, call, fd)?;
        let is_nested = matches!(self.files[file].kind, Kind::Epoll(_));
        if let Kind::Plain = self.files[file].kind {
            return Err(EPERM);
        }
        let may_be_exclusive = operation == ADD && !is_nested && events & !EXCLUSIVE_EVENTS == 0;
        if epoll == file
            || !matches!(self.files[epoll].kind, Kind::Epoll(_))
            || events & EXCLUSIVE != 0 && !may_be_exclusive
        {
            return Err(EINVAL);
        }
        if operation == ADD && is_nested && self.is_too_nested(epoll, file, self.height(file)) {
            return Err(ELOOP);
        }
        let is_entry = |id: &Id<Watch>| matches!(self.watches[*id].owner, Owner::Epoll { epoll: owner, fd: own, .. } if (owner, own) == (epoll, fd));
        let existing = self.watches_of(file).find(is_entry);
        match (operation, existing) {
            (ADD, Some(_)) => return Err(EEXIST),
            (DELETE | MODIFY, None) => return Err(ENOENT),
            (DELETE, Some(entry)) => {
                self.remove_watch(entry);
                return Ok(Outcome::Return(0));
            }
            (MODIFY, Some(entry)) if self.watches[entry].events & EXCLUSIVE == 0 => {}
            (ADD, None) => {}
            _ => return Err(EINVAL),
        }
        let events = events | POLLERR | POLLHUP;
        let current = self.events(machine, file)?;
        let owner = Owner::Epoll { epoll, fd, data: u64::from(high) << 32 | u64::from(low) };
        let entry = existing.map_or_else(|| self.add_watch(file, owner, events), Ok)?;
        (self.watches[entry].owner, self.watches[entry].events) = (owner, events);
        self.epoll_mut(epoll).has_foreign |= self.files[file].events().is_none();
        if current & events != 0 {
            self.queue_entry(epoll, entry);
        }
        Ok(Outcome::Return(0))
    }

    /// The length of the longest chain of instances that starts with `epoll`.
    fn height(&self, epoll: FileId) -> u32 {
        let members = self.watches.keys().filter_map(|id| self.watches.get(id)).filter(|watch| {
            matches!(watch.owner, Owner::Epoll { epoll: owner, .. } if owner == epoll)
                && matches!(self.files[watch.file].kind, Kind::Epoll(_))
        });
        1 + members.map(|watch| self.height(watch.file)).max().unwrap_or(0)
    }

    /// Whether `epoll` is watched by `member`, or by too long a chain of instances. `depth` instances are below it.
    fn is_too_nested(&self, epoll: FileId, member: FileId, depth: u32) -> bool {
        depth > MAX_NESTING
            || self.watches_of(epoll).any(|watch| match self.watches[watch].owner {
                Owner::Epoll { epoll: outer, .. } => outer == member || self.is_too_nested(outer, member, depth + 1),
                Owner::Thread(_) => false,
            })
    }

    /// Brings an instance's ready list up to date. Afterwards, the events of its entries are known without deferring.
    fn refresh_epoll(&mut self, machine: &mut impl Machine, epoll: FileId) -> Result<(), Errno> {
        if !self.epoll_mut(epoll).has_foreign {
            return Ok(());
        }
        if self.has_stale_events {
            machine.require_supervisor()?;
            self.forget_stale_events();
            machine.collect_events(self)?;
        }
        match self.ready_entries(epoll).any(|entry| self.files[self.watches[entry].file].events().is_none()) {
            true => machine.require_supervisor(),
            false => Ok(()),
        }
    }

    /// Notes that the caller is about to report the new events of all foreign files.
    pub fn forget_stale_events(&mut self) {
        self.has_stale_events = false;
    }

    fn entry_events(&mut self, machine: &mut impl Machine, entry: Id<Watch>) -> Result<u32, Errno> {
        let Watch { file, events, .. } = self.watches[entry];
        Ok(self.events(machine, file)? & events & !FLAGS)
    }

    /// The `poll` events of an instance.
    pub(crate) fn epoll_events(&mut self, machine: &mut impl Machine, epoll: FileId) -> Result<u32, Errno> {
        self.refresh_epoll(machine, epoll)?;
        let mut next = self.ready_entries(epoll).next();
        while let Some(entry) = next {
            if self.entry_events(machine, entry)? != 0 {
                return Ok(READABLE);
            }
            next = self.watches[entry].next;
        }
        Ok(0)
    }

    pub(super) fn epoll_wait(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let output = call.args[1];
        let capacity = call.args[2] as i32;
        let wait = self.poll_wait(machine, call)?;
        let epoll = self.file_of(call).map_or_else(|| self.resolve(machine, call, call.args[0] as i32), Ok)?;
        if !(1..=i32::MAX / EVENT_BYTES as i32).contains(&capacity) || !matches!(self.files[epoll].kind, Kind::Epoll(_))
        {
            return Err(EINVAL);
        }
        self.refresh_epoll(machine, epoll)?;
        let mut count = 0;
        for _ in 0..self.ready_entries(epoll).count() {
            let Some(entry) = self.ready_entries(epoll).next().filter(|_| count < capacity) else { break };
            let events = self.entry_events(machine, entry)?;
            if let (1.., Owner::Epoll { data, .. }) = (events, self.watches[entry].owner) {
                let address = output.wrapping_add(count as u64 * EVENT_BYTES);
                match machine.put(address, &[events, data as u32, (data >> 32) as u32]) {
                    Ok(()) => count += 1,
                    Err(errno) if count == 0 => return Err(errno),
                    Err(_) => break,
                }
            }
            self.dequeue(epoll, entry);
            let interest = &mut self.watches[entry].events;
            if events != 0 && *interest & ONE_SHOT != 0 {
                *interest &= FLAGS;
            } else if events != 0 && *interest & EDGE_TRIGGERED == 0 {
                self.queue_entry(epoll, entry);
            }
        }
        let Some(wait) = wait.filter(|_| count == 0) else { return Ok(Outcome::Return(count.into())) };
        self.pin(call, epoll);
        self.watch(call.thread, epoll, POLLIN)?;
        Ok(Outcome::Park(wait))
    }
}
