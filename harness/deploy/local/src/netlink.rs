//! The few rtnetlink requests the local backend makes, encoded and acknowledged synchronously.
//!
//! Requests are collected in a [`NetlinkBatch`] and sent together: one system call sets up a whole host.
//! The formats are those of rtnetlink(7); numbers are in host byte order.

use std::io::IoSlice;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendmsg, socket};

use crate::{DeployError, advice};

/// Length of `struct nlmsghdr`.
const HEADER: usize = 16;
/// Kernel replies queue up on the socket, which holds a few hundred: send at most this many at once.
const CHUNK: usize = 64;

// linux/veth.h; libc doesn't have it.
const VETH_INFO_PEER: u16 = 1;
/// The first index of our interfaces. Indices are fixed so that later requests in a batch can refer to them, and high
/// enough to avoid the fallback tunnels that some kernels create in every namespace.
pub(crate) const FIRST_INDEX: u32 = 100;
/// lo is the first interface of every network namespace.
pub(crate) const LOOPBACK_INDEX: u32 = 1;

/// An Ethernet address.
pub(crate) type Mac = [u8; 6];

/// One end of a veth pair to be made.
pub(crate) struct VethEnd<'a> {
    /// The interface's name.
    pub(crate) name: &'a str,
    /// The interface's Ethernet address.
    pub(crate) mac: Mac,
    /// The interface's index, or zero to let the kernel choose.
    pub(crate) index: u32,
    /// The target network namespace, or `None` for the sender's.
    pub(crate) namespace: Option<BorrowedFd<'a>>,
}

/// Requests to be sent together, in order.
#[derive(Default)]
pub(crate) struct NetlinkBatch {
    messages: Vec<Message>,
}

struct Message {
    /// The operation, as a verb phrase that follows "could not".
    operation: String,
    bytes: Vec<u8>,
}

impl NetlinkBatch {
    /// Brings the loopback interface up.
    pub(crate) fn loopback_up(&mut self) {
        self.link_up(LOOPBACK_INDEX);
    }

    /// Brings an interface up.
    pub(crate) fn link_up(&mut self, index: u32) {
        let mut body = link_header(index);
        set_up(&mut body);
        self.push(format!("bring up interface {index}"), libc::RTM_NEWLINK, 0, body);
    }

    /// Creates a veth pair with `end` up. The peer must be brought up later: the kernel creates it first, and refuses
    /// to bring up a veth without a peer.
    pub(crate) fn add_veth(&mut self, end: &VethEnd<'_>, peer: &VethEnd<'_>) {
        let mut body = veth_end(end);
        set_up(&mut body);
        nest(&mut body, libc::IFLA_LINKINFO, |info| {
            attribute(info, libc::IFLA_INFO_KIND, b"veth");
            nest(info, libc::IFLA_INFO_DATA, |data| {
                nest(data, VETH_INFO_PEER, |nested| nested.extend(veth_end(peer)));
            });
        });
        let create = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
        self.push(format!("create the veth pair {} – {}", end.name, peer.name), libc::RTM_NEWLINK, create, body);
    }

    /// Gives the interface an address.
    pub(crate) fn add_address(&mut self, index: u32, address: Ipv4Addr, prefix: u8) {
        let create = libc::NLM_F_CREATE | libc::NLM_F_EXCL;
        let body = interface_address(index, address, prefix);
        self.push(format!("add the address {address} to interface {index}"), libc::RTM_NEWADDR, create, body);
    }

    /// Routes multicast and 255.255.255.255 through the interface. A default route would also make every other address
    /// time out instead of failing at once.
    pub(crate) fn add_group_routes(&mut self, index: u32) {
        for (destination, prefix) in duress_network::GROUP_ROUTES {
            // struct rtmsg: family, lengths of both prefixes, type of service, table, origin, scope, type, flags.
            let mut body = vec![libc::AF_INET as u8, prefix, 0, 0, libc::RT_TABLE_MAIN, libc::RTPROT_KERNEL];
            body.extend([libc::RT_SCOPE_LINK, libc::RTN_UNICAST, 0, 0, 0, 0]);
            attribute(&mut body, libc::RTA_DST, &destination.octets());
            attribute(&mut body, libc::RTA_OIF, &index.to_ne_bytes());
            let create = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
            self.push(format!("route {destination}/{prefix} to interface {index}"), libc::RTM_NEWROUTE, create, body);
        }
    }

    /// Removes an address. Removing the last one also flushes the interface's routes and ARP entries.
    pub(crate) fn remove_address(&mut self, index: u32, address: Ipv4Addr, prefix: u8) {
        let body = interface_address(index, address, prefix);
        self.push(format!("remove the address {address} from interface {index}"), libc::RTM_DELADDR, 0, body);
    }

    /// Adds a permanent ARP entry, so that no ARP request is ever sent for it.
    pub(crate) fn add_neighbour(&mut self, index: u32, address: Ipv4Addr, mac: Mac) {
        // struct ndmsg: family, padding, index, state, flags, type.
        let mut body = vec![libc::AF_INET as u8, 0, 0, 0];
        body.extend(index.to_ne_bytes());
        body.extend(libc::NUD_PERMANENT.to_ne_bytes());
        body.extend([0, 0]);
        attribute(&mut body, libc::NDA_DST, &address.octets());
        attribute(&mut body, libc::NDA_LLADDR, &mac);
        let create = libc::NLM_F_CREATE | libc::NLM_F_REPLACE;
        self.push(format!("pin the neighbour {address} of interface {index}"), libc::RTM_NEWNEIGH, create, body);
    }

    fn push(&mut self, operation: String, kind: u16, flags: i32, body: Vec<u8>) {
        let mut bytes = Vec::with_capacity(HEADER + body.len());
        bytes.extend(((HEADER + body.len()) as u32).to_ne_bytes());
        bytes.extend(kind.to_ne_bytes());
        bytes.extend(((libc::NLM_F_REQUEST | libc::NLM_F_ACK | flags) as u16).to_ne_bytes());
        bytes.extend((self.messages.len() as u32).to_ne_bytes());
        bytes.extend(0u32.to_ne_bytes());
        bytes.extend(body);
        bytes.resize(aligned(bytes.len()), 0);
        self.messages.push(Message { operation, bytes });
    }

    /// The encoded requests.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.messages.iter().flat_map(|message| &message.bytes).copied().collect()
    }

    /// Sends the requests in the calling thread's network namespace.
    ///
    /// # Errors
    /// The first request refused; those after it in the batch were tried all the same.
    pub(crate) fn send(self) -> Result<(), DeployError> {
        let socket = open()?;
        for chunk in self.messages.chunks(CHUNK) {
            let parts: Vec<IoSlice<'_>> = chunk.iter().map(|message| IoSlice::new(&message.bytes)).collect();
            sendmsg(socket.as_raw_fd(), &parts, &[], MsgFlags::empty(), Some(&NetlinkAddr::new(0, 0)))
                .map_err(|e| DeployError::kernel("send to rtnetlink", e))?;
            read_acks(&socket, chunk)?;
        }
        Ok(())
    }
}

fn open() -> Result<OwnedFd, DeployError> {
    socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::NetlinkRoute)
        .map_err(|e| DeployError::kernel("open an rtnetlink socket", e).advise(advice::inside(e)))
}

/// Reads one acknowledgement for each of `sent`. The kernel has answered before `send` returns.
fn read_acks(socket: &OwnedFd, sent: &[Message]) -> Result<(), DeployError> {
    let mut first_refused = Ok(());
    let mut outstanding = sent.len();
    let mut buffer = [0; 8192];
    while outstanding > 0 {
        let length = match recv(socket.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT) {
            Ok(length) => length,
            Err(Errno::EINTR) => continue,
            Err(e) => return Err(DeployError::kernel("read the rtnetlink reply", e)),
        };
        for errno in acknowledgements(&buffer[..length]) {
            let request = &sent[sent.len() - outstanding];
            outstanding -= 1;
            if errno != 0 && first_refused.is_ok() {
                let errno = Errno::from_raw(errno);
                first_refused = Err(DeployError::kernel(&request.operation, errno).advise(advice::veth(errno)));
            }
            if outstanding == 0 {
                break;
            }
        }
    }
    first_refused
}

/// The errno of each acknowledgement in a received buffer, or 0 for success.
pub(crate) fn acknowledgements(mut read: &[u8]) -> impl Iterator<Item = i32> {
    std::iter::from_fn(move || {
        while read.len() >= HEADER {
            let length = u32::from_ne_bytes([read[0], read[1], read[2], read[3]]) as usize;
            let kind = u16::from_ne_bytes([read[4], read[5]]);
            let error = read.get(HEADER..HEADER + 4).map(|b| i32::from_ne_bytes([b[0], b[1], b[2], b[3]]));
            // Stop at an invalid length rather than loop forever.
            read = if length < HEADER { &[] } else { read.get(aligned(length)..).unwrap_or(&[]) };
            if i32::from(kind) == libc::NLMSG_ERROR {
                return error.map(|negative| -negative);
            }
        }
        None
    })
}

/// `struct ifinfomsg` and the attributes of one end of a veth pair.
fn veth_end(end: &VethEnd<'_>) -> Vec<u8> {
    let mut body = link_header(end.index);
    let mut name = end.name.as_bytes().to_vec();
    name.push(0);
    attribute(&mut body, libc::IFLA_IFNAME, &name);
    attribute(&mut body, libc::IFLA_ADDRESS, &end.mac);
    if let Some(namespace) = end.namespace {
        attribute(&mut body, libc::IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes());
    }
    body
}

/// `struct ifinfomsg`: family, padding, type, index, flags, which flags to change.
fn link_header(index: u32) -> Vec<u8> {
    let mut body = vec![libc::AF_UNSPEC as u8, 0, 0, 0];
    body.extend(index.to_ne_bytes());
    body.extend([0; 8]);
    body
}

/// `struct ifaddrmsg` and its attributes.
fn interface_address(index: u32, address: Ipv4Addr, prefix: u8) -> Vec<u8> {
    let mut body = vec![libc::AF_INET as u8, prefix, 0, libc::RT_SCOPE_UNIVERSE];
    body.extend(index.to_ne_bytes());
    attribute(&mut body, libc::IFA_LOCAL, &address.octets());
    attribute(&mut body, libc::IFA_ADDRESS, &address.octets());
    if let Some(host_bits) = u32::MAX.checked_shr(prefix.into()) {
        attribute(&mut body, libc::IFA_BROADCAST, &(address.to_bits() | host_bits).to_be_bytes());
    }
    body
}

fn set_up(link_header: &mut [u8]) {
    let up = (libc::IFF_UP as u32).to_ne_bytes();
    link_header[8..12].copy_from_slice(&up);
    link_header[12..16].copy_from_slice(&up);
}

fn attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend((4 + value.len() as u16).to_ne_bytes());
    body.extend(kind.to_ne_bytes());
    body.extend(value);
    body.resize(aligned(body.len()), 0);
}

fn nest(body: &mut Vec<u8>, kind: u16, inside: impl FnOnce(&mut Vec<u8>)) {
    let mut value = Vec::new();
    inside(&mut value);
    attribute(body, kind, &value);
}

fn aligned(length: usize) -> usize {
    length.next_multiple_of(4)
}
