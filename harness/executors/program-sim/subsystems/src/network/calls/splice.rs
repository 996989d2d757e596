//! `sendfile` and `splice` with a TCP socket. The supervisor copies the data.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;

use duress_supervisor::{Errno, Outcome};

use super::{CallResult, SocketCall};
use crate::network::model::Protocol;
use crate::syscalls::{Descriptor, WOULD_BLOCK};

/// The most bytes that one call moves.
const MAX_TRANSFER: u64 = 0x7fff_f000;

impl SocketCall<'_> {
    /// Checks that the socket is a stream, and that the other descriptor has the given `S_IF*` type.
    fn check_ends(&mut self, index: usize, kind: u32) -> CallResult<()> {
        let other = self.cx.file(self.call, index)?;
        // The supervisor's own transfer changes the events of a pipe.
        self.cx.kernel_mut().disturb();
        // Callers fall back to `read` and `write`.
        let fits =
            self.cx.identity(other).is_some_and(|file| file.kind == kind) && self.socket()?.protocol == Protocol::Tcp;
        if fits { Ok(()) } else { Err(Errno(libc::EINVAL)) }
    }

    pub(super) fn send_file(&mut self) -> CallResult {
        let [_, fd, offset_address, count, ..] = self.call.args;
        self.check_ends(1, libc::S_IFREG)?;
        let tid = self.call.tid;
        let mut file = File::from(self.cx.borrow(self.call.tid, fd as i32)?);
        self.write_stream(self.call.progress as usize, count.min(MAX_TRANSFER) as usize, |call, _, length| {
            let offset =
                if offset_address == 0 { file.stream_position()? } else { call.cx.get(tid, offset_address)? };
            let mut bytes = vec![0; length];
            let length = file.read_at(&mut bytes, offset)?;
            bytes.truncate(length);
            match offset_address {
                0 => drop(file.seek(SeekFrom::Current(length as i64))?),
                address => call.cx.put(tid, address, &(offset + length as u64))?,
            }
            Ok(bytes)
        })
    }

    /// Waits for the pipe of a call of `splice`.
    fn await_pipe(&mut self, pipe: Descriptor, event: i16) -> CallResult {
        match pipe.is_blocking() && self.call.args[5] as u32 & libc::SPLICE_F_NONBLOCK == 0 {
            true => pipe.wait(self.cx, self.call, event, 0),
            false => Err(Errno(libc::EAGAIN)),
        }
    }

    pub(super) fn splice_from_pipe(&mut self) -> CallResult {
        self.check_ends(0, libc::S_IFIFO)?;
        let pipe = Descriptor::argument(self.cx, self.call, 0)?;
        if !pipe.is_ready(libc::POLLIN) && self.call.progress == 0 {
            return self.await_pipe(pipe, libc::POLLIN);
        }
        let mut reader = File::from(pipe.fd.try_clone()?);
        self.write_stream(self.call.progress as usize, self.call.args[4].min(MAX_TRANSFER) as usize, |_, _, length| {
            let mut bytes = vec![0; if pipe.is_ready(libc::POLLIN) { length } else { 0 }];
            let length = reader.read(&mut bytes)?;
            bytes.truncate(length);
            Ok(bytes)
        })
    }

    pub(super) fn splice_to_pipe(&mut self) -> CallResult {
        self.check_ends(2, libc::S_IFIFO)?;
        let pipe = Descriptor::argument(self.cx, self.call, 2)?;
        let bytes = self.peek(self.call.args[4] as usize);
        if bytes.is_empty() {
            return if self.call.args[4] == 0 { Ok(Outcome::Return(0)) } else { self.await_input(0) };
        }
        match pipe.without_blocking(|| {
            nix::unistd::write(&pipe.fd, &bytes).map_or_else(|errno| -(errno as i64), |count| count as i64)
        }) {
            WOULD_BLOCK => self.await_pipe(pipe, libc::POLLOUT),
            count => self.consume(count.max(0) as usize).map(|()| Outcome::Return(count)),
        }
    }
}
