//! The end of a longer cable: an interface whose frames somebody carries elsewhere.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, send};

use crate::FabricError;
use crate::frame::OFFLOAD_HEADER;
use crate::socket::{Batch, PacketSocket};

/// Frames read at once.
const BATCH: usize = 32;
/// How often it is looked whether the wire has been cut, in milliseconds.
const GLANCE: u16 = 100;
/// How often a frame is tried again while the receiver's backlog is full, and how long after.
const RETRIES: u32 = 20;
const PAUSE: Duration = Duration::from_micros(100);

/// An interface, and the frames that come and go by it. What a frame is here has the header that says what is left to do
/// in segmentation and checksums; the other end's [`put`](Wire::put) takes it as it is.
#[derive(Debug)]
pub struct Wire {
    socket: PacketSocket,
    cut: AtomicBool,
}

impl Wire {
    /// Opens an interface of the calling thread's network namespace.
    ///
    /// # Errors
    /// If there is none of this name, or packet sockets can't be had.
    pub fn open(interface: &str) -> Result<Wire, FabricError> {
        let failed = |(step, source)| FabricError::Interface { interface: interface.into(), step, source };
        Ok(Wire { socket: PacketSocket::open(interface).map_err(failed)?, cut: AtomicBool::new(false) })
    }

    /// Hands on all frames that arrive at the interface, some at a time and in order, until it is [cut](Wire::cut) or
    /// nobody takes them.
    ///
    /// # Errors
    /// Of whoever takes them, or of the interface.
    pub fn carry(&self, mut take: impl FnMut(&mut dyn Iterator<Item = &[u8]>) -> io::Result<()>) -> io::Result<()> {
        let mut batch = Batch::new(BATCH);
        while !self.cut.load(Ordering::Relaxed) {
            match batch.receive(&self.socket) {
                Ok(count) => take(&mut (0..count).filter(|i| !batch.is_truncated(*i)).map(|i| batch.frame(i)))?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let mut waited_on = [PollFd::new(self.socket.as_fd(), PollFlags::POLLIN)];
                    match poll(&mut waited_on, PollTimeout::from(GLANCE)) {
                        Ok(_) | Err(Errno::EINTR) => {}
                        Err(error) => return Err(error.into()),
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Puts a frame on the interface. One that finds no room is lost, as on any network.
    pub fn put(&self, frame: &[u8]) {
        for _ in 0..RETRIES {
            match send(self.socket.as_fd().as_raw_fd(), frame, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN | Errno::ENOBUFS) => thread::sleep(PAUSE),
                _ => return,
            }
        }
    }

    /// Ends whoever [carries](Wire::carry) its frames.
    pub fn cut(&self) {
        self.cut.store(true, Ordering::Relaxed);
    }
}

/// Who a frame of a [`Wire`] is for, if it carries IPv4.
pub fn receiver(frame: &[u8]) -> Option<Ipv4Addr> {
    const KIND: usize = 12;
    const IPV4: [u8; 2] = [8, 0];
    const RECEIVER: usize = 14 + 16;
    let ethernet = frame.get(OFFLOAD_HEADER..)?;
    let address: [u8; 4] = ethernet.get(RECEIVER..RECEIVER + 4)?.try_into().ok()?;
    (ethernet[KIND..KIND + 2] == IPV4).then(|| address.into())
}
