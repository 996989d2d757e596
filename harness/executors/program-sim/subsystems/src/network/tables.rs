//! The lists of sockets and routes in `/proc/net`.

use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};

use super::address::octets;
use super::interfaces::{Interface, mask};
use super::model::Protocol;

/// A socket as `/proc/net` and sock_diag(7) show it.
pub(super) struct Row {
    pub(super) protocol: Protocol,
    pub(super) is_ipv6: bool,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    /// Linux's number for the TCP state.
    pub(super) state: u8,
    /// The bytes to read, or a listener's connections to accept.
    pub(super) unread: u32,
    /// The bytes to send, or a listener's backlog.
    pub(super) unsent: u32,
    /// 0 if no descriptor refers to the socket.
    pub(super) inode: u64,
}

const LISTENING: u8 = 10;

/// The text of a file in `/proc/net` on the host with the address `own`.
pub(super) fn text(name: &str, own: Ipv4Addr, rows: &[Row]) -> String {
    match name {
        "if_inet6" => format!("{:032x} 01 80 10 80       lo\n", 1),
        "route" => {
            let [_, interface] = Interface::all(own);
            let line = |(subnet, prefix)| {
                let [subnet, mask] = [subnet, mask(prefix)].map(|ip| u32::from_ne_bytes(ip.octets()));
                let flags = if prefix == 32 { libc::RTF_UP | libc::RTF_HOST } else { libc::RTF_UP };
                format!("{}\t{subnet:08X}\t00000000\t{flags:04X}\t0\t0\t0\t{mask:08X}\t0\t0\t0\n", interface.name)
            };
            let header = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT";
            format!("{header}\n{}", interface.routes().map(line).collect::<String>())
        }
        _ => sockets(if name.starts_with("tcp") { Protocol::Tcp } else { Protocol::Udp }, name.ends_with('6'), rows),
    }
}

fn sockets(protocol: Protocol, is_ipv6: bool, rows: &[Row]) -> String {
    let hex = |address: SocketAddr| {
        let ip = octets(address.ip(), is_ipv6);
        let words: String = ip.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect();
        format!("{words}:{:04X}", address.port())
    };
    let remote = if is_ipv6 { "remote_address" } else { "rem_address" };
    let mut text =
        format!("  sl  local_address {remote}   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n");
    for (slot, row) in rows.iter().filter(|row| (row.protocol, row.is_ipv6) == (protocol, is_ipv6)).enumerate() {
        let Row { state, unread, inode, .. } = *row;
        let local = hex(row.local);
        let remote = hex(row.remote);
        let unsent = if state == LISTENING { 0 } else { row.unsent };
        let rest = if protocol == Protocol::Tcp { "100 0 0 10 0" } else { "0" };
        let _ = writeln!(
            text,
            "{slot:4}: {local} {remote} {state:02X} {unsent:08X}:{unread:08X} 00:00000000 00000000     0        0 {inode} 1 \
             0000000000000000 {rest}"
        );
    }
    text
}
