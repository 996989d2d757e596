//! Reads the DER structures of certificates and keys.

use der::asn1::{AnyRef, BitStringRef};
use der::{Reader, SliceReader};

/// The elements of a sequence or a set, given its contents.
pub(crate) fn elements(contents: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    let (mut reader, mut found) = (SliceReader::new(contents).ok()?, Vec::new());
    while !reader.is_finished() {
        found.push(reader.decode().ok()?);
    }
    Some(found)
}

pub(crate) fn bits(element: AnyRef<'_>) -> Option<&[u8]> {
    element.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()
}
