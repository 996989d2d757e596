//! The notification of a POSIX timer; see sigevent(3type).

use duress_supervisor::{Call, Context, Errno, Pid, Tid};

use super::clocks::Source;
use crate::syscalls::procfs;

/// A timer of `timer_create`.
#[derive(Debug)]
pub(super) struct PosixTimer {
    pub(super) source: Source,
    /// The expirations that the latest signal stands for, beyond the first.
    pub(super) overruns: i32,
    signal: Option<i32>,
    thread: Option<Tid>,
    value: u64,
    /// Whether this timer's latest signal may still be pending.
    sent: bool,
}

impl PosixTimer {
    /// Reads the arguments of `timer_create`.
    pub(super) fn new(cx: &Context, call: &Call, id: i32) -> Result<PosixTimer, Errno> {
        let source = Source::of(cx, call, call.args[0] as i32)?;
        let (value, [signal, notify, tid]) = match call.args[1] {
            0 => (id as u64, [libc::SIGALRM, libc::SIGEV_SIGNAL, 0]),
            event => (cx.get(call.tid, event)?, cx.get(call.tid, event + 8)?),
        };
        let tid = cx.outer_id(call.tid, tid).unwrap_or(0);
        let (signal, thread) = match (notify, signal) {
            (libc::SIGEV_NONE, _) => (None, None),
            (libc::SIGEV_SIGNAL | libc::SIGEV_THREAD, 1..=64) => (Some(signal), None),
            (libc::SIGEV_THREAD_ID, 1..=64) if cx.pid(tid) == Some(call.pid) => (Some(signal), Some(tid)),
            _ => return Err(Errno(libc::EINVAL)),
        };
        Ok(PosixTimer { source, overruns: 0, signal, thread, value, sent: false })
    }

    /// Reports `count` expirations. A periodic timer whose signal is still pending only counts overruns.
    #[expect(unsafe_code, reason = "only the raw system calls can queue a timer's siginfo")]
    pub(super) fn expire(&mut self, cx: &mut Context, pid: Pid, id: i32, count: u64, periodic: bool) {
        let Some(signal) = self.signal else { return };
        let count = i32::try_from(count).unwrap_or(i32::MAX);
        self.sent &= periodic && procfs::is_in_signal_sets(self.thread.unwrap_or(pid), &["SigPnd", "ShdPnd"], signal);
        if self.sent {
            self.overruns = self.overruns.saturating_add(count);
            return;
        }
        (self.overruns, self.sent) = (count - 1, true);
        let [low, high] = [self.value as i32, (self.value >> 32) as i32];
        cx.stop_threads(pid);
        let mut info = [0; 32];
        info[..8].copy_from_slice(&[signal, 0, libc::SI_TIMER, 0, id, self.overruns, low, high]);
        // SAFETY: `info` has the layout of a `siginfo_t`. If the thread has exited, the signal is lost, as in Linux.
        unsafe {
            match self.thread {
                Some(tid) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, pid, tid, signal, &raw const info),
                None => libc::syscall(libc::SYS_rt_sigqueueinfo, pid, signal, &raw const info),
            }
        };
        cx.signal_sent(pid);
    }
}
