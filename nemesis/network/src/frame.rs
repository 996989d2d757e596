//! Determines the destination port of a frame. No I/O.
//!
//! Frames have the format of a packet socket with `PACKET_VNET_HDR`: a virtio network header, then the Ethernet frame.
//! The header describes pending segmentation and checksum offloads, and is forwarded unchanged.

use std::net::Ipv4Addr;

/// The destinations and prefix lengths that a host must route to the fabric for multicast and broadcast to work.
pub const GROUP_ROUTES: [(Ipv4Addr, u8); 2] = [(Ipv4Addr::new(224, 0, 0, 0), 4), (Ipv4Addr::BROADCAST, 32)];

/// Bytes of the virtio network header before each Ethernet frame (`struct virtio_net_hdr`).
pub(crate) const OFFLOAD_HEADER: usize = 10;

/// Bytes of an Ethernet header.
const ETHERNET_HEADER: usize = 14;

/// The maximum frame size: the largest offloaded IP packet plus all headers.
pub(crate) const FRAME_LIMIT: usize = OFFLOAD_HEADER + ETHERNET_HEADER + (1 << 16);

/// The ports that a frame is forwarded to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// The port that owns the destination address.
    Port(usize),
    /// All ports except the source, for a broadcast, multicast or unknown address.
    Flood,
    /// No port: the frame is addressed to its source port, or is too short.
    Nowhere,
}

/// Maps Ethernet addresses to ports. There is no MAC learning, so a host cannot hijack another's frames.
#[derive(Debug)]
pub(crate) struct MacTable {
    /// Sorted by address.
    owners: Vec<([u8; 6], usize)>,
}

impl MacTable {
    /// Assigns the addresses to ports in order. Returns a duplicate address as the error.
    pub(crate) fn new(addresses: impl IntoIterator<Item = [u8; 6]>) -> Result<MacTable, [u8; 6]> {
        let mut owners: Vec<_> = addresses.into_iter().enumerate().map(|(port, mac)| (mac, port)).collect();
        owners.sort_unstable();
        match owners.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => Err(pair[0].0),
            None => Ok(MacTable { owners }),
        }
    }

    /// The destination of a frame received on port `from`.
    pub(crate) fn destination(&self, from: usize, frame: &[u8]) -> Destination {
        if frame.len() < OFFLOAD_HEADER + ETHERNET_HEADER {
            return Destination::Nowhere;
        }
        let address = &frame[OFFLOAD_HEADER..OFFLOAD_HEADER + 6];
        let is_group = address[0] & 1 == 1;
        if is_group {
            return Destination::Flood;
        }
        match self.owners.binary_search_by(|(mac, _)| mac.as_slice().cmp(address)) {
            Ok(index) if self.owners[index].1 == from => Destination::Nowhere,
            Ok(index) => Destination::Port(self.owners[index].1),
            Err(_) => Destination::Flood,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: [u8; 6] = [2, 0, 0, 0, 0, 9];
    const B: [u8; 6] = [2, 0, 0, 0, 0, 1];

    fn frame_to(mac: [u8; 6]) -> Vec<u8> {
        let mut frame = vec![0; OFFLOAD_HEADER + ETHERNET_HEADER];
        frame[OFFLOAD_HEADER..OFFLOAD_HEADER + 6].copy_from_slice(&mac);
        frame
    }

    #[test]
    fn frames_go_to_the_owner_of_their_address() {
        let table = MacTable::new([A, B]).unwrap();
        assert_eq!(table.destination(0, &frame_to(B)), Destination::Port(1));
        assert_eq!(table.destination(1, &frame_to(A)), Destination::Port(0));
        assert_eq!(table.destination(0, &frame_to(A)), Destination::Nowhere);
    }

    #[test]
    fn group_and_unknown_addresses_are_flooded() {
        let table = MacTable::new([A, B]).unwrap();
        assert_eq!(table.destination(0, &frame_to([0xff; 6])), Destination::Flood);
        assert_eq!(table.destination(0, &frame_to([1, 0, 0x5e, 0, 0, 1])), Destination::Flood);
        assert_eq!(table.destination(0, &frame_to([2, 0, 0, 0, 0, 7])), Destination::Flood);
    }

    #[test]
    fn truncated_frames_are_dropped() {
        let table = MacTable::new([A, B]).unwrap();
        assert_eq!(table.destination(0, &frame_to(B)[..OFFLOAD_HEADER + 13]), Destination::Nowhere);
        assert_eq!(table.destination(0, &[]), Destination::Nowhere);
    }

    #[test]
    fn an_address_has_one_owner() {
        assert_eq!(MacTable::new([A, B, A]).unwrap_err(), A);
    }
}
