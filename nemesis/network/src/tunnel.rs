//! A tunnel endpoint: an interface whose frames the caller relays to another machine.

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
use crate::socket::{PacketSocket, ReceiveBatch};

/// Frames read at once.
const BATCH: usize = 32;
/// How often to check whether the tunnel was closed, in milliseconds.
const POLL_INTERVAL_MS: u16 = 100;
/// The number of send attempts while the receiver's backlog is full, and the delay between them.
const RETRIES: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_micros(100);

/// One end of an Ethernet tunnel. Frames include the virtio offload header, and can be passed unchanged to the other
/// end's [`inject`](Tunnel::inject).
#[derive(Debug)]
pub struct Tunnel {
    socket: PacketSocket,
    closed: AtomicBool,
}

impl Tunnel {
    /// Opens an interface in the calling thread's network namespace.
    ///
    /// # Errors
    /// If the interface does not exist, or packet sockets are unavailable.
    pub fn open(interface: &str) -> Result<Tunnel, FabricError> {
        let failed = |(step, source)| FabricError::Interface { interface: interface.into(), step, source };
        Ok(Tunnel { socket: PacketSocket::open(interface).map_err(failed)?, closed: AtomicBool::new(false) })
    }

    /// Passes incoming frames to `sink` in ordered batches, until the tunnel is [closed](Tunnel::close).
    ///
    /// # Errors
    /// If `sink` or the interface fails.
    pub fn forward(&self, mut sink: impl FnMut(&mut dyn Iterator<Item = &[u8]>) -> io::Result<()>) -> io::Result<()> {
        let mut batch = ReceiveBatch::new(BATCH);
        while !self.closed.load(Ordering::Relaxed) {
            match batch.receive(&self.socket) {
                Ok(count) => sink(&mut (0..count).filter(|i| !batch.is_truncated(*i)).map(|i| batch.frame(i)))?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let mut waited_on = [PollFd::new(self.socket.as_fd(), PollFlags::POLLIN)];
                    match poll(&mut waited_on, PollTimeout::from(POLL_INTERVAL_MS)) {
                        Ok(_) | Err(Errno::EINTR) => {}
                        Err(error) => return Err(error.into()),
                    }
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Sends a frame on the interface. It is dropped if the buffers stay full, as on any network.
    pub fn inject(&self, frame: &[u8]) {
        for _ in 0..RETRIES {
            match send(self.socket.as_fd().as_raw_fd(), frame, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN | Errno::ENOBUFS) => thread::sleep(RETRY_DELAY),
                _ => return,
            }
        }
    }

    /// Makes [`forward`](Tunnel::forward) return.
    pub fn close(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }
}

/// The destination address of a [`Tunnel`] frame, if it holds an IPv4 packet.
pub fn destination_address(frame: &[u8]) -> Option<Ipv4Addr> {
    const ETHERTYPE: usize = 12;
    const IPV4: [u8; 2] = [8, 0];
    const DESTINATION: usize = 14 + 16;
    let ethernet = frame.get(OFFLOAD_HEADER..)?;
    let address: [u8; 4] = ethernet.get(DESTINATION..DESTINATION + 4)?.try_into().ok()?;
    (ethernet[ETHERTYPE..ETHERTYPE + 2] == IPV4).then(|| address.into())
}
