//! Sends probes from a port that the target may have bound, to verify the faults of that port.

use std::io;
use std::net::{SocketAddr, UdpSocket};

use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};

/// A raw socket that writes its own UDP headers, so it neither binds its source port nor takes the port's traffic.
#[derive(Debug)]
pub struct SourcePort {
    raw: UdpSocket,
    port: u16,
}

impl SourcePort {
    /// Opens a sender in the calling thread's network namespace.
    ///
    /// # Errors
    /// Without CAP_NET_RAW in that namespace.
    pub fn open(port: u16) -> io::Result<SourcePort> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        Ok(SourcePort { raw: socket(AddressFamily::Inet, SockType::Raw, flags, SockProtocol::Udp)?.into(), port })
    }

    pub(crate) fn send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        // A checksum of zero means that there is none (RFC 768).
        let header = [self.port, to.port(), payload.len() as u16 + 8, 0].map(u16::to_be_bytes);
        self.raw.send_to(&[header.as_flattened(), payload].concat(), (to.ip(), 0))
    }
}
