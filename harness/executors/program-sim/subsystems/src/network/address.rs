//! Socket addresses in the formats of Linux. The model holds an IPv4-mapped address as the IPv4 address.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use nix::errno::Errno;

/// The shortest `sockaddr_in6`, which lacks the scope (RFC 2133).
const MIN_IPV6_BYTES: usize = 24;

/// The bytes of an address as a socket of the given family shows it.
pub(super) fn octets(ip: IpAddr, is_ipv6: bool) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) if is_ipv6 => ip.to_ipv6_mapped().octets().into(),
        IpAddr::V4(ip) => ip.octets().into(),
        IpAddr::V6(ip) => ip.octets().into(),
    }
}

/// A `sockaddr_in` or `sockaddr_in6`.
pub(super) fn encode(address: SocketAddr, is_ipv6: bool) -> Vec<u8> {
    let family = if is_ipv6 { libc::AF_INET6 } else { libc::AF_INET } as u16;
    let (before, after): (&[u8], &[u8]) = if is_ipv6 { (&[0; 4], &[0; 4]) } else { (&[], &[0; 8]) };
    [&family.to_ne_bytes(), &address.port().to_be_bytes(), before, &octets(address.ip(), is_ipv6), after].concat()
}

/// The `sa_family` of an address.
pub(super) fn family(bytes: &[u8]) -> Result<i32, Errno> {
    bytes.first_chunk().map(|family| u16::from_ne_bytes(*family).into()).ok_or(Errno::EINVAL)
}

/// Parses an address for a socket of the given family.
pub(super) fn decode(bytes: &[u8], is_ipv6: bool) -> Result<SocketAddr, Errno> {
    if bytes.len() < if is_ipv6 { MIN_IPV6_BYTES } else { size_of::<libc::sockaddr_in>() } {
        return Err(Errno::EINVAL);
    }
    let ip = match (family(bytes)?, is_ipv6) {
        (libc::AF_INET | libc::AF_UNSPEC, false) => {
            Ipv4Addr::from(std::array::from_fn::<_, 4, _>(|at| bytes[4 + at])).into()
        }
        (libc::AF_INET6, true) => Ipv6Addr::from(std::array::from_fn::<u8, 16, _>(|at| bytes[8 + at])).to_canonical(),
        _ => return Err(Errno::EAFNOSUPPORT),
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes([bytes[2], bytes[3]])))
}
