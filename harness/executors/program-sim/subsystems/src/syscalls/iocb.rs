//! The requests of Linux AIO; see io_submit(2).
#![expect(unsafe_code, reason = "requests are copied as bytes")]

use duress_supervisor::{Call, Context, Errno, Plain};

pub(crate) const PREAD: u16 = 0;
pub(crate) const PWRITE: u16 = 1;
pub(crate) const FSYNC: u16 = 2;
pub(crate) const FDSYNC: u16 = 3;
pub(crate) const PREADV: u16 = 7;
pub(crate) const PWRITEV: u16 = 8;
pub(crate) const FLAG_RESFD: u32 = 1;

/// The kernel's `struct iocb`.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct Iocb {
    pub(crate) data: u64,
    key: u32,
    pub(crate) rw_flags: i32,
    pub(crate) opcode: u16,
    priority: i16,
    pub(crate) descriptor: i32,
    pub(crate) buffer: u64,
    /// The number of bytes, or of buffers in a vector.
    pub(crate) length: u64,
    pub(crate) offset: i64,
    pub(crate) reserved: u64,
    pub(crate) flags: u32,
    pub(crate) eventfd: i32,
}

// SAFETY: integers without padding.
unsafe impl Plain for Iocb {}

impl Iocb {
    /// The address and the contents of request `index` in a call of `io_submit`.
    pub(crate) fn read(cx: &Context, call: &Call, index: u64) -> Result<(u64, Iocb), Errno> {
        let address = cx.get(call.tid, call.args[2].wrapping_add(index.wrapping_mul(8)))?;
        Ok((address, cx.get(call.tid, address)?))
    }

    pub(crate) fn is_write(&self) -> bool {
        matches!(self.opcode, PWRITE | PWRITEV)
    }
}
