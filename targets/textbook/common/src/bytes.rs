//! Compares and hashes states by the bytes that they feed to a hasher.

use std::hash::Hasher;

/// Collects the input of a hash. States are hashed only through this type, so their code is compiled once.
pub(crate) struct Bytes(Vec<u8>);

impl Hasher for Bytes {
    #[inline(never)]
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        unreachable!("the bytes are used whole")
    }
}

pub(crate) fn bytes_of(hash: &dyn Fn(&mut Bytes)) -> Vec<u8> {
    let mut bytes = Bytes(Vec::with_capacity(512));
    hash(&mut bytes);
    bytes.0
}
