//! `signalfd`, simulated by a pipe.
//!
//! A real signalfd reports the signals of the thread that polls it, so the supervisor cannot poll it for a parked
//! thread. The supervisor instead dequeues matching signals as they arrive, and writes their records to a pipe. The
//! pipe serves only the process that created it.

use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;

use super::signal::read_set;
use crate::context::inject::result;
use crate::context::process::SignalPipe;
use crate::context::signals::SignalSets;
use crate::plain::bytes_of;
use crate::sys::{self, SignalInfo};
use crate::{Call, Context, Errno, Outcome, Pid, Tid};

impl SignalPipe {
    /// `POLLERR` if the process has closed the pipe, and `POLLOUT` if a record fits.
    fn events(&self) -> i16 {
        let mut descriptor = [libc::pollfd { fd: self.writer.as_raw_fd(), events: libc::POLLOUT, revents: 0 }];
        sys::poll(&mut descriptor).map_or(0, |_| descriptor[0].revents)
    }
}

pub(super) fn create(cx: &mut Context, call: &Call, flags: u64) -> Result<Outcome, Errno> {
    let signals = read_set(cx, call, call.args[1], call.args[2])?;
    let mut fd = call.args[0] as i32;
    if fd == -1 {
        let ends = cx.scratch(call.tid, size_of::<[i32; 2]>());
        result(cx.execute(call.tid, libc::SYS_pipe2, [ends, flags, 0, 0, 0, 0]))?;
        let [read_end, write_end] = cx.get::<[i32; 2]>(call.tid, ends)?;
        let writer = cx.borrow(call.tid, write_end)?.into();
        cx.execute(call.tid, libc::SYS_close, [write_end as u64, 0, 0, 0, 0, 0]);
        cx.process_mut(call.pid)?.signal_pipes.push(SignalPipe { writer, signals });
        fd = read_end;
    } else {
        let identity = |file: &File| file.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()));
        let wanted = identity(&cx.borrow(call.tid, fd)?.into());
        let pipe = cx.process_mut(call.pid)?.signal_pipes.iter_mut().find(|pipe| identity(&pipe.writer) == wanted);
        pipe.ok_or(Errno(libc::EINVAL))?.signals = signals;
    }
    cx.fill_signal_pipes(call.pid, call.tid, 0);
    Ok(Outcome::Return(fd.into()))
}

impl Context {
    /// Moves the pending signals that a thread blocks to its process's pipes, except those that a thread has accepted.
    pub(crate) fn fill_signal_pipes(&mut self, pid: Pid, tid: Tid, accepted: u64) {
        let Ok(process) = self.process_mut(pid) else { return };
        let mut pipes = std::mem::take(&mut process.signal_pipes);
        pipes.retain(|pipe| pipe.events() & libc::POLLERR == 0);
        // The newest pipe comes first: a child may keep open an older one that the process itself has closed.
        for pipe in pipes.iter_mut().rev() {
            let signals = pipe.signals & sys::signal_mask(tid) & !accepted;
            while SignalSets::of(tid).pending & signals != 0
                && pipe.events() == libc::POLLOUT
                && let Ok(info) = self.dequeue_signal(tid, signals)
            {
                if let Err(error) = pipe.writer.write_all(bytes_of(&record(info))) {
                    self.abort_thread(tid, &format!("cannot receive a signal through signalfd: {error}"));
                }
            }
        }
        if let Ok(process) = self.process_mut(pid) {
            process.signal_pipes = pipes;
        }
    }

    /// Takes one of `signals`, of which at least one is pending.
    fn dequeue_signal(&mut self, tid: Tid, signals: u64) -> Result<SignalInfo, Errno> {
        let buffer = self.scratch(tid, size_of::<SignalInfo>());
        self.put(tid, buffer, &signals)?;
        result(self.execute(tid, libc::SYS_rt_sigtimedwait, [buffer, buffer, 0, 8, 0, 0]))?;
        self.get(tid, buffer)
    }
}

/// Converts a `siginfo_t` to a `signalfd_siginfo`.
fn record(info: SignalInfo) -> [i32; 32] {
    let [signal, errno, code, _, pid, uid, value, value_high, ..] = info;
    let mut record = [0; 32];
    record[..5].copy_from_slice(&[signal, errno, code, pid, uid]);
    // The fields are `ssi_status`, `ssi_int` and `ssi_ptr`.
    let payload = if signal == libc::SIGCHLD { [value, 0, 0, 0] } else { [0, value, value, value_high] };
    record[10..14].copy_from_slice(&payload);
    record
}
