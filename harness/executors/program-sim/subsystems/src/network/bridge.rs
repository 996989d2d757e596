//! Keeps the programs' Unix sockets in step with the model's sockets.
//!
//! A connected stream carries its data. A listener or datagram socket holds token bytes while it should be readable.
//! A connecting socket has a full send buffer, so that it becomes writable when the handshake ends.

use std::collections::{BTreeMap, VecDeque};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};
use nix::sys::socket::{MsgFlags, Shutdown, getsockopt, recv, send, setsockopt, shutdown, sockopt};
use nix::sys::stat::fstat;

use crate::network::model::{DEFAULT_BUFFER, Model, Phase, Socket, SocketId};

/// How many ended sockets keep their addresses and errors. Closing such a socket cannot be observed.
const MAX_ENDED: usize = 1 << 16;
/// A Unix socket is writable while at most a quarter of its send buffer is in use.
const FILLER: usize = DEFAULT_BUFFER as usize / 4 + 1;
const NO_WAIT: MsgFlags = MsgFlags::MSG_DONTWAIT.union(MsgFlags::MSG_NOSIGNAL);

/// The supervisor's end of a socket pair.
struct Channel {
    descriptor: OwnedFd,
    /// The inode of the program's end.
    inode: u64,
    flags: ChannelFlags,
    /// The socket's number of arrivals when the latest token was written.
    announced: u64,
}

#[derive(Default)]
pub(crate) struct ChannelFlags {
    /// The socket is a routing netlink socket, and uses only the model's datagram queue.
    pub(crate) netlink: bool,
    /// `connect` has not yet reported the result of the handshake.
    pub(crate) connect_pending: bool,
    /// The socket outlives a failed handshake, so that the program can try again.
    pub(crate) reusable: bool,
    filled: bool,
    readable: bool,
    hung_up: bool,
    program_finished: bool,
    peer_finished: bool,
}

pub(crate) struct Bridge {
    pub(crate) model: Model,
    epoll: Epoll,
    channels: BTreeMap<SocketId, Channel>,
    /// For lookups only: inode numbers differ between runs.
    by_inode: BTreeMap<u64, SocketId>,
    ended: BTreeMap<SocketId, Socket>,
    ended_inodes: VecDeque<u64>,
    buffer: Vec<u8>,
}

impl Bridge {
    pub(crate) fn new(model: Model) -> Result<Bridge, Errno> {
        Ok(Bridge {
            model,
            epoll: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            channels: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            ended: BTreeMap::new(),
            ended_inodes: VecDeque::new(),
            buffer: vec![0; 64 << 10],
        })
    }

    /// Binds a socket pair to a socket of the model.
    pub(crate) fn attach(&mut self, id: SocketId, program: &OwnedFd, descriptor: OwnedFd) -> Result<(), Errno> {
        // The default size depends on the machine. The kernel doubles the value.
        for end in [program, &descriptor] {
            setsockopt(end, sockopt::SndBuf, &(DEFAULT_BUFFER as usize / 2))?;
        }
        let inode = fstat(program)?.st_ino;
        let interest = EpollFlags::EPOLLIN | EpollFlags::EPOLLOUT | EpollFlags::EPOLLET;
        self.epoll.add(&descriptor, EpollEvent::new(interest, id.0))?;
        self.by_inode.insert(inode, id);
        self.channels.insert(id, Channel { descriptor, inode, flags: ChannelFlags::default(), announced: 0 });
        self.update(id)
    }

    /// The socket behind a program's descriptor, if it is simulated.
    pub(crate) fn identify(&self, program: &OwnedFd) -> Option<SocketId> {
        // Rule out files first: `fstat` on a FUSE file would be a request to the virtual disk.
        getsockopt(program, sockopt::AcceptConn).ok()?;
        self.by_inode.get(&fstat(program).ok()?.st_ino).copied()
    }

    /// A socket's state, which is frozen once it has ended.
    pub(crate) fn socket(&mut self, id: SocketId) -> Result<&mut Socket, Errno> {
        self.ended.get_mut(&id).map_or_else(|| self.model.socket(id), Ok)
    }

    /// `None` once the socket has ended.
    pub(crate) fn flags(&mut self, id: SocketId) -> Option<&mut ChannelFlags> {
        self.channels.get_mut(&id).map(|channel| &mut channel.flags)
    }

    /// Makes a connecting socket unwritable.
    pub(crate) fn fill(&mut self, id: SocketId, program: &OwnedFd) -> Result<(), Errno> {
        self.flags(id).ok_or(Errno::EINVAL)?.filled = true;
        send(program.as_raw_fd(), &self.buffer[..FILLER], NO_WAIT).map(drop)
    }

    /// Makes a listener or datagram socket unreadable if its queue is empty.
    pub(crate) fn clear_tokens(&mut self, id: SocketId, program: &OwnedFd) {
        if self.model.socket(id).is_ok_and(|socket| !socket.has_arrivals()) {
            // Fails only if there are no tokens.
            let _ = recv(program.as_raw_fd(), &mut self.buffer, NO_WAIT);
        }
    }

    /// How many bytes may go straight to the model without overtaking any in the socket pair.
    pub(crate) fn direct_room(&mut self, id: SocketId) -> Result<usize, Errno> {
        let Some(flags) = self.flags(id) else { return Ok(0) };
        flags.readable = true;
        self.update(id)?;
        let is_open = self.flags(id).is_some_and(|flags| !flags.readable && !flags.program_finished);
        Ok(if is_open { self.socket(id)?.room() } else { 0 })
    }

    /// Advances the model, and updates the sockets that it or the programs have changed, in order of creation.
    pub(crate) fn synchronize(&mut self, now: u64) -> Result<(), Errno> {
        self.model.advance(now);
        let mut events = [EpollEvent::empty(); 32];
        let mut count = events.len();
        while count == events.len() {
            count = self.epoll.wait(&mut events, EpollTimeout::ZERO)?;
            for event in &events[..count] {
                let id = SocketId(event.data());
                let Some(flags) = self.flags(id) else { continue };
                flags.readable |= event.events().contains(EpollFlags::EPOLLIN);
                flags.hung_up |= event.events().contains(EpollFlags::EPOLLHUP);
                self.model.changed.insert(id);
            }
        }
        while let Some(id) = self.model.changed.pop_first() {
            self.update(id)?;
        }
        Ok(())
    }

    pub(crate) fn update(&mut self, id: SocketId) -> Result<(), Errno> {
        let Some(channel) = self.channels.get_mut(&id) else { return Ok(()) };
        let socket = self.model.socket(id)?;
        let (phase, descriptor) = (socket.phase, channel.descriptor.as_raw_fd());
        if std::mem::replace(&mut channel.announced, socket.arrivals) != socket.arrivals && socket.has_arrivals() {
            // One token per batch of arrivals triggers an edge. A full buffer is readable already.
            let _ = send(descriptor, &[0], NO_WAIT);
        }
        let failed = phase == Phase::Failed && !channel.flags.reusable;
        // Closing our end with the filler unread raises POLLERR at the program's end.
        if phase != Phase::Connecting && !failed && std::mem::take(&mut channel.flags.filled) {
            recv(descriptor, &mut self.buffer[..FILLER], NO_WAIT)?;
        }
        let mut left_unread = false;
        if phase == Phase::Connected {
            channel.flags.reusable = false;
            left_unread = channel.pull(&mut self.model, id, &mut self.buffer)?;
        }
        if !channel.flags.hung_up {
            channel.push(&mut self.model, id)?;
        }
        if failed || channel.flags.hung_up {
            self.end(id, left_unread)?;
        }
        Ok(())
    }

    fn end(&mut self, id: SocketId, abort: bool) -> Result<(), Errno> {
        self.ended.insert(id, self.model.socket(id)?.snapshot());
        self.ended_inodes.extend(self.channels.remove(&id).map(|channel| channel.inode));
        self.model.close(id, abort);
        if self.ended_inodes.len() > MAX_ENDED
            && let Some(oldest) = self.ended_inodes.pop_front().and_then(|inode| self.by_inode.remove(&inode))
        {
            self.ended.remove(&oldest);
        }
        Ok(())
    }
}

impl Channel {
    /// Moves the program's output to the model. Returns whether the program closed the socket with unread input.
    fn pull(&mut self, model: &mut Model, id: SocketId, buffer: &mut [u8]) -> Result<bool, Errno> {
        let flags = &mut self.flags;
        // A read that returns data would swallow the error.
        let left_unread = flags.hung_up && getsockopt(&self.descriptor, sockopt::SocketError)? != 0;
        while flags.readable && (flags.hung_up || model.socket(id)?.room() > 0) {
            match recv(self.descriptor.as_raw_fd(), buffer, NO_WAIT) {
                Ok(0) if flags.hung_up => break,
                Ok(0) => {
                    (flags.readable, flags.program_finished) = (false, true);
                    model.finish(id);
                }
                Ok(count) => model.write(id, &buffer[..count]),
                Err(Errno::EAGAIN) => flags.readable = false,
                Err(error) => return Err(error),
            }
        }
        Ok(left_unread)
    }

    /// Moves received bytes to the program, as far as its buffer has room.
    fn push(&mut self, model: &mut Model, id: SocketId) -> Result<(), Errno> {
        while let unread @ [_, ..] = model.socket(id)?.unread() {
            let count = match send(self.descriptor.as_raw_fd(), unread, NO_WAIT) {
                Err(Errno::EAGAIN) => return Ok(()),
                // The program has shut down reading.
                Err(Errno::EPIPE) => unread.len(),
                result => result?,
            };
            model.consume(id, count);
        }
        if model.socket(id)?.is_at_end() && !std::mem::replace(&mut self.flags.peer_finished, true) {
            shutdown(self.descriptor.as_raw_fd(), Shutdown::Write)?;
        }
        Ok(())
    }
}
