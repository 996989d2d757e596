//! Removes the TCP connections that a host's kernel keeps after their processes have exited.
//!
//! The kernel retransmits the remaining data and the FIN of such a connection for minutes. A machine that has lost its
//! power knows none of them.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, setsockopt, socket, sockopt};

use crate::DeployError;
use crate::netlink::{LOOPBACK_INDEX, NetlinkBatch};

/// The kernel answers unexpected segments of one connection only twice a second, so this allows several attempts.
const TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// A connection to another host that no process holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosingSocket {
    /// This host's end.
    pub local: SocketAddrV4,
    /// The peer's end.
    pub remote: SocketAddrV4,
    /// Whether the kernel still has data or a FIN to deliver.
    pub is_sending: bool,
}

/// Lists the closing sockets in the calling thread's network namespace.
///
/// # Errors
/// If the kernel's table cannot be read.
pub fn closing_sockets() -> io::Result<Vec<ClosingSocket>> {
    let ipv4 = fs::read_to_string("/proc/thread-self/net/tcp")?;
    // Dual-stack sockets are listed separately, if the kernel has IPv6.
    let ipv6 = fs::read_to_string("/proc/thread-self/net/tcp6").unwrap_or_default();
    Ok(ipv4.lines().chain(ipv6.lines()).filter_map(parse_row).collect())
}

/// Parses a row of `/proc/net/tcp`. Returns `None` unless it is a closing socket.
fn parse_row(row: &str) -> Option<ClosingSocket> {
    let columns: Vec<&str> = row.split_whitespace().collect();
    let [_, local, remote, state, _, _, _, _, _, "0", ..] = columns[..] else { return None };
    let is_sending = match state {
        // FIN_WAIT1, LAST_ACK and CLOSING.
        "04" | "09" | "0B" => true,
        // FIN_WAIT2 and TIME_WAIT.
        "05" | "06" => false,
        _ => return None,
    };
    let local = parse_address(local)?;
    let remote = parse_address(remote)?;
    (!remote.ip().is_loopback() && remote.ip() != local.ip()).then_some(ClosingSocket { local, remote, is_sending })
}

/// Parses an IPv4 or IPv4-mapped address, which the kernel prints as words in native byte order.
fn parse_address(text: &str) -> Option<SocketAddrV4> {
    let (address, port) = text.split_once(':')?;
    let mapped = format!("{:024X}", u32::from_ne_bytes([0, 0, 0xff, 0xff]));
    let word = u32::from_str_radix(address.strip_prefix(&mapped).unwrap_or(address), 16).ok()?;
    let is_ipv4 = address.len() == 8 || address.starts_with(&mapped);
    is_ipv4.then_some(SocketAddrV4::new(word.to_ne_bytes().into(), u16::from_str_radix(port, 16).ok()?))
}

/// Removes the closing sockets of the calling thread's network namespace, and returns their number. No packet leaves
/// the host.
///
/// `SOCK_DESTROY` is missing from many kernels, so this uses TCP's own recovery from half-open connections (RFC 9293,
/// section 3.5.1). The peers' addresses briefly become local, and a new connection is opened from each peer's port. The
/// old socket answers with its sequence numbers, and the new one resets it.
pub(super) fn forget_all() -> Result<usize, DeployError> {
    let sockets = list()?;
    let peers: BTreeSet<Ipv4Addr> = sockets.iter().map(|socket| *socket.remote.ip()).collect();
    let mut add = NetlinkBatch::default();
    let mut remove = NetlinkBatch::default();
    for peer in &peers {
        add.add_address(LOOPBACK_INDEX, *peer, 32);
        remove.remove_address(LOOPBACK_INDEX, *peer, 32);
    }
    let reset = add.send().and_then(|()| reset_all(&sockets));
    let removed = remove.send();
    reset.and(removed).map(|()| sockets.len())
}

fn list() -> Result<Vec<ClosingSocket>, DeployError> {
    closing_sockets().map_err(|e| DeployError::kernel("list the host's connections", e))
}

fn reset_all(sockets: &[ClosingSocket]) -> Result<(), DeployError> {
    let deadline = Instant::now() + TIMEOUT;
    let mut left = sockets.to_vec();
    loop {
        // A socket whose address the host has given up cannot be reached, and cannot send either.
        left.retain(|socket| provoke_reset(socket) != Err(Errno::ENETUNREACH));
        left = list()?.into_iter().filter(|socket| socket.is_sending && left.contains(socket)).collect();
        match left.first() {
            None => return Ok(()),
            Some(ClosingSocket { local, remote, .. }) if Instant::now() > deadline => {
                return Err(DeployError::Hosts(format!("cannot remove the connection from {local} to {remote}")));
            }
            Some(_) => std::thread::sleep(RETRY_INTERVAL),
        }
    }
}

/// Connects from the peer's end. On the loopback interface, the whole exchange happens during the call.
fn provoke_reset(closing: &ClosingSocket) -> nix::Result<()> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let probe = socket(AddressFamily::Inet, SockType::Stream, flags, None)?;
    setsockopt(&probe, sockopt::ReuseAddr, &true)?;
    bind(probe.as_raw_fd(), &SockaddrIn::from(closing.remote))?;
    connect(probe.as_raw_fd(), &SockaddrIn::from(closing.local))
}
