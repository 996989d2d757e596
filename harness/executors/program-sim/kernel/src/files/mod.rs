//! Open files, and the descriptor tables that refer to them.
//!
//! Every descriptor is also a real one, so Linux numbers, inherits and closes descriptors as usual. For a simulated
//! file, the real one is a placeholder that carries no data. A table has entries only for simulated files and for those
//! real ones that a program has read, written or polled.

mod direct;
mod queue;
mod table;
mod timer;
mod watch;

pub use direct::{Delivery, Messages, Route};
pub(crate) use queue::Chunk;
use queue::Queue;
pub use table::MAX_DESCRIPTORS;
pub(crate) use table::{Leaf, Table};
pub use timer::Timer;
pub(crate) use watch::{EDGE_TRIGGERED, EXCLUSIVE, ONE_SHOT, Owner, WAKEUP, Watch};

use crate::Maybe::{self, Just, Nothing};
use crate::abi::{POLLIN, POLLOUT, POLLWRBAND, READABLE, WRITABLE};
use crate::shared::shared;
use crate::slab::Id;
use crate::{Errno, FileId, Kernel, Machine, Nanos, Stored};

shared! {
    /// An open file description.
    pub struct File {
        /// The behaviour of the file.
        pub kind: Kind,
        /// Present if the file is a regular one or a directory.
        pub stored: Maybe<Stored>,
        /// `O_NONBLOCK`, for a simulated file.
        pub is_nonblocking: bool,
        /// Whether the file may have `O_ASYNC`. Changes of its flags then need the supervisor.
        pub is_asynchronous: bool,
        /// `SO_RCVTIMEO`, for a simulated socket.
        pub receive_timeout: Maybe<Nanos>,
        /// The number of descriptors, blocked calls and other holders.
        references: u32,
        /// The bytes that the program has yet to read.
        pub(crate) input: Queue,
        /// The bytes of a socket that the network has yet to take, or that are in flight on its route.
        pub(crate) output: Queue,
        /// The start of the list of the file's watches.
        pub(crate) watches: Option<Id<Watch>>,
        /// Whether the file is in the list of changed files, and its successor there.
        changed: Maybe<Option<FileId>>,
    }
}

shared! {
    /// The kinds of open files.
    #[derive(Clone, Copy, Debug)]
    pub enum Kind {
        /// A real file that is always ready, such as a regular file or `/dev/null`.
        Plain,
        /// A real file whose events the supervisor collects, such as a pidfd or a named pipe.
        Foreign,
        /// One end of a pipe or of a pair of stream sockets.
        Channel(Channel),
        /// An eventfd.
        Counter { value: u64, is_semaphore: bool },
        /// A timerfd.
        Timer(Timer),
        /// An epoll instance.
        Epoll(Epoll),
        /// A socket of the simulated network.
        Socket(Socket),
    }
}

shared! {
    /// One end of a pipe or socket pair, while both ends are open and it has never been full. At any other event, the
    /// supervisor moves the unread bytes to the placeholder, and both ends become [foreign](Kind::Foreign).
    #[derive(Clone, Copy, Debug)]
    pub struct Channel {
        /// The other end.
        pub peer: FileId,
        /// Whether this end is open for reading.
        pub is_readable: bool,
        /// The number of unread bytes up to which the real file would still be writable, or 0 for the read end of a pipe.
        pub capacity: u32,
    }
}

impl Channel {
    /// Whether this is a socket, and not a pipe.
    pub fn is_socket(&self) -> bool {
        self.is_readable && self.capacity > 0
    }
}

shared! {
    /// An epoll instance.
    #[derive(Clone, Copy, Debug, Default)]
    pub struct Epoll {
        /// The ends of the list of watches that may have events.
        pub(crate) ready: Maybe<[Id<Watch>; 2]>,
        /// Whether the instance has ever watched a foreign file or another instance.
        pub(crate) has_foreign: bool,
    }
}

shared! {
    /// The part of a network socket's state that reads and writes need. The supervisor keeps it up to date.
    #[derive(Clone, Copy, Debug, Default)]
    pub struct Socket {
        /// The `poll` events. Those of an open stream come from its buffers instead.
        pub events: u32,
        /// Whether this is an established stream that is open in both directions. Other sockets need the supervisor.
        pub is_open: bool,
        /// Whether the peer has ended the stream, so that reads take the remaining bytes and then return 0.
        pub has_ended: bool,
        /// Whether the socket accepts connections.
        pub is_listening: bool,
        /// Whether the socket transfers datagrams.
        pub is_datagram: bool,
        /// Whether the peer is on the same host, and must see each write at once.
        pub is_local: bool,
        /// Whether the receive window is small, so that the network must hear of each read soon.
        pub is_congested: bool,
        /// The size of the send buffer, in bytes.
        pub send_buffer: u32,
        /// The bytes that the network has taken and the peer has not acknowledged.
        pub unacknowledged: u32,
        /// Present while writes can be delivered directly.
        pub route: Maybe<Route>,
    }
}

impl File {
    /// The number of bytes that the program has yet to read.
    pub fn unread(&self) -> usize {
        self.input.len()
    }

    /// The number of bytes that the network has yet to take.
    pub fn unsent(&self) -> usize {
        self.output.len()
    }

    /// The free space in a socket's send buffer.
    pub(crate) fn room(&self, socket: &Socket) -> usize {
        (socket.send_buffer.saturating_sub(socket.unacknowledged) as usize).saturating_sub(self.output.len())
    }

    /// Whether the program can no longer refer to the file.
    pub fn is_closed(&self) -> bool {
        self.references == 0
    }

    /// Whether the supervisor must hear of it when the file is closed.
    pub(crate) fn is_supervised(&self) -> bool {
        !matches!(self.kind, Kind::Plain | Kind::Timer(_) | Kind::Epoll(_))
    }

    pub(crate) fn has_one_holder(&self) -> bool {
        self.references == 1
    }

    /// The `poll` events, unless they depend on other files or on Linux.
    pub fn events(&self) -> Option<u32> {
        let when = |condition: bool, events: u32| if condition { events } else { 0 };
        let input = when(self.input.len() > 0, READABLE);
        Some(match &self.kind {
            Kind::Plain => READABLE | WRITABLE,
            Kind::Foreign | Kind::Epoll(_) => return None,
            Kind::Channel(end) => input | when(end.capacity > 0, WRITABLE) | when(end.is_socket(), POLLWRBAND),
            Kind::Counter { value, .. } => POLLOUT | when(*value > 0, POLLIN),
            Kind::Timer(timer) => when(timer.has_expired(), POLLIN),
            // As in Linux, a stream is writable while a third of its send buffer is free.
            Kind::Socket(socket) if socket.is_open => {
                input | when(self.room(socket) * 3 >= socket.send_buffer as usize, WRITABLE)
            }
            Kind::Socket(socket) => socket.events,
        })
    }
}

impl Kernel {
    /// Creates a file that no descriptor refers to yet.
    pub fn create_file(&mut self, kind: Kind, is_nonblocking: bool) -> Result<FileId, Errno> {
        let id = self.files.insert(File {
            kind,
            stored: Nothing,
            is_nonblocking,
            is_asynchronous: false,
            receive_timeout: Nothing,
            references: 0,
            input: Queue::default(),
            output: Queue::default(),
            watches: None,
            changed: Nothing,
        });
        self.allocated(id)
    }

    /// An existing file.
    pub fn file(&self, id: FileId) -> &File {
        &self.files[id]
    }

    /// An existing file, for a change. The caller must [report](Self::notify) new events.
    pub fn file_mut(&mut self, id: FileId) -> &mut File {
        &mut self.files[id]
    }

    /// Keeps a file open until the matching [`release`](Self::release).
    pub fn retain(&mut self, id: FileId) {
        self.files[id].references += 1;
    }

    /// Drops a reference to a file. The supervisor finds a closed file among the [changed](Self::take_changed) ones.
    pub fn release(&mut self, id: FileId) {
        let file = &mut self.files[id];
        file.references -= 1;
        if file.is_closed() {
            let is_supervised = file.is_supervised();
            self.detach_watches(id);
            self.cancel_timer(id);
            if is_supervised {
                self.mark_changed(id);
                self.request_supervisor();
            } else {
                self.files.remove(id);
            }
        }
    }

    /// Removes a closed file that [`take_changed`](Self::take_changed) has returned.
    pub fn remove_file(&mut self, id: FileId) {
        self.discard_input(id, usize::MAX);
        self.take_output(id, |_| {});
        self.files.remove(id);
    }

    pub(crate) fn mark_changed(&mut self, id: FileId) {
        let file = &mut self.files[id];
        if file.changed.is_none() {
            file.changed = Just(self.changed.replace(id));
        }
    }

    /// Takes a file that has been closed, or a socket that has been read from or written to. The latest comes first.
    pub fn take_changed(&mut self) -> Option<FileId> {
        let id = self.changed?;
        self.changed = self.files[id].changed.take().flatten();
        Some(id)
    }

    /// Hands a channel or counter over to Linux. The caller has moved its contents to the placeholder.
    pub fn make_foreign(&mut self, id: FileId) {
        self.files[id].kind = Kind::Foreign;
        let mut next = self.files[id].watches;
        while let Some(watch) = next {
            next = self.watches[watch].sibling;
            if let Owner::Epoll { epoll, .. } = self.watches[watch].owner {
                self.epoll_mut(epoll).has_foreign = true;
            }
        }
    }

    /// The `poll` events of any file.
    pub(crate) fn events(&mut self, machine: &mut impl Machine, id: FileId) -> Result<u32, Errno> {
        let file = &self.files[id];
        match (file.events(), file.kind) {
            (Some(events), _) => Ok(events),
            (None, Kind::Epoll(_)) => self.epoll_events(machine, id),
            (None, _) => machine.poll(id),
        }
    }
}
