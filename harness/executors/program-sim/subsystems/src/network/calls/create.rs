//! Creates descriptors in a program.

use std::fs::File;
use std::os::unix::fs::FileExt;

use duress_supervisor::{Call, Context, Outcome};
use nix::errno::Errno;

use super::{CallError, CallResult};
use crate::network::bridge::Bridge;
use crate::network::model::{Protocol, SocketId};

pub(super) const SOCKET_FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;

pub(super) fn socket(bridge: &mut Bridge, cx: &mut Context, call: &Call) -> CallResult {
    let [family, kind, protocol, ..] = call.args.map(|argument| argument as i32);
    let protocol = match (family, kind & !SOCKET_FLAGS, protocol) {
        (libc::AF_UNIX, ..) => return Ok(Outcome::Next),
        (libc::AF_INET, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
        (libc::AF_INET, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) | (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => {
            Protocol::Udp
        }
        (libc::AF_INET, libc::SOCK_RAW, _) | (libc::AF_PACKET, ..) => return Ok(cx.unsupported(call, "a raw socket")),
        // Programs treat these errors as a kernel without IPv6, MPTCP or auditing.
        (libc::AF_INET | libc::AF_NETLINK, ..) => return Err(Errno::EPROTONOSUPPORT.into()),
        _ => return Err(Errno::EAFNOSUPPORT.into()),
    };
    let id = bridge.model.create(call.host as usize, protocol);
    let outcome = install(bridge, cx, call, id, kind & SOCKET_FLAGS).inspect_err(|_| bridge.model.close(id, true))?;
    if let Some(flags) = bridge.flags(id) {
        flags.netlink = family == libc::AF_NETLINK;
    }
    Ok(outcome)
}

/// Gives the caller a descriptor for a socket of the model, as the result of its call.
pub(super) fn install(bridge: &mut Bridge, cx: &mut Context, call: &Call, id: SocketId, flags: i32) -> CallResult {
    let pair = cx.scratch(call.tid, size_of::<[i32; 2]>());
    execute(cx, call, libc::SYS_socketpair, [libc::AF_UNIX as u64, (libc::SOCK_STREAM | flags) as u64, 0, pair, 0, 0])?;
    let [kept, taken]: [i32; 2] = cx.get(call.tid, pair)?;
    let attach =
        |bridge: &mut Bridge| Ok(bridge.attach(id, &cx.borrow(call.tid, kept)?, cx.borrow(call.tid, taken)?)?);
    if let Err(CallError(error)) = attach(bridge) {
        cx.abort(format!("the virtual network cannot create a socket: {}", Errno::from_raw(error)));
    }
    execute(cx, call, libc::SYS_close, [taken as u64, 0, 0, 0, 0, 0])?;
    Ok(Outcome::Return(kept.into()))
}

/// Serves `/proc/net/tcp` with the host's listeners, if the string at `path` names that file.
pub(super) fn listener_table(bridge: &Bridge, cx: &mut Context, call: &Call, path: u64) -> CallResult {
    if !matches!(cx.read_string(call.tid, path).as_deref(), Ok(b"/proc/net/tcp" | b"/proc/self/net/tcp")) {
        return Ok(Outcome::Next);
    }
    let mut table =
        "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n".to_owned();
    for (slot, address) in bridge.model.listening(call.host as usize).enumerate() {
        let (ip, port) = (u32::from_le_bytes(address.ip().octets()), address.port());
        table += &format!("{slot:4}: {ip:08X}:{port:04X} 00000000:0000 0A 00000000:00000000 00:00000000 0 0 0 0\n");
    }
    let descriptor = execute(cx, call, libc::SYS_memfd_create, [path, libc::MFD_CLOEXEC.into(), 0, 0, 0, 0])?;
    let file = File::from(cx.borrow(call.tid, descriptor as i32)?);
    file.write_all_at(table.as_bytes(), 0).map_err(duress_supervisor::Errno::from)?;
    Ok(Outcome::Return(descriptor))
}

fn execute(cx: &mut Context, call: &Call, number: i64, args: [u64; 6]) -> CallResult<i64> {
    let result = cx.execute(call.tid, number, args);
    if result < 0 { Err(CallError(-result as i32)) } else { Ok(result) }
}
