//! The common cases of reading and writing simulated files. The other cases go to the supervisor.

use crate::abi::*;
use crate::{Call, Errno, FileId, Interrupt, Kernel, Kind, Machine, Outcome, Wait};

/// The kernel's `UIO_MAXIOV`.
const MAX_BUFFERS: u64 = 1024;
/// The flags that need no further handling on an open stream.
const SIMPLE_FLAGS: u32 = MSG_DONTWAIT | MSG_NOSIGNAL | MSG_MORE | MSG_CMSG_CLOEXEC;
// The positions of fields in a `msghdr`.
const NAME_LENGTH: u64 = 8;
const CONTROL_LENGTH: u64 = 40;
const FLAGS: u64 = 48;

/// The `MSG_*` flags, for calls that have them.
pub fn message_flags(call: &Call) -> Option<i32> {
    match call.number {
        SENDMSG | RECVMSG => Some(call.args[2] as i32),
        SENDTO | RECVFROM | SENDMMSG | RECVMMSG => Some(call.args[3] as i32),
        _ => None,
    }
}

/// The data of a call.
#[derive(Clone, Copy)]
pub(super) struct Buffers {
    /// The address of the only buffer, or of an array of `iovec`.
    address: u64,
    /// The length of that array.
    count: Option<u64>,
    /// The total number of bytes.
    pub(super) length: usize,
    /// Whether the call has a socket address or control messages.
    has_extras: bool,
}

impl Buffers {
    /// Returns `None` if Linux would refuse the lengths.
    pub(super) fn of(machine: &impl Machine, call: &Call) -> Result<Option<Buffers>, Errno> {
        let [_, address, length, _, name, _] = call.args;
        let (address, count, has_extras) = match call.number {
            READ | WRITE | PREAD64 | PWRITE64 => (address, None, false),
            RECVFROM | SENDTO => (address, None, name != 0),
            READV | WRITEV | PREADV | PWRITEV => (address, Some(length), false),
            _ => {
                let [name, _, vector, count, _, control_length] = machine.get::<[u64; 6]>(address)?;
                (vector, Some(count), name != 0 || control_length != 0)
            }
        };
        if count.is_some_and(|count| count > MAX_BUFFERS) {
            return Ok(None);
        }
        let mut buffers = Buffers { address, count, length: length as usize, has_extras };
        let sum =
            |sum: usize, buffer: Result<(u64, usize), Errno>| buffer.map(|(_, length)| sum.saturating_add(length));
        buffers.length = buffers.iter(machine).try_fold(0, sum)?;
        Ok(Some(buffers).filter(|buffers| buffers.length <= isize::MAX as usize))
    }

    /// Copies `bytes`, which must fit, to the buffers.
    pub(super) fn scatter(self, machine: &impl Machine, mut bytes: &[u8]) -> Result<(), Errno> {
        for buffer in self.iter(machine) {
            let (address, length) = buffer?;
            let (piece, rest) = bytes.split_at(length.min(bytes.len()));
            machine.write(address, piece)?;
            bytes = rest;
        }
        Ok(())
    }

    /// Fills `bytes` with the data from position `start`, of which there must be enough.
    pub(super) fn gather(self, machine: &impl Machine, mut start: usize, mut bytes: &mut [u8]) -> Result<(), Errno> {
        for buffer in self.iter(machine) {
            let (address, length) = buffer?;
            let skipped = start.min(length);
            let (piece, rest) = bytes.split_at_mut((length - skipped).min(bytes.len()));
            machine.read(address.wrapping_add(skipped as u64), piece)?;
            (start, bytes) = (start - skipped, rest);
        }
        Ok(())
    }

    /// The number of buffers.
    pub(super) fn count(self) -> u64 {
        self.count.unwrap_or(1)
    }

    /// The address and the length of each buffer.
    fn iter(self, machine: &impl Machine) -> impl Iterator<Item = Result<(u64, usize), Errno>> {
        (0..self.count()).map(move |index| match self.count {
            Some(_) => {
                machine.get(self.address.wrapping_add(index * 16)).map(|[at, length]: [u64; 2]| (at, length as usize))
            }
            None => Ok((self.address, self.length)),
        })
    }
}

/// The result of a transfer that has moved `done` bytes before it ended with `result`.
fn partial(done: usize, result: Result<(), Errno>) -> Result<Outcome, Errno> {
    result.or_else(|errno| if done > 0 { Ok(()) } else { Err(errno) }).map(|()| Outcome::Return(done as i64))
}

impl Kernel {
    /// The file and the buffers of a call, if the file is simulated and the call has nothing special.
    fn simple_transfer(&self, machine: &impl Machine, call: &Call) -> Result<Option<(FileId, Buffers)>, Errno> {
        let Some(id) = self.file_of(call).filter(|_| call.progress == 0) else { return Ok(None) };
        let is_socket = match self.files[id].kind {
            Kind::Channel(end) => end.is_socket(),
            Kind::Socket(_) if self.process_of(call.thread).inspects_sockets => return Ok(None),
            Kind::Socket(socket) if socket.is_open || socket.has_ended => true,
            Kind::Counter { .. } | Kind::Timer(_) => false,
            _ => return Ok(None),
        };
        if message_flags(call).is_some_and(|flags| !is_socket || flags as u32 & !SIMPLE_FLAGS != 0) {
            return Ok(None);
        }
        Ok(Buffers::of(machine, call)?.map(|buffers| (id, buffers)))
    }

    /// Whether a call finds nothing to receive or accept on a non-blocking socket that is no open stream.
    pub(super) fn is_drained(&self, call: &Call) -> bool {
        let Some(file) = self.file_of(call).map(|id| &self.files[id]) else { return false };
        let Kind::Socket(socket) = file.kind else { return false };
        let fits = if matches!(call.number, ACCEPT | ACCEPT4) { socket.is_listening } else { socket.is_datagram };
        fits && file.is_nonblocking && call.woken.is_none() && socket.events & (POLLIN | POLLERR) == 0
    }

    pub(super) fn receive(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let Some((id, buffers)) = self.simple_transfer(machine, call)? else { return Ok(Outcome::Next) };
        let file = &mut self.files[id];
        match &mut file.kind {
            Kind::Counter { .. } if buffers.count.is_some() || buffers.length < 8 => Ok(Outcome::Next),
            Kind::Counter { value: 0, .. } => self.wait_for_input(call, id),
            Kind::Counter { value, is_semaphore } => {
                let taken = if *is_semaphore { 1 } else { *value };
                *value -= taken;
                self.notify(id, POLLOUT);
                machine.put(buffers.address, &taken).map(|()| Outcome::Return(8))
            }
            Kind::Timer(_) if buffers.length < 8 => Ok(Outcome::Next),
            Kind::Timer(timer) if !timer.has_expired() => self.wait_for_input(call, id),
            &mut Kind::Timer(timer) => self.read_timer(machine, id, timer, buffers),
            Kind::Channel(end) if !end.is_readable => Err(EBADF),
            _ if buffers.length == 0 => {
                Ok(if message_flags(call).is_some() { Outcome::Next } else { Outcome::Return(0) })
            }
            Kind::Socket(socket) if socket.has_ended => self.receive_bytes(machine, call, id, buffers),
            _ if file.input.len() == 0 => self.wait_for_input(call, id),
            _ => self.receive_bytes(machine, call, id, buffers),
        }
    }

    fn wait_for_input(&mut self, call: &Call, id: FileId) -> Result<Outcome, Errno> {
        let file = &self.files[id];
        let deadline = file.receive_timeout.get().map(|timeout| call.started.saturating_add(timeout));
        // A call that has begun to wait is not affected by a change of `O_NONBLOCK`.
        let is_nonblocking = file.is_nonblocking && call.woken.is_none()
            || message_flags(call).is_some_and(|flags| flags as u32 & MSG_DONTWAIT != 0);
        if is_nonblocking || deadline.is_some_and(|deadline| deadline <= self.now) {
            return Err(EAGAIN);
        }
        self.pin(call, id);
        self.watch(call.thread, id, POLLIN | POLLERR | POLLHUP)?;
        let interrupt = if deadline.is_some() { Interrupt::Fail } else { Interrupt::Restart };
        Ok(Outcome::Park(Wait { deadline: deadline.into(), interrupt, ..Wait::default() }))
    }

    fn receive_bytes(
        &mut self,
        machine: &impl Machine,
        call: &Call,
        id: FileId,
        buffers: Buffers,
    ) -> Result<Outcome, Errno> {
        let unread = self.files[id].unread();
        let result = buffers.iter(machine).try_for_each(|buffer| {
            let (mut address, mut room) = buffer?;
            while let (Some(piece), 1..) = ({ self.input(id).next() }, room) {
                let count = piece.len().min(room);
                machine.write(address, &piece[..count])?;
                self.discard_input(id, count);
                (address, room) = (address + count as u64, room - count);
            }
            Ok(())
        });
        if let Kind::Socket(socket) = self.files[id].kind {
            self.mark_changed(id);
            if socket.is_congested {
                self.report_socket(id);
            }
        }
        // A stream has no sender's address and no control messages.
        match (call.number, call.args[1]) {
            (RECVFROM, _) if buffers.has_extras => machine.put(call.args[5], &0u32)?,
            (RECVMSG, header) => {
                if buffers.has_extras {
                    machine.put(header + NAME_LENGTH, &0u32)?;
                    machine.put(header + CONTROL_LENGTH, &0u64)?;
                }
                machine.put(header + FLAGS, &(call.args[2] as u32 & MSG_CMSG_CLOEXEC))?;
            }
            _ => {}
        }
        partial(unread - self.files[id].unread(), result)
    }

    /// Makes the network notice a change of a socket's buffers.
    pub(crate) fn report_socket(&mut self, id: FileId) {
        self.mark_changed(id);
        match self.files[id].kind {
            Kind::Socket(socket) if socket.is_local => self.request_supervisor(),
            _ => self.unsettle(),
        }
    }

    /// Adds to a simulated eventfd. Returns false for any other file, and if the counter would be full. A full counter is
    /// not writable, which the supervisor leaves to Linux.
    pub fn add_to_counter(&mut self, id: FileId, amount: u64) -> bool {
        let Kind::Counter { value, .. } = &mut self.files[id].kind else { return false };
        let Some(sum) = value.checked_add(amount).filter(|sum| *sum < u64::MAX - 1) else { return false };
        *value = sum;
        self.notify(id, POLLIN);
        true
    }

    pub(super) fn send(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let transfer = self.simple_transfer(machine, call)?.filter(|(_, buffers)| !buffers.has_extras);
        let Some((id, buffers)) = transfer else { return Ok(Outcome::Next) };
        let fill =
            |address: u64| move |at: usize, piece: &mut [u8]| machine.read(address.wrapping_add(at as u64), piece);
        match self.files[id].kind {
            Kind::Counter { .. } if buffers.count.is_none() && buffers.length == 8 => {
                Ok(if self.add_to_counter(id, machine.get(buffers.address)?) {
                    Outcome::Return(8)
                } else {
                    Outcome::Next
                })
            }
            Kind::Channel(end) if end.capacity == 0 => Err(EBADF),
            Kind::Channel(end) if self.files[end.peer].unread() + buffers.length <= end.capacity as usize => {
                let before = self.files[end.peer].unread();
                let result = buffers.iter(machine).try_for_each(|buffer| {
                    let (address, length) = buffer?;
                    self.append_input(end.peer, length, fill(address))
                });
                let done = self.files[end.peer].unread() - before;
                if done > 0 {
                    self.notify(end.peer, READABLE);
                }
                partial(done, result)
            }
            Kind::Socket(socket) if socket.is_open && buffers.length <= self.files[id].room(&socket) => {
                let before = self.files[id].unsent();
                let result = buffers.iter(machine).try_for_each(|buffer| {
                    let (address, length) = buffer?;
                    self.append_output(id, length, fill(address))
                });
                let done = self.files[id].unsent() - before;
                self.transmit(id, done as u32);
                partial(done, result)
            }
            _ => Ok(Outcome::Next),
        }
    }
}
