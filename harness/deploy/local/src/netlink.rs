//! The few rtnetlink requests the local backend makes, encoded and acknowledged synchronously.
//!
//! Requests are collected in a [`NetlinkBatch`] and sent together: one system call sets up a whole host.

use std::io::IoSlice;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use netlink_packet_core::{
    Emitable, ErrorBuffer, NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkBuffer,
    NetlinkMessage,
};
use netlink_packet_route::RouteNetlinkMessage::{DelAddress, NewAddress, NewLink, NewNeighbour, NewRoute};
use netlink_packet_route::address::{AddressAttribute, AddressMessage};
use netlink_packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkFlags, LinkInfo, LinkMessage};
use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourMessage, NeighbourState};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteProtocol, RouteScope, RouteType};
use netlink_packet_route::{AddressFamily as Family, RouteNetlinkMessage};
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendmsg, socket};

use crate::{DeployError, advice};

/// Kernel replies queue up on the socket, which holds a few hundred: send at most this many at once.
const CHUNK: usize = 64;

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
        let mut link = LinkMessage::default();
        link.header.index = index;
        set_up(&mut link);
        self.push(format!("bring up interface {index}"), NewLink(link), 0);
    }

    /// Creates a veth pair with `end` up. The peer must be brought up later: the kernel creates it first, and refuses
    /// to bring up a veth without a peer.
    pub(crate) fn add_veth(&mut self, end: &VethEnd<'_>, peer: &VethEnd<'_>) {
        let mut link = veth_end(end);
        set_up(&mut link);
        let data = InfoData::Veth(vec![InfoVeth::Peer(veth_end(peer))]);
        link.attributes.push(LinkAttribute::LinkInfo(vec![LinkInfo::Kind(InfoKind::Veth), LinkInfo::Data(data)]));
        let operation = format!("create the veth pair {} – {}", end.name, peer.name);
        self.push(operation, NewLink(link), NLM_F_CREATE | NLM_F_EXCL);
    }

    /// Gives the interface an address.
    pub(crate) fn add_address(&mut self, index: u32, address: Ipv4Addr, prefix: u8) {
        let request = NewAddress(interface_address(index, address, prefix));
        self.push(format!("add the address {address} to interface {index}"), request, NLM_F_CREATE | NLM_F_EXCL);
    }

    /// Routes multicast and 255.255.255.255 through the interface. A default route would also make every other address
    /// time out instead of failing at once.
    pub(crate) fn add_group_routes(&mut self, index: u32) {
        for (destination, prefix) in duress_network::GROUP_ROUTES {
            let mut route = RouteMessage::default();
            route.header.address_family = Family::Inet;
            route.header.destination_prefix_length = prefix;
            route.header.table = libc::RT_TABLE_MAIN;
            route.header.protocol = RouteProtocol::Kernel;
            route.header.scope = RouteScope::Link;
            route.header.kind = RouteType::Unicast;
            route.attributes =
                vec![RouteAttribute::Destination(RouteAddress::Inet(destination)), RouteAttribute::Oif(index)];
            let operation = format!("route {destination}/{prefix} to interface {index}");
            self.push(operation, NewRoute(route), NLM_F_CREATE | NLM_F_REPLACE);
        }
    }

    /// Removes an address. Removing the last one also flushes the interface's routes and ARP entries.
    pub(crate) fn remove_address(&mut self, index: u32, address: Ipv4Addr, prefix: u8) {
        let request = DelAddress(interface_address(index, address, prefix));
        self.push(format!("remove the address {address} from interface {index}"), request, 0);
    }

    /// Adds a permanent ARP entry, so that no ARP request is ever sent for it.
    pub(crate) fn add_neighbour(&mut self, index: u32, address: Ipv4Addr, mac: Mac) {
        let mut neighbour = NeighbourMessage::default();
        neighbour.header.family = Family::Inet;
        neighbour.header.ifindex = index;
        neighbour.header.state = NeighbourState::Permanent;
        neighbour.attributes = vec![
            NeighbourAttribute::Destination(NeighbourAddress::Inet(address)),
            NeighbourAttribute::LinkLayerAddress(mac.into()),
        ];
        let operation = format!("pin the neighbour {address} of interface {index}");
        self.push(operation, NewNeighbour(neighbour), NLM_F_CREATE | NLM_F_REPLACE);
    }

    fn push(&mut self, operation: String, request: RouteNetlinkMessage, flags: u16) {
        let mut message = NetlinkMessage::from(request);
        message.header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        message.header.sequence_number = self.messages.len() as u32;
        let mut bytes = Vec::new();
        message.emit(&mut bytes).expect("the requests are far below the limits of the format");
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
    let mut buffer = [0; 8192];
    for request in sent {
        let length = recv(socket.as_raw_fd(), &mut buffer, MsgFlags::MSG_DONTWAIT)
            .map_err(|e| DeployError::kernel("read the rtnetlink reply", e))?;
        let errno = acknowledged_errno(&buffer[..length]);
        if errno != 0 && first_refused.is_ok() {
            let errno = Errno::from_raw(errno);
            first_refused = Err(DeployError::kernel(&request.operation, errno).advise(advice::veth(errno)));
        }
    }
    first_refused
}

/// The errno in an acknowledgement, or 0 for success. The kernel sends each in its own datagram. A well-formed one is read
/// without allocating, so a forked child may call this.
pub(crate) fn acknowledged_errno(datagram: &[u8]) -> i32 {
    let Ok(message) = NetlinkBuffer::new(datagram) else { return libc::EIO };
    ErrorBuffer::new(message.payload(), message.flags()).map_or(libc::EIO, |error| -error.code())
}

fn veth_end(end: &VethEnd<'_>) -> LinkMessage {
    let mut link = LinkMessage::default();
    link.header.index = end.index;
    link.attributes = vec![LinkAttribute::IfName(end.name.into()), LinkAttribute::Address(end.mac.into())];
    link.attributes.extend(end.namespace.map(|namespace| LinkAttribute::NetNsFd(namespace.as_raw_fd())));
    link
}

fn interface_address(index: u32, address: Ipv4Addr, prefix: u8) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = Family::Inet;
    message.header.prefix_len = prefix;
    message.header.index = index;
    message.attributes = vec![AddressAttribute::Local(address.into()), AddressAttribute::Address(address.into())];
    if let Some(host_bits) = u32::MAX.checked_shr(prefix.into()) {
        message.attributes.push(AddressAttribute::Broadcast(Ipv4Addr::from_bits(address.to_bits() | host_bits)));
    }
    message
}

fn set_up(link: &mut LinkMessage) {
    link.header.flags = LinkFlags::Up;
    link.header.change_mask = LinkFlags::Up;
}
