//! Copies a program's output from a pipe to its log.
//!
//! With the log itself as its output, a program would erase it by opening it again, as in `echo x > /dev/stderr`.

use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::thread;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::stat::{Mode, fchmod};
use parking_lot::Mutex;

/// The most that a pipe holds if a program enlarges it: the default of `fs.pipe-max-size`.
const MAX_PIPE_BYTES: u64 = 1 << 20;

/// The reading end of a program's output.
#[derive(Debug)]
pub(super) struct OutputPipe {
    reader: PipeReader,
    /// The lock also covers the reads, which keeps the output in order.
    log: Mutex<File>,
}

impl OutputPipe {
    /// Also returns the writing end. A thread copies the output until all copies of that end are closed.
    pub(super) fn open(log: File) -> io::Result<(Arc<OutputPipe>, OwnedFd)> {
        let (reader, writer) = io::pipe()?;
        fcntl(&reader, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        // The program may change its user before it opens `/dev/stdout`.
        fchmod(&writer, Mode::from_bits_truncate(0o666))?;
        let pipe = Arc::new(OutputPipe { reader, log: Mutex::new(log) });
        let followed = Arc::clone(&pipe);
        thread::Builder::new().name("output".into()).spawn(move || followed.follow())?;
        Ok((pipe, writer.into()))
    }

    fn follow(&self) {
        loop {
            let mut polled = [PollFd::new(self.reader.as_fd(), PollFlags::POLLIN)];
            if poll(&mut polled, PollTimeout::NONE).is_ok() && polled[0].revents() == Some(PollFlags::POLLHUP) {
                return;
            }
            self.flush();
        }
    }

    /// Returns once the log has all that was written before the call.
    pub(super) fn flush(&self) {
        let mut log = self.log.lock();
        let mut bytes = Vec::new();
        // The only error is that the pipe is empty now. The bytes up to there are kept.
        let _ = (&self.reader).take(MAX_PIPE_BYTES).read_to_end(&mut bytes);
        if let Err(error) = log.write_all(&bytes) {
            tracing::warn!(%error, "cannot write {} bytes of a program's output to its log", bytes.len());
        }
    }
}
