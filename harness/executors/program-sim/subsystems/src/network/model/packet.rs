//! The packets that cross links, and their record in the trace.

use std::net::SocketAddr;

/// The largest IP packet on a link, in bytes.
pub(crate) const MTU: usize = 1500;
pub(crate) const LOOPBACK_MTU: usize = 65_536;
const ETHERNET_HEADER: usize = 14;

/// Identifies a socket for the whole run. Created sockets are even, and accepted sockets odd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct SocketId(pub(crate) u64);

impl SocketId {
    pub(super) fn is_accepted(self) -> bool {
        self.0 & 1 == 1
    }

    /// The other end of this socket's TCP connection.
    pub(crate) fn peer(self) -> SocketId {
        SocketId(self.0 ^ 1)
    }
}

/// An address and port on the host with the given index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    pub(super) host: usize,
    pub(super) address: SocketAddr,
}

#[derive(Clone, Debug)]
pub(super) struct Frame {
    pub(super) from: Endpoint,
    pub(super) to: Endpoint,
    pub(super) header: Header,
    pub(super) payload: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Header {
    Udp(IpHeader),
    /// ICMP's reply to a datagram for a closed port, with the start of that datagram.
    PortUnreachable,
    /// A segment for the given socket.
    Tcp(SocketId, Segment),
    /// A datagram of a probe burst. Its payload is all zeros unless corrupted.
    Probe {
        link: usize,
        number: u32,
    },
}

/// The fields of a datagram's IP header that programs can set and receive.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IpHeader {
    pub(crate) traffic_class: u8,
    pub(crate) hop_limit: u8,
}

impl IpHeader {
    pub(crate) const DEFAULT: IpHeader = IpHeader { traffic_class: 0, hop_limit: 64 };
}

/// A TCP header. Stream positions start at 0, and a FIN occupies one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Segment {
    pub(super) kind: SegmentKind,
    /// The position of the first payload byte.
    pub(super) sequence: u64,
    /// The next position that the sender expects.
    pub(super) acknowledged: u64,
    /// The position up to which the sender has buffer space.
    pub(super) window_end: u64,
    pub(super) sent_at: u64,
    /// `sent_at` of the segment that this one answers, to measure the round trip (RFC 7323).
    pub(super) echo: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum SegmentKind {
    Syn,
    SynAck,
    Ack,
    /// Without a payload, a keep-alive or window probe.
    Data,
    Fin,
    #[default]
    Reset,
}

impl Frame {
    /// Names the frame, for a decision about it. Traffic on other connections does not change the name of a segment. Other
    /// frames have only their `number` on their link.
    pub(super) fn key(&self, number: u64) -> [u64; 6] {
        let from = self.from.host as u64;
        let to = self.to.host as u64;
        let Header::Tcp(_, segment) = self.header else { return [from, to, 0, number, 0, 0] };
        let ports = u64::from(self.from.address.port()) << 16 | u64::from(self.to.address.port());
        [from, to, ports, segment.sequence, segment.acknowledged, segment.kind as u64]
    }

    /// An empty frame in the opposite direction.
    pub(super) fn reply(&self, header: Header) -> Frame {
        Frame { from: self.to, to: self.from, header, payload: Vec::new() }
    }

    fn header_size(&self) -> usize {
        if matches!(self.header, Header::Tcp(..)) { 52 } else { 28 }
    }

    /// The size of the largest IP packet after segmentation.
    pub(super) fn packet_size(&self) -> usize {
        (self.header_size() + self.payload.len()).min(MTU)
    }

    /// The size of all packets after segmentation, with their Ethernet headers.
    pub(super) fn wire_size(&self) -> usize {
        let packets = self.payload.len().div_ceil(MTU - self.header_size()).max(1);
        self.payload.len() + packets * (self.header_size() + ETHERNET_HEADER)
    }

    /// The frame's protocol and kind in the trace, which omits acknowledgements and probes.
    pub(super) fn traced_as(&self) -> Option<(Protocol, PacketKind)> {
        match self.header {
            Header::Udp(_) => Some((Protocol::Udp, PacketKind::Data)),
            Header::Tcp(_, segment) => match segment.kind {
                SegmentKind::Syn => Some((Protocol::Tcp, PacketKind::Connect)),
                SegmentKind::Data if !self.payload.is_empty() => Some((Protocol::Tcp, PacketKind::Data)),
                SegmentKind::Fin => Some((Protocol::Tcp, PacketKind::Close)),
                SegmentKind::Reset => Some((Protocol::Tcp, PacketKind::Reset)),
                _ => None,
            },
            Header::PortUnreachable | Header::Probe { .. } => None,
        }
    }
}

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// Streams.
    Tcp,
    /// Datagrams.
    Udp,
}

/// The purpose of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketKind {
    /// A datagram, or part of a stream.
    Data,
    /// A connection request (SYN).
    Connect,
    /// The end of a stream (FIN).
    Close,
    /// A refused or aborted connection (RST).
    Reset,
}

/// A packet at the moment when it arrives or is dropped. Retransmissions are separate packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The virtual time, in nanoseconds.
    pub time: u64,
    /// The time at which the packet left its sender.
    pub sent: u64,
    /// The sender's host name and port.
    pub from: (duress_deploy_api::Host, u16),
    /// The receiver's host name and port.
    pub to: (duress_deploy_api::Host, u16),
    /// The transport protocol.
    pub protocol: Protocol,
    /// The packet's purpose.
    pub kind: PacketKind,
    /// Whether the packet was dropped.
    pub dropped: bool,
    /// The program's data.
    pub payload: Vec<u8>,
}
