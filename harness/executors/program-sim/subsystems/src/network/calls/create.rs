//! Creates sockets. The placeholder of each is a real socket of the same kind, which is never bound.

use duress_kernel::Kind;
use duress_supervisor::{Call, Context, Errno, Outcome};

use super::CallResult;
use crate::network::bridge::Bridge;
use crate::network::model::{Protocol, SocketId};
use crate::syscalls::identity;
use crate::syscalls::results::checked;

pub(super) const SOCKET_FLAGS: i32 = libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC;
/// Linux knows no socket type from this number on.
const MAX_TYPE: i32 = 11;

pub(super) fn socket(bridge: &mut Bridge, cx: &mut Context, call: &Call) -> CallResult {
    let [family, kind, number, ..] = call.args.map(|argument| argument as i32);
    let is_ip = matches!(family, libc::AF_INET | libc::AF_INET6);
    let protocol = match (family, kind & !SOCKET_FLAGS, number) {
        (libc::AF_UNIX, ..) => return Ok(Outcome::Next),
        (_, kind, _) if !(0..MAX_TYPE).contains(&kind) => return Err(Errno(libc::EINVAL)),
        (_, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) if is_ip => Protocol::Tcp,
        (_, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) if is_ip => Protocol::Udp,
        (libc::AF_NETLINK, _, libc::NETLINK_ROUTE | libc::NETLINK_SOCK_DIAG) => Protocol::Udp,
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_RAW, _) | (libc::AF_PACKET, ..) => {
            return Err(cx.refuse(call, "a raw socket", libc::EPERM));
        }
        // Programs take these errors for a kernel without SCTP, MPTCP, auditing or the address family.
        (libc::AF_INET | libc::AF_INET6 | libc::AF_NETLINK, ..) => {
            return Err(cx.refuse(call, &format!("family {family}, protocol {number}"), libc::EPROTONOSUPPORT));
        }
        _ => return Err(cx.refuse(call, &format!("family {family}"), libc::EAFNOSUPPORT)),
    };
    let fd = checked(cx.execute_call(call))?;
    let id = bridge.model.create(cx.acting_host(call.tid) as usize, protocol, family == libc::AF_INET6);
    install(bridge, cx, call, (fd, kind), id, (family == libc::AF_NETLINK).then_some((number, call.pid as u32)))
}

/// Makes the caller's new descriptor, which has the given `SOCK_*` flags, refer to a socket of the model.
pub(super) fn install(
    bridge: &mut Bridge,
    cx: &mut Context,
    call: &Call,
    (fd, flags): (i64, i32),
    id: SocketId,
    netlink: Option<(i32, u32)>,
) -> CallResult {
    let mut attach = || {
        let placeholder = identity::of_file(&cx.borrow(call.tid, fd as i32)?)?.id;
        let file = cx.simulate_descriptor(
            call,
            fd as i32,
            Kind::Socket(Default::default()),
            flags & libc::SOCK_NONBLOCK != 0,
        )?;
        bridge.attach(file, id, placeholder, netlink);
        bridge.synchronize(cx)
    };
    if let Err(error) = attach() {
        cx.abort(format!("the virtual network cannot create a socket: {error}"));
    }
    Ok(Outcome::Return(fd))
}
