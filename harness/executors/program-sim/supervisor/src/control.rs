//! Control calls: requests from the first traced process to a subsystem.
//!
//! A control call is a system call with a reserved number. Its arguments are the address and length of the
//! subsystem's name, of the request, and of a reply buffer. It returns the reply's length. A reply that does not fit
//! is kept for a second call with an empty name.

use std::io;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::names::CONTROL_CALL;
use crate::{Call, Context, Errno, Outcome, Subsystem, sys};

/// Sends a request to the subsystem with the given [name](Subsystem::name).
///
/// # Errors
/// `ENOSYS` if the caller is not the first process of a simulation or the subsystem does not exist.
pub fn call<Request: Serialize, Reply: DeserializeOwned>(name: &str, request: &Request) -> io::Result<Reply> {
    Ok(serde_json::from_slice(&exchange(name, &serde_json::to_vec(request)?, 1024)?)?)
}

/// Decodes a request, handles it and encodes the reply.
///
/// # Errors
/// `EBADMSG` if decoding or encoding fails.
pub fn serve<Request: DeserializeOwned, Reply: Serialize>(
    request: &[u8],
    handle: impl FnOnce(Request) -> Reply,
) -> Result<Vec<u8>, Errno> {
    let reply = serde_json::from_slice(request).and_then(|request| serde_json::to_vec(&handle(request)));
    reply.map_err(|_| Errno(libc::EBADMSG))
}

#[expect(unsafe_code, reason = "a raw system call")]
fn exchange(name: &str, request: &[u8], capacity: usize) -> io::Result<Vec<u8>> {
    let mut reply = vec![0u8; capacity];
    // SAFETY: the supervisor accesses only the three buffers, within their lengths. The kernel rejects the number.
    let length = sys::check(unsafe {
        libc::syscall(
            CONTROL_CALL,
            name.as_ptr(),
            name.len(),
            request.as_ptr(),
            request.len(),
            reply.as_mut_ptr(),
            capacity,
        )
    })
    .map_err(|errno| io::Error::from_raw_os_error(errno.0))? as usize;
    if length > capacity {
        return exchange("", &[], length);
    }
    reply.truncate(length);
    Ok(reply)
}

/// The supervisor's end of a control call.
pub(crate) fn answer(cx: &mut Context, subsystems: &mut [Box<dyn Subsystem>], call: &Call) -> Result<Outcome, Errno> {
    if call.pid != cx.controller() {
        return Err(Errno(libc::ENOSYS));
    }
    let [name, name_length, request, request_length, buffer, capacity] = call.args;
    let reply = if name_length == 0 {
        std::mem::take(&mut cx.thread_mut(call.tid)?.control_reply)
    } else {
        let name = cx.read_vec(call.tid, name, name_length as usize)?;
        let request = cx.read_vec(call.tid, request, request_length as usize)?;
        let subsystem = subsystems.iter_mut().find(|subsystem| subsystem.name().as_bytes() == name);
        subsystem.ok_or(Errno(libc::ENOSYS))?.control(cx, call.tid, &request)?
    };
    let length = reply.len();
    if length as u64 <= capacity {
        cx.write(call.tid, buffer, &reply)?;
    } else {
        cx.thread_mut(call.tid)?.control_reply = reply;
    }
    Ok(Outcome::Return(length as i64))
}
