//! Gives each host its own abstract names for Unix sockets; see unix(7).
//!
//! All hosts share one network namespace, because creating one takes milliseconds. Linux therefore sees each name
//! combined with a key of its host. Applying the key again restores the name.

use duress_kernel::mix;
use duress_supervisor::{Call, Context, Errno, Outcome};

/// The address family and the zero byte with which an abstract address starts.
const PREFIX: [u8; 3] = [libc::AF_UNIX as u8, 0, 0];
const MAX_ADDRESS: usize = size_of::<libc::sockaddr_un>();

#[derive(Debug, Default)]
pub(super) struct AbstractNames {
    /// Whether any program has used an abstract name. Until then, no result contains one.
    is_used: bool,
}

/// The pointer to the socket address that a call takes, and its length.
fn input(cx: &Context, call: &Call) -> Option<(u64, u32)> {
    match call.number {
        libc::SYS_bind | libc::SYS_connect => Some((call.args[1], call.args[2] as u32)),
        libc::SYS_sendto => Some((call.args[4], call.args[5] as u32)),
        libc::SYS_sendmsg => cx.get(call.tid, call.args[1]).ok().map(|[name, length]: [u64; 2]| (name, length as u32)),
        _ => None,
    }
}

/// The pointers to the socket address that a call returns, and to its length.
fn output(cx: &Context, call: &Call) -> Option<(u64, u64)> {
    let pointers = match call.number {
        libc::SYS_getsockname | libc::SYS_getpeername | libc::SYS_accept | libc::SYS_accept4 => {
            (call.args[1], call.args[2])
        }
        libc::SYS_recvfrom => (call.args[4], call.args[5]),
        libc::SYS_recvmsg => (cx.get(call.tid, call.args[1]).ok()?, call.args[1] + 8),
        _ => return None,
    };
    Some(pointers).filter(|(address, _)| *address != 0)
}

fn read(cx: &Context, call: &Call, (address, length): (u64, u32)) -> Option<Vec<u8>> {
    let length = Some(length as usize).filter(|length| address != 0 && *length <= MAX_ADDRESS)?;
    cx.read_vec(call.tid, address, length).ok().filter(|bytes| bytes.starts_with(&PREFIX))
}

/// Applies the key of the caller's host to the name at an address, if that is abstract.
fn apply_key(cx: &Context, call: &Call, place: (u64, u32)) -> Result<(), Errno> {
    let Some(mut bytes) = read(cx, call, place) else { return Ok(()) };
    let name = &mut bytes[PREFIX.len()..];
    // The names that Linux assigns have five hexadecimal digits, and are unique already.
    if name.len() != 5 || !name.iter().all(u8::is_ascii_hexdigit) {
        name.iter_mut().zip(0..).for_each(|(byte, index)| *byte ^= mix(call.host.into(), [index]) as u8 | 0x80);
    }
    cx.write_code(call.tid, place.0, &bytes)
}

impl AbstractNames {
    /// Whether a call may take or return an abstract name.
    pub(super) fn concern(&mut self, cx: &Context, call: &Call) -> bool {
        let takes_name = input(cx, call).and_then(|place| read(cx, call, place)).is_some();
        self.is_used |= takes_name;
        takes_name || self.is_used && output(cx, call).is_some()
    }

    /// Translates the names of a call that `run` completes or parks.
    pub(super) fn translate(
        &self,
        cx: &mut Context,
        call: &Call,
        run: impl FnOnce(&mut Context) -> Result<Outcome, Errno>,
    ) -> Result<Outcome, Errno> {
        let input = input(cx, call);
        let output = output(cx, call);
        let capacity = output.and_then(|(_, length)| cx.get::<u32>(call.tid, length).ok());
        input.map_or(Ok(()), |place| apply_key(cx, call, place))?;
        let outcome = run(cx);
        input.map_or(Ok(()), |place| apply_key(cx, call, place))?;
        if let (Ok(Outcome::Return(0..)), Some((address, length)), Some(capacity)) = (&outcome, output, capacity) {
            apply_key(cx, call, (address, capacity.min(cx.get(call.tid, length)?)))?;
        }
        outcome
    }
}
