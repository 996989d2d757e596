//! Makes a process map the patched copy of its code.
//!
//! The process may have neither a path to the copy nor the right to open it, so it receives a descriptor through a
//! socket. All of this happens while it is stopped, and leaves its descriptors and its stack as they were.

use std::io::IoSlice;
use std::os::fd::AsRawFd;

use duress_supervisor::{Context, Errno, Tid};
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::store::Image;

/// The size of a `struct msghdr`.
const HEADER_BYTES: usize = 56;
/// The size of a control message with one descriptor, and the descriptor's offset in it.
const CONTROL_BYTES: usize = 24;
const DESCRIPTOR_OFFSET: u64 = 16;

/// Replaces the code that a thread's process has mapped from `path`. Returns its address.
pub(super) fn replace(cx: &mut Context, tid: Tid, path: &str, image: &Image) -> Result<u64, Errno> {
    let mut descriptors = Vec::new();
    let address = cx.with_scratch::<{ HEADER_BYTES + CONTROL_BYTES }, _>(tid, |cx, scratch| {
        call(cx, tid, libc::SYS_socketpair, [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, scratch])?;
        let [sender, receiver]: [i32; 2] = cx.get(tid, scratch)?;
        descriptors.extend([sender, receiver]);
        let rights = [ControlMessage::ScmRights(&[image.copy.as_raw_fd()])];
        sendmsg::<()>(cx.borrow(tid, sender)?.as_raw_fd(), &[IoSlice::new(&[0])], &rights, MsgFlags::empty(), None)?;

        let control = scratch + HEADER_BYTES as u64;
        cx.put(tid, scratch, &[0, 0, 0, 0, control, CONTROL_BYTES as u64, 0, 0, 0, u64::MAX])?;
        call(cx, tid, libc::SYS_recvmsg, [receiver as u64, scratch, libc::MSG_DONTWAIT as u64, 0])?;
        // At its limit of open files, the process receives no descriptor, and the number stays invalid.
        let copy = cx.get(tid, control + DESCRIPTOR_OFFSET)?;
        descriptors.push(copy);
        cx.replace_code(tid, path, &image.pages, copy)
    });
    for descriptor in descriptors {
        let _ = call(cx, tid, libc::SYS_close, [descriptor as u64, 0, 0, 0]);
    }
    address
}

fn call(cx: &mut Context, tid: Tid, number: i64, [a, b, c, d]: [u64; 4]) -> Result<(), Errno> {
    match cx.execute(tid, number, [a, b, c, d, 0, 0]) {
        0.. => Ok(()),
        error => Err(Errno(-error as i32)),
    }
}
