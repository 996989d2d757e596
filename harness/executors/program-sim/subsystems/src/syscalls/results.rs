//! The results and output arguments of system calls.

use duress_supervisor::{Call, Context, Errno, Plain};

/// Splits the raw result of a call that ran in a traced thread.
pub(crate) fn checked(result: i64) -> Result<i64, Errno> {
    if (-4095..0).contains(&result) { Err(Errno(-result as i32)) } else { Ok(result) }
}

/// Stores an output argument unless its address is null.
pub(crate) fn put_optional<T: Plain>(cx: &Context, call: &Call, address: u64, value: &T) -> Result<(), Errno> {
    if address == 0 { Ok(()) } else { cx.put(call.tid, address, value) }
}
