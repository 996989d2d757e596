//! Names an instruction of a program or library that may have no symbols.

use std::fmt;

use xxhash_rust::xxh3::xxh3_64;

/// The number of bytes that a checksum covers.
pub(crate) const CHECKED_BYTES: usize = 32;

/// An instruction, written as `FILE+0xOFFSET@CHECKSUM`.
///
/// In another build, the offset may lie inside an instruction, which a breakpoint would corrupt. The checksum of the code
/// keeps a place from matching there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place<'a> {
    /// The last component of the file's path.
    pub(crate) file: &'a str,
    /// The position in the file.
    pub(crate) offset: u64,
    checksum: u32,
}

impl<'a> Place<'a> {
    pub(crate) fn new(file: &'a str, offset: u64, code: &[u8; CHECKED_BYTES]) -> Place<'a> {
        Place { file, offset, checksum: xxh3_64(code) as u32 }
    }

    pub(crate) fn parse(text: &'a str) -> Option<Place<'a>> {
        let (file, numbers) = text.rsplit_once("+0x")?;
        let (offset, checksum) = numbers.split_once('@')?;
        let offset = u64::from_str_radix(offset, 16).ok()?;
        let checksum = u32::from_str_radix(checksum, 16).ok()?;
        Some(Place { file, offset, checksum })
    }

    /// Whether a file with these contents has the instruction.
    pub(crate) fn is_in(self, contents: &[u8]) -> bool {
        let code = usize::try_from(self.offset).ok().and_then(|offset| contents.get(offset..)?.first_chunk());
        code.is_some_and(|code| Place::new(self.file, self.offset, code) == self)
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{:#x}@{:08x}", self.file, self.offset, self.checksum)
    }
}
