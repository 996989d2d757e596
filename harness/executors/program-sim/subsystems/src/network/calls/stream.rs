//! Sending and receiving over TCP, with the order of checks of Linux's `tcp_sendmsg` and `tcp_recvmsg`.

use duress_supervisor::{Errno, Interrupt, Outcome, Wait};

use super::memory::Message;
use super::{CallResult, SocketCall};
use crate::network::model::Phase;

/// The most bytes that are copied from a program at a time.
const MAX_PIECE: usize = 256 << 10;

impl SocketCall<'_> {
    /// Transfers the call's messages. `transfer` gets each one with the number of its bytes that are done. The progress
    /// of a batch has the index of the message in its upper half.
    pub(super) fn each_stream_message(&mut self, transfer: fn(&mut Self, &Message, usize) -> CallResult) -> CallResult {
        let first = self.call.progress >> 32;
        let mut done = self.call.progress as u32 as usize;
        let step = |call: &mut Self, index, done: usize| {
            let message = call.message(index)?;
            // The program may have shortened the buffers of a blocked call.
            transfer(call, &message, done.min(message.length())).map(|outcome| (message, outcome))
        };
        let Some(size) = self.batch_size() else { return step(self, 0, done).map(|(_, outcome)| outcome) };
        let is_sending = self.call.number == libc::SYS_sendmmsg;
        let waits_for_one = !is_sending && (self.has_flag(libc::MSG_WAITFORONE) || self.call.args[4] != 0);
        for index in first..size {
            match step(self, index, std::mem::take(&mut done)) {
                Ok((message, Outcome::Return(length))) => {
                    self.store_length(&message, length as usize)?;
                    if is_sending && (length as usize) < message.length() {
                        return Ok(Outcome::Return(index as i64 + 1));
                    }
                }
                Ok((message, Outcome::Park(wait))) => {
                    let count = (index + u64::from(wait.progress > 0)) as i64;
                    if wait.progress > 0 {
                        self.store_length(&message, wait.progress as usize)?;
                    }
                    if waits_for_one && index > 0 {
                        return Ok(Outcome::Return(count));
                    }
                    let interrupt = if count > 0 { Interrupt::Return(count) } else { wait.interrupt };
                    return Ok(Outcome::Park(Wait { progress: index << 32 | wait.progress, interrupt, ..wait }));
                }
                Err(errno) if index == 0 => return Err(errno),
                _ => return Ok(Outcome::Return(index as i64)),
            }
        }
        Ok(Outcome::Return(size as i64))
    }

    pub(super) fn send_stream(&mut self, message: &Message, done: usize) -> CallResult {
        if self.has_flag(libc::MSG_FASTOPEN) {
            return Err(self.cx.refuse(self.call, "MSG_FASTOPEN", libc::EOPNOTSUPP));
        }
        self.write_stream(done, message.length(), |call, start, length| call.gather(message, start, length))
    }

    /// Sends `length` bytes, of which some are `done`. `source` gets the position and the length of each piece, and may
    /// return fewer bytes.
    pub(super) fn write_stream(
        &mut self,
        mut done: usize,
        length: usize,
        mut source: impl FnMut(&mut Self, usize, usize) -> CallResult<Vec<u8>>,
    ) -> CallResult {
        let partial = |done: usize, error: Errno| if done > 0 { Ok(Outcome::Return(done as i64)) } else { Err(error) };
        loop {
            let socket = self.socket()?;
            let room = socket.room().min(MAX_PIECE);
            match socket.phase {
                Phase::Connecting => return self.wait(libc::POLLOUT, 0),
                Phase::Connected if !socket.is_shut_for_writing() => {}
                _ if done > 0 => return Ok(Outcome::Return(done as i64)),
                _ => return Err(self.broken_pipe()),
            }
            if length > 0 && room == 0 {
                return self.wait(libc::POLLOUT, done as u64);
            }
            let bytes = match source(self, done, room.min(length - done)) {
                Ok(bytes) => bytes,
                Err(error) => return partial(done, error),
            };
            self.bridge.model.write(self.id, &bytes);
            done += bytes.len();
            if done == length || bytes.is_empty() {
                return Ok(Outcome::Return(done as i64));
            }
            self.synchronize()?;
        }
    }

    /// The error of a write to a stream that is not connected.
    fn broken_pipe(&mut self) -> Errno {
        let error = self.check_error().err().unwrap_or(Errno(libc::EPIPE));
        if error.0 == libc::EPIPE && !self.has_flag(libc::MSG_NOSIGNAL) {
            self.cx.signal_thread(self.call.tid, libc::SIGPIPE);
        }
        error
    }

    pub(super) fn receive_stream(&mut self, message: &Message, done: usize) -> CallResult {
        if self.has_flag(libc::MSG_ERRQUEUE | libc::MSG_OOB) {
            return Err(Errno(if self.has_flag(libc::MSG_OOB) { libc::EINVAL } else { libc::EAGAIN }));
        }
        let length = message.length();
        let peeks = self.has_flag(libc::MSG_PEEK);
        let target =
            if self.has_flag(libc::MSG_WAITALL) { length } else { self.socket()?.options.low_water().min(length) };
        let mut done = if peeks { 0 } else { done };
        loop {
            let bytes = self.peek(length - done);
            if !self.has_flag(libc::MSG_TRUNC) {
                self.scatter(message, done, &bytes)?;
            }
            done += bytes.len();
            if peeks || bytes.is_empty() {
                break;
            }
            // Within a host, the free space brings more data at once.
            self.consume(bytes.len())?;
        }
        let has_data = done > 0 || self.cx.kernel().file(self.file).unread() > 0;
        let outcome = match has_data && done >= target {
            true => Outcome::Return(done as i64),
            false => self.await_input(done)?,
        };
        self.finish_message(message, &[], &[], 0).and(Ok(outcome))
    }

    /// Up to `limit` of the unread bytes.
    pub(super) fn peek(&self, limit: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for piece in self.cx.kernel().input(self.file) {
            bytes.extend_from_slice(&piece[..piece.len().min(limit - bytes.len())]);
        }
        bytes
    }

    pub(super) fn consume(&mut self, count: usize) -> CallResult<()> {
        self.cx.kernel_mut().discard_input(self.file, count);
        self.bridge.model.set_unread(self.id, self.cx.kernel().file(self.file).unread());
        self.synchronize()
    }

    /// Waits for more than the `done` bytes that a call has received, unless no more can come.
    pub(super) fn await_input(&mut self, done: usize) -> CallResult {
        let socket = self.socket()?;
        let phase = socket.phase;
        let is_shut = socket.is_shut_for_reading();
        if done == 0 && !socket.peer_finished() {
            self.check_error()?;
        }
        match phase {
            Phase::Listening => Err(Errno(libc::ENOTCONN)),
            _ if is_shut => Ok(Outcome::Return(done as i64)),
            Phase::Idle => Err(Errno(libc::ENOTCONN)),
            _ => self.wait(libc::POLLIN, done as u64),
        }
    }
}
