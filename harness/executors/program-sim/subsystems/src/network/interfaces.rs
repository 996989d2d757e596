//! The network interfaces of a host, and the requests of netdevice(7). Every host has `lo` and `eth0`.

use std::net::{Ipv4Addr, SocketAddr};

use duress_network::GROUP_ROUTES;
use duress_supervisor::{Call, Context, Errno, Outcome};

use super::address;
use super::model::{LOOPBACK_MTU, MTU};

/// The requests that [`ioctl`] handles.
#[rustfmt::skip]
pub(super) const REQUESTS: [u64; 13] = [
    libc::SIOCGIFNAME, libc::SIOCGIFCONF, libc::SIOCGIFFLAGS, libc::SIOCGIFADDR, libc::SIOCGIFDSTADDR,
    libc::SIOCGIFBRDADDR, libc::SIOCGIFNETMASK, libc::SIOCGIFMETRIC, libc::SIOCGIFMTU, libc::SIOCGIFHWADDR,
    libc::SIOCGIFINDEX, libc::SIOCGIFTXQLEN, libc::SIOCGIFMAP,
];
/// The size of an `ifreq`, which starts with the interface's name.
const REQUEST_BYTES: usize = 40;
pub(super) const QUEUE_LENGTH: u32 = 1000;

pub(super) fn mask(prefix: u8) -> Ipv4Addr {
    Ipv4Addr::from_bits(u32::MAX << (32 - prefix))
}

#[derive(Clone, Copy)]
pub(super) struct Interface {
    pub(super) index: u32,
    pub(super) name: &'static str,
    pub(super) ip: Ipv4Addr,
}

impl Interface {
    /// The interfaces of the host with the address `own`.
    pub(super) fn all(own: Ipv4Addr) -> [Interface; 2] {
        [Interface { index: 1, name: "lo", ip: Ipv4Addr::LOCALHOST }, Interface { index: 2, name: "eth0", ip: own }]
    }

    /// The interface whose name starts a C string.
    pub(super) fn named(own: Ipv4Addr, name: &[u8]) -> Option<Interface> {
        let name = name.split(|byte| *byte == 0).next()?;
        Interface::all(own).into_iter().find(|interface| interface.name.as_bytes() == name)
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.ip.is_loopback()
    }

    /// The length of the network's prefix, as on the local backend.
    pub(super) fn prefix(&self) -> u8 {
        if self.is_loopback() { 8 } else { 15 }
    }

    pub(super) fn mask(&self) -> Ipv4Addr {
        mask(self.prefix())
    }

    pub(super) fn broadcast(&self) -> Option<Ipv4Addr> {
        (!self.is_loopback()).then(|| self.ip | !self.mask())
    }

    /// The destinations that it reaches, with the lengths of their prefixes.
    pub(super) fn routes(&self) -> impl Iterator<Item = (Ipv4Addr, u8)> {
        [(self.ip & self.mask(), self.prefix())]
            .into_iter()
            .chain(GROUP_ROUTES.into_iter().filter(|_| !self.is_loopback()))
    }

    pub(super) fn flags(&self) -> u32 {
        let own = if self.is_loopback() { libc::IFF_LOOPBACK } else { libc::IFF_BROADCAST | libc::IFF_MULTICAST };
        (libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOWER_UP | own) as u32
    }

    pub(super) fn mtu(&self) -> u32 {
        (if self.is_loopback() { LOOPBACK_MTU } else { MTU }) as u32
    }

    /// The `ARPHRD_*` type and the hardware address.
    pub(super) fn hardware(&self) -> (u16, [u8; 6]) {
        let [a, b, c, d] = self.ip.octets();
        if self.is_loopback() { (libc::ARPHRD_LOOPBACK, [0; 6]) } else { (libc::ARPHRD_ETHER, [2, 0, a, b, c, d]) }
    }

    /// The name, padded as in an `ifreq`.
    fn padded_name(&self) -> [u8; libc::IFNAMSIZ] {
        std::array::from_fn(|at| self.name.as_bytes().get(at).copied().unwrap_or(0))
    }
}

fn socket_address(ip: Ipv4Addr) -> Vec<u8> {
    address::encode(SocketAddr::new(ip.into(), 0), false)
}

/// Answers one of [`REQUESTS`] on the host with the address `own`.
pub(super) fn ioctl(cx: &Context, call: &Call, own: Ipv4Addr) -> Result<Outcome, Errno> {
    let request = u64::from(call.args[1] as u32);
    let argument = call.args[2];
    if request == libc::SIOCGIFCONF {
        return list(cx, call, own);
    }
    let [name, value]: [[u8; libc::IFNAMSIZ]; 2] = cx.get(call.tid, argument)?;
    let interface = match request {
        libc::SIOCGIFNAME => {
            Interface::all(own).into_iter().find(|interface| value.starts_with(&interface.index.to_ne_bytes()))
        }
        _ => Interface::named(own, &name),
    };
    let interface = interface.ok_or(Errno(libc::ENODEV))?;
    let (kind, hardware) = interface.hardware();
    let value = match request {
        libc::SIOCGIFFLAGS => (interface.flags() as u16).to_ne_bytes().into(),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => socket_address(interface.ip),
        libc::SIOCGIFBRDADDR => socket_address(interface.broadcast().unwrap_or(Ipv4Addr::UNSPECIFIED)),
        libc::SIOCGIFNETMASK => socket_address(interface.mask()),
        libc::SIOCGIFMETRIC => vec![0; 4],
        libc::SIOCGIFMAP => vec![0; 24],
        libc::SIOCGIFMTU => interface.mtu().to_ne_bytes().into(),
        libc::SIOCGIFHWADDR => [&kind.to_ne_bytes()[..], &hardware, &[0; 8]].concat(),
        libc::SIOCGIFTXQLEN => QUEUE_LENGTH.to_ne_bytes().into(),
        _ => interface.index.to_ne_bytes().into(),
    };
    cx.write(call.tid, argument, &[&interface.padded_name()[..], &value].concat()).map(|()| Outcome::Return(0))
}

/// `SIOCGIFCONF`.
fn list(cx: &Context, call: &Call, own: Ipv4Addr) -> Result<Outcome, Errno> {
    let [room, buffer]: [u64; 2] = cx.get(call.tid, call.args[2])?;
    let entry = |interface: Interface| [&interface.padded_name()[..], &socket_address(interface.ip), &[0; 8]].concat();
    let mut entries = Interface::all(own).map(entry).concat();
    if buffer != 0 {
        entries.truncate((room as i32).max(0) as usize / REQUEST_BYTES * REQUEST_BYTES);
        cx.write(call.tid, buffer, &entries)?;
    }
    cx.put(call.tid, call.args[2], &(entries.len() as i32)).map(|()| Outcome::Return(0))
}
