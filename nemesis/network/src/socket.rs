//! Opens packet sockets, and reads and writes frames in batches.
//!
//! This module makes raw system calls, because no safe wrapper reuses its buffers and headers between calls.
#![expect(unsafe_code, reason = "packet socket options and batched reads and writes have no safe wrapper")]

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use crate::frame::FRAME_LIMIT;

/// The requested size of a port's send and receive buffers. A full TCP window of large frames must fit while the
/// forwarding thread is descheduled.
const SOCKET_BUFFER: libc::c_int = 8 << 20;

/// A raw packet socket bound to one interface.
#[derive(Debug)]
pub(crate) struct PacketSocket {
    fd: OwnedFd,
}

impl PacketSocket {
    /// Opens `interface` of the calling thread's network namespace. An error names its step.
    pub(crate) fn open(interface: &str) -> Result<PacketSocket, (&'static str, io::Error)> {
        let index = nix::net::if_::if_nametoindex(interface).map_err(|e| ("find the interface", e.into()))?;
        let kind = libc::SOCK_RAW | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
        // Protocol 0: nothing is received before bind, so no frame of another interface slips in.
        // SAFETY: plain arguments, no memory involved.
        let fd = unsafe { libc::socket(libc::AF_PACKET, kind, 0) };
        if fd < 0 {
            return Err(("create a packet socket, which needs CAP_NET_RAW and AF_PACKET", io::Error::last_os_error()));
        }
        // SAFETY: the call above succeeded, so the descriptor is open and has no other owner.
        let socket = PacketSocket { fd: unsafe { OwnedFd::from_raw_fd(fd) } };

        // Offloaded large frames and unfinished checksums pass through whole.
        socket.set(libc::SOL_PACKET, libc::PACKET_VNET_HDR, 1).map_err(|e| ("PACKET_VNET_HDR", e))?;
        // Ignore frames that the switch's namespace itself sends on the interface. Our own sends bypass the qdisc and
        // are never looped back.
        socket.set(libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, 1).map_err(|e| ("PACKET_IGNORE_OUTGOING", e))?;
        // Bypass the qdisc. It adds latency, and a veth's qdisc silently drops frames until a kernel worker has noticed
        // that the peer is up.
        socket.set(libc::SOL_PACKET, libc::PACKET_QDISC_BYPASS, 1).map_err(|e| ("PACKET_QDISC_BYPASS", e))?;
        // Root may exceed the system's limit; other users are capped at it.
        for (force, unprivileged) in [(libc::SO_RCVBUFFORCE, libc::SO_RCVBUF), (libc::SO_SNDBUFFORCE, libc::SO_SNDBUF)]
        {
            if socket.set(libc::SOL_SOCKET, force, SOCKET_BUFFER).is_err() {
                socket
                    .set(libc::SOL_SOCKET, unprivileged, SOCKET_BUFFER)
                    .map_err(|e| ("size the socket's buffers", e))?;
            }
        }

        // SAFETY: all zeroes is a valid value of this plain C struct.
        let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
        address.sll_family = libc::AF_PACKET as libc::c_ushort;
        address.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
        address.sll_ifindex = libc::c_int::try_from(index)
            .map_err(|_| ("find the interface", io::Error::from_raw_os_error(libc::ENODEV)))?;
        // SAFETY: the pointer and the length are those of a live sockaddr_ll.
        let bound = unsafe {
            libc::bind(
                socket.fd.as_raw_fd(),
                (&raw const address).cast(),
                size_of::<libc::sockaddr_ll>() as libc::socklen_t,
            )
        };
        if bound < 0 {
            return Err(("bind to the interface", io::Error::last_os_error()));
        }
        Ok(socket)
    }

    /// The number of frames dropped on a full receive buffer since the last call.
    pub(crate) fn take_missed(&self) -> u64 {
        let mut stats = libc::tpacket_stats { tp_packets: 0, tp_drops: 0 };
        let mut length = size_of::<libc::tpacket_stats>() as libc::socklen_t;
        // SAFETY: the pointer and the length are those of a live tpacket_stats.
        let done = unsafe {
            libc::getsockopt(
                self.fd.as_raw_fd(),
                libc::SOL_PACKET,
                libc::PACKET_STATISTICS,
                (&raw mut stats).cast(),
                &raw mut length,
            )
        };
        if done < 0 { 0 } else { u64::from(stats.tp_drops) }
    }

    fn set(&self, level: libc::c_int, option: libc::c_int, value: libc::c_int) -> io::Result<()> {
        // SAFETY: the pointer and the length are those of a live c_int.
        let done = unsafe {
            libc::setsockopt(
                self.fd.as_raw_fd(),
                level,
                option,
                (&raw const value).cast(),
                size_of::<libc::c_int>() as libc::socklen_t,
            )
        };
        if done < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }
}

impl AsFd for PacketSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

fn empty_header() -> libc::mmsghdr {
    // SAFETY: all zeroes (null pointers, zero lengths) is a valid value of this plain C struct.
    unsafe { std::mem::zeroed() }
}

/// Buffers for the frames of one read.
pub(crate) struct ReceiveBatch {
    buffers: Vec<Box<[u8]>>,
    headers: Vec<libc::mmsghdr>,
    iovecs: Vec<libc::iovec>,
}

impl ReceiveBatch {
    /// Allocates buffers for `size` frames of maximum length.
    pub(crate) fn new(size: usize) -> ReceiveBatch {
        let no_buffer = libc::iovec { iov_base: std::ptr::null_mut(), iov_len: 0 };
        ReceiveBatch {
            buffers: (0..size).map(|_| vec![0; FRAME_LIMIT].into_boxed_slice()).collect(),
            headers: vec![empty_header(); size],
            iovecs: vec![no_buffer; size],
        }
    }

    /// The maximum number of frames per read.
    pub(crate) fn size(&self) -> usize {
        self.buffers.len()
    }

    /// Reads up to [`size`](Self::size) pending frames, and returns their number.
    ///
    /// # Errors
    /// `WouldBlock` if none is pending, or the interface's error.
    pub(crate) fn receive(&mut self, socket: &PacketSocket) -> io::Result<usize> {
        // Reset the pointers for each read, so that they can never be stale.
        for ((buffer, iovec), header) in self.buffers.iter_mut().zip(&mut self.iovecs).zip(&mut self.headers) {
            *iovec = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
            header.msg_hdr.msg_iov = iovec;
            header.msg_hdr.msg_iovlen = 1;
        }
        // SAFETY: every header points to one iovec, and every iovec to a buffer of its own of the
        // stated length; all are owned by `self` and untouched during the call.
        let received = unsafe {
            libc::recvmmsg(
                socket.fd.as_raw_fd(),
                self.headers.as_mut_ptr(),
                self.headers.len() as libc::c_uint,
                libc::MSG_DONTWAIT as _,
                std::ptr::null_mut(),
            )
        };
        if received < 0 { Err(io::Error::last_os_error()) } else { Ok(received as usize) }
    }

    /// Frame `i` of the last read.
    pub(crate) fn frame(&self, i: usize) -> &[u8] {
        &self.buffers[i][..self.headers[i].msg_len as usize]
    }

    /// Whether frame `i` of the last read did not fit in its buffer.
    pub(crate) fn is_truncated(&self, i: usize) -> bool {
        self.headers[i].msg_hdr.msg_flags & libc::MSG_TRUNC != 0
    }
}

/// Headers for the frames of one write.
pub(crate) struct BatchSender {
    headers: Vec<libc::mmsghdr>,
    iovecs: Vec<libc::iovec>,
}

impl BatchSender {
    /// Writes up to `size` frames at once.
    pub(crate) fn new(size: usize) -> BatchSender {
        BatchSender { headers: Vec::with_capacity(size), iovecs: Vec::with_capacity(size) }
    }

    /// Writes frames in order, and returns how many the kernel accepted.
    ///
    /// # Errors
    /// If the kernel refused the first frame.
    pub(crate) fn send<'a>(
        &mut self,
        socket: &PacketSocket,
        frames: impl Iterator<Item = &'a [u8]>,
    ) -> io::Result<usize> {
        self.iovecs.clear();
        self.iovecs.extend(
            frames.map(|frame| libc::iovec { iov_base: frame.as_ptr().cast_mut().cast(), iov_len: frame.len() }),
        );
        self.headers.clear();
        self.headers.extend(self.iovecs.iter_mut().map(|iovec| {
            let mut header = empty_header();
            header.msg_hdr.msg_iov = iovec;
            header.msg_hdr.msg_iovlen = 1;
            header
        }));
        // SAFETY: every header points to one iovec, and every iovec to a frame that is borrowed
        // for 'a and so outlives the call, which only reads it. The iovecs don't move before it.
        let sent = unsafe {
            libc::sendmmsg(
                socket.fd.as_raw_fd(),
                self.headers.as_mut_ptr(),
                self.headers.len() as libc::c_uint,
                libc::MSG_DONTWAIT as _,
            )
        };
        if sent < 0 { Err(io::Error::last_os_error()) } else { Ok(sent as usize) }
    }
}
