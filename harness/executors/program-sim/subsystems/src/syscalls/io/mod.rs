//! Calls on descriptors that can block.
//!
//! Pipes, Unix sockets and epoll instances are the kernel's own. The supervisor borrows a call's descriptor and lets
//! the kernel run the unchanged call if it cannot block, which costs no further stop. Otherwise it parks the thread
//! until the descriptor is ready. If readiness does not tell whether a call would block, the call is attempted in
//! non-blocking mode.

mod descriptor;
mod fifo;
mod locks;
mod poll;
mod retry;
mod rules;
mod splice;
mod transfer;

use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

use fifo::Fifos;

/// Blocking I/O in virtual time. It must follow all other subsystems that handle calls on descriptors.
#[derive(Debug, Default)]
pub struct Io {
    fifos: Fifos,
}

impl Subsystem for Io {
    fn name(&self) -> &'static str {
        "io"
    }

    fn rules(&self) -> Vec<Rule> {
        rules::all()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        match call.number {
            libc::SYS_read
            | libc::SYS_readv
            | libc::SYS_preadv2
            | libc::SYS_recvfrom
            | libc::SYS_recvmsg
            | libc::SYS_accept
            | libc::SYS_accept4 => transfer::receive(cx, call),
            libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 | libc::SYS_sendto | libc::SYS_sendmsg => {
                transfer::send(cx, call)
            }
            libc::SYS_connect | libc::SYS_sendmmsg => transfer::attempt(cx, call, libc::POLLOUT),
            libc::SYS_recvmmsg => transfer::attempt(cx, call, libc::POLLIN),
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2 => poll::epoll(cx, call),
            libc::SYS_poll | libc::SYS_ppoll => poll::poll(cx, call),
            libc::SYS_select | libc::SYS_pselect6 => poll::select(cx, call),
            libc::SYS_sendfile | libc::SYS_splice | libc::SYS_tee => splice::splice(cx, call),
            libc::SYS_vmsplice => splice::vmsplice(cx, call),
            libc::SYS_flock => Ok(locks::flock(cx, call)),
            libc::SYS_fcntl => Ok(locks::fcntl(cx, call)),
            libc::SYS_semop | libc::SYS_semtimedop => locks::semaphore(cx, call),
            libc::SYS_msgsnd | libc::SYS_msgrcv => Ok(locks::message_queue(cx, call)),
            libc::SYS_open | libc::SYS_openat => self.fifos.open(cx, call),
            libc::SYS_mknod | libc::SYS_mknodat => {
                self.fifos.enable();
                Ok(Outcome::Next)
            }
            _ => Ok(Outcome::Next),
        }
    }

    fn interrupted(&mut self, cx: &mut Context, call: &Call) {
        self.fifos.cancel(call);
        poll::store_remaining_time(cx, call);
    }

    fn exec(&mut self, _: &mut Context, pid: Pid) {
        self.fifos.cancel_all(pid);
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.fifos.cancel_all(pid);
    }
}
