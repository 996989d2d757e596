//! The running hash of a trace.
//!
//! The hash must be fast and portable, but need not be cryptographic. Each word is folded in by a 64×64→128-bit
//! multiplication, as in Wang Yi's wyhash.

use std::hash::{Hash, Hasher};

/// The hash of all events of a run so far.
#[derive(Clone, Copy, Debug)]
pub struct Digest {
    hash: u64,
    /// The first enum discriminants and bytes of the current value, one byte each after a leading 1.
    value_type: u64,
}

/// The bound on [`Digest::value_type`], which keeps three discriminants.
const MAX_VALUE_TYPE: u64 = 1 << 24;

impl Default for Digest {
    fn default() -> Self {
        Digest { hash: 0x9e37_79b9_7f4a_7c15, value_type: MAX_VALUE_TYPE }
    }
}

impl Digest {
    #[inline]
    fn fold(&mut self, word: u64) {
        // An odd factor with many bits set. The rotation keeps a state of zero from being absorbing.
        let product = u128::from(self.hash.rotate_left(23) ^ word ^ 0xa076_1d64_78bd_642f) * 0xe703_7ed1_a0b4_28db;
        self.hash = (product as u64) ^ ((product >> 64) as u64);
    }

    pub(crate) fn value(self) -> u64 {
        self.hash
    }

    /// Starts to collect the type of the next value.
    pub(crate) fn begin_value(&mut self) {
        self.value_type = 1;
    }

    /// Identifies the type of the value hashed since [`begin_value`](Self::begin_value). A derived `Hash` writes each
    /// discriminant as an `isize` and each flag as a `u8`, so this needs no knowledge of the protocol.
    pub(crate) fn value_type(&self) -> u64 {
        self.value_type
    }

    #[inline]
    fn note_variant(&mut self, variant: u8) {
        if self.value_type < MAX_VALUE_TYPE {
            self.value_type = self.value_type << 8 | u64::from(variant);
        }
    }

    #[inline]
    pub(crate) fn word(&mut self, word: u64) {
        self.fold(word);
    }

    #[inline]
    pub(crate) fn contents(&mut self, contents: &impl Hash) {
        contents.hash(self);
    }
}

/// All integers are folded as 64 bits, so that the hash does not depend on the width of `usize`.
impl Hasher for Digest {
    fn finish(&self) -> u64 {
        self.hash
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let mut chunks = bytes.chunks_exact(8);
        for chunk in &mut chunks {
            self.fold(u64::from_le_bytes(chunk.try_into().unwrap_or_default()));
        }
        let rest = chunks.remainder();
        if !rest.is_empty() {
            let mut last = [0; 8];
            last[..rest.len()].copy_from_slice(rest);
            self.fold(u64::from_le_bytes(last) ^ ((rest.len() as u64) << 56));
        }
    }

    #[inline]
    fn write_u8(&mut self, word: u8) {
        self.note_variant(word.min(1));
        self.fold(u64::from(word));
    }

    #[inline]
    fn write_u16(&mut self, word: u16) {
        self.fold(u64::from(word));
    }

    #[inline]
    fn write_u32(&mut self, word: u32) {
        self.fold(u64::from(word));
    }

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.fold(word);
    }

    #[inline]
    fn write_usize(&mut self, word: usize) {
        self.fold(word as u64);
    }

    #[inline]
    fn write_isize(&mut self, word: isize) {
        self.note_variant(word as u8);
        self.fold(word as u64);
    }
}
