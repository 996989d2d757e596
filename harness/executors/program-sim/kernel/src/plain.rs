//! Values that are copied between address spaces as bytes.
#![expect(unsafe_code, reason = "values are viewed as bytes")]

/// A type that can be copied to and from a simulated process.
///
/// # Safety
/// The type has no padding, and every bit pattern is a valid value.
pub unsafe trait Plain: Copy {}

macro_rules! plain {
    ($($type:ty),*) => {$(
        // SAFETY: the type consists of integers without padding.
        unsafe impl Plain for $type {}
    )*};
}
plain!(u8, u16, u32, u64, usize, i8, i16, i32, i64);
#[cfg(not(shim))]
plain!(libc::pollfd, libc::user_regs_struct);
// SAFETY: an array adds no padding to its elements.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// The value whose bytes are all zero.
pub fn zeroed<T: Plain>() -> T {
    // SAFETY: every bit pattern is valid.
    unsafe { core::mem::zeroed() }
}

/// Views a value as bytes.
pub fn bytes_of<T: Plain>(value: &T) -> &[u8] {
    // SAFETY: without padding, all bytes are initialized.
    unsafe { core::slice::from_raw_parts(core::ptr::from_ref(value).cast(), size_of::<T>()) }
}

/// Views a value as mutable bytes.
pub fn bytes_of_mut<T: Plain>(value: &mut T) -> &mut [u8] {
    // SAFETY: all bytes are initialized, and every bit pattern is valid.
    unsafe { core::slice::from_raw_parts_mut(core::ptr::from_mut(value).cast(), size_of::<T>()) }
}
