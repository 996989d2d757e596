//! The types that may live in the memory that the supervisor and the shim share.
//!
//! The two are compiled separately, and Rust may lay out a tuple, an `Option` or an ordinary struct differently each
//! time. A field of such a type, or a pointer, is therefore a compile error.
#![expect(unsafe_code, reason = "the marker trait is a safety condition")]

use core::sync::atomic::{AtomicI32, AtomicU32, AtomicU64};

/// A type that means the same in every process. Use `shared!` to define one.
///
/// # Safety
/// The language fixes the type's layout, the type holds no address, and `IS_ZEROABLE` is true only if it is so.
pub unsafe trait Shared {
    /// Whether all zeros are a valid value.
    const IS_ZEROABLE: bool;
}

/// Defines a struct or an enum with a fixed representation, all of whose fields must be [`Shared`].
macro_rules! shared {
    ($(#[$meta:meta])* $vis:vis struct $name:ident $(<$t:ident>)? {
        $($(#[$field_meta:meta])* $field_vis:vis $field:ident: $type:ty,)*
    }) => {
        $(#[$meta])*
        #[repr(C)]
        $vis struct $name $(<$t>)? { $($(#[$field_meta])* $field_vis $field: $type,)* }
        shared!(@mark $name $(<$t>)?, true $(, $type)*);
    };
    ($(#[$meta:meta])* $vis:vis enum $name:ident $(<$t:ident>)? {
        $($(#[$variant_meta:meta])* $variant:ident $(($inner:ty))? $({ $($field:ident: $type:ty),* })?,)*
    }) => {
        $(#[$meta])*
        #[repr(u8)]
        $vis enum $name $(<$t>)? { $($(#[$variant_meta])* $variant $(($inner))? $({ $($field: $type),* })?,)* }
        shared!(@mark $name $(<$t>)?, false $($(, $inner)? $($(, $type)*)?)*);
    };
    (@mark $name:ident $(<$t:ident>)?, $is_zeroable:literal $(, $type:ty)*) => {
        #[expect(unsafe_code)]
        // SAFETY: the representation is fixed, and the constant compiles only if each field is shared.
        unsafe impl $(<$t: $crate::Shared>)? $crate::Shared for $name $(<$t>)? {
            const IS_ZEROABLE: bool = $is_zeroable $(& <$type as $crate::Shared>::IS_ZEROABLE)*;
        }
    };
}
pub(crate) use shared;

macro_rules! primitives {
    ($($type:ty),*) => {$(
        // SAFETY: the type is laid out as an integer, which may be 0.
        unsafe impl Shared for $type {
            const IS_ZEROABLE: bool = true;
        }
    )*};
}
primitives!(bool, u8, u16, u32, u64, i32, i64, AtomicI32, AtomicU32, AtomicU64);

// SAFETY: an array is its elements in order.
unsafe impl<T: Shared, const N: usize> Shared for [T; N] {
    const IS_ZEROABLE: bool = T::IS_ZEROABLE;
}

shared! {
    /// An `Option` with a fixed layout.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub enum Maybe<T> {
        #[default]
        Nothing,
        Just(T),
    }
}

impl<T> From<Option<T>> for Maybe<T> {
    fn from(option: Option<T>) -> Self {
        option.map_or(Maybe::Nothing, Maybe::Just)
    }
}

impl<T> Maybe<T> {
    pub fn get(self) -> Option<T> {
        let Maybe::Just(value) = self else { return None };
        Some(value)
    }

    pub fn take(&mut self) -> Option<T> {
        core::mem::take(self).get()
    }

    pub fn is_none(&self) -> bool {
        matches!(self, Maybe::Nothing)
    }

    pub fn is_some(&self) -> bool {
        !self.is_none()
    }

    pub fn as_mut(&mut self) -> Option<&mut T> {
        let Maybe::Just(value) = self else { return None };
        Some(value)
    }
}
