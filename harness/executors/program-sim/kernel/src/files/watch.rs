//! The interest of threads and epoll instances in the events of files.

use super::{Epoll, Kind};
use crate::Maybe::Just;
use crate::abi::READABLE;
use crate::shared::shared;
use crate::slab::Id;
use crate::{Errno, FileId, Kernel, ThreadId, Wake};

// The flags of `epoll_event`.
pub(crate) const EXCLUSIVE: u32 = 1 << 28;
pub(crate) const WAKEUP: u32 = 1 << 29;
pub(crate) const ONE_SHOT: u32 = 1 << 30;
pub(crate) const EDGE_TRIGGERED: u32 = 1 << 31;

shared! {
    #[derive(Clone, Copy)]
    pub(crate) enum Owner {
        /// A parked thread, which keeps the file open.
        Thread(ThreadId),
        /// An entry of an epoll instance, which ends when the file is closed.
        Epoll { epoll: FileId, fd: i32, data: u64 },
    }
}

shared! {
    pub(crate) struct Watch {
        pub(crate) file: FileId,
        pub(crate) owner: Owner,
        /// The `poll` events of interest, and the flags of an epoll entry.
        pub(crate) events: u32,
        /// The file's next watch.
        pub(crate) sibling: Option<Id<Watch>>,
        /// The thread's next watch, or the next in the ready list of the epoll instance.
        pub(crate) next: Option<Id<Watch>>,
        /// Whether the watch is in that ready list.
        pub(crate) is_queued: bool,
    }
}

impl Kernel {
    /// Adds a watch at the end of its file's list, so that the oldest waiter is woken first.
    pub(crate) fn add_watch(&mut self, file: FileId, owner: Owner, events: u32) -> Result<Id<Watch>, Errno> {
        let id = self.watches.insert(Watch { file, owner, events, sibling: None, next: None, is_queued: false });
        let id = self.allocated(id)?;
        match self.watches_of(file).last() {
            Some(last) => self.watches[last].sibling = Some(id),
            None => self.files[file].watches = Some(id),
        }
        Ok(id)
    }

    pub(crate) fn watches_of(&self, file: FileId) -> impl Iterator<Item = Id<Watch>> {
        core::iter::successors(self.files[file].watches, |watch| self.watches[*watch].sibling)
    }

    pub(crate) fn remove_watch(&mut self, id: Id<Watch>) {
        let Watch { file, owner, sibling, is_queued, .. } = self.watches[id];
        let previous = self.watches_of(file).take_while(|other| *other != id).last();
        match previous {
            Some(previous) => self.watches[previous].sibling = sibling,
            None => self.files[file].watches = sibling,
        }
        if let (Owner::Epoll { epoll, .. }, true) = (owner, is_queued) {
            self.dequeue(epoll, id);
        }
        self.watches.remove(id);
    }

    /// Makes one of `events` on a file end the wait that a thread is about to begin.
    pub fn watch(&mut self, thread: ThreadId, file: FileId, events: u32) -> Result<(), Errno> {
        let id = self.add_watch(file, Owner::Thread(thread), events)?;
        self.watches[id].next = self.threads[thread].watches.replace(id);
        self.retain(file);
        Ok(())
    }

    pub(crate) fn clear_watches(&mut self, thread: ThreadId) {
        while let Some(id) = self.threads[thread].watches {
            let Watch { file, next, .. } = self.watches[id];
            self.threads[thread].watches = next;
            self.remove_watch(id);
            self.release(file);
        }
    }

    /// Removes a closed file from all epoll instances, and the entries of a closed instance.
    pub(super) fn detach_watches(&mut self, file: FileId) {
        while let Some(watch) = self.files[file].watches {
            self.remove_watch(watch);
        }
        if let Kind::Epoll(_) = self.files[file].kind {
            for id in self.watches.keys() {
                if matches!(self.watches.get(id), Some(Watch { owner: Owner::Epoll { epoll, .. }, .. }) if *epoll == file)
                {
                    self.remove_watch(id);
                }
            }
        }
    }

    /// Reports new events of a file to its watchers.
    pub fn notify(&mut self, file: FileId, events: u32) {
        // A woken thread drops all its watches, which may include the next one and the last reference to the file.
        self.retain(file);
        let mut previous = None;
        let mut next = self.files[file].watches;
        while let Some(id) = next {
            let watch = &self.watches[id];
            match watch.owner {
                _ if watch.events & events == 0 => previous = Some(id),
                Owner::Epoll { epoll, .. } => {
                    self.queue_entry(epoll, id);
                    previous = Some(id);
                }
                Owner::Thread(thread) => {
                    self.unpark(thread, Wake::Ready);
                    self.clear_watches(thread);
                }
            }
            // If the previous watch has ended too, the list is searched again from its start.
            previous = previous.filter(|previous| self.watches.get(*previous).is_some());
            next = previous.map_or(self.files[file].watches, |previous| self.watches[previous].sibling);
        }
        self.release(file);
    }

    pub(crate) fn epoll_mut(&mut self, id: FileId) -> &mut Epoll {
        let Kind::Epoll(epoll) = &mut self.files[id].kind else { panic!("an epoll entry outlives its instance") };
        epoll
    }

    /// Puts an entry at the end of its instance's ready list, unless it is there, and wakes the instance's watchers.
    pub(crate) fn queue_entry(&mut self, epoll: FileId, id: Id<Watch>) {
        if !core::mem::replace(&mut self.watches[id].is_queued, true) {
            let ready = &mut self.epoll_mut(epoll).ready;
            let old = ready.get();
            *ready = Just([old.map_or(id, |[first, _]| first), id]);
            old.into_iter().for_each(|[_, last]| self.watches[last].next = Some(id));
        }
        if self.files[epoll].watches.is_some() {
            self.notify(epoll, READABLE);
        }
    }

    /// The entries of an instance that may have events.
    pub(crate) fn ready_entries(&self, epoll: FileId) -> impl Iterator<Item = Id<Watch>> {
        let first = match self.files[epoll].kind {
            Kind::Epoll(Epoll { ready: Just([first, _]), .. }) => Some(first),
            _ => None,
        };
        core::iter::successors(first, |watch| self.watches[*watch].next)
    }

    /// Removes an entry from its instance's ready list.
    pub(crate) fn dequeue(&mut self, epoll: FileId, id: Id<Watch>) {
        let previous = self.ready_entries(epoll).take_while(|other| *other != id).last();
        let watch = &mut self.watches[id];
        let next = watch.next.take();
        watch.is_queued = false;
        previous.into_iter().for_each(|previous| self.watches[previous].next = next);
        let ready = &mut self.epoll_mut(epoll).ready;
        *ready = ready
            .get()
            .and_then(|[first, last]| {
                Some([if first == id { next? } else { first }, if last == id { previous? } else { last }])
            })
            .into();
    }
}
