//! Finds the basic blocks of stripped x86-64 executables and shared libraries. No IO.
//!
//! The result is used to overwrite code, so a doubtful block is left out. Files are untrusted: the time is about linear
//! in their size.

mod disassembly;
mod functions;
mod operation;
mod prologue;

use std::ops::Range;

use object::LittleEndian as LE;
use object::elf::{self, FileHeader64};
use object::read::elf::{Dyn as _, FileHeader as _, ProgramHeader as _};

pub use self::disassembly::operations;
pub use self::operation::{MemoryAccess, Operation};
pub use self::prologue::Prologue;

/// The one-byte instruction that stands for a breakpoint: `hlt`, which raises a protection fault. No block starts with it.
pub const BREAKPOINT: u8 = 0xf4;
const PAGE: u64 = 4096;

/// The largest executable segment of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Code {
    /// The file offsets of the pages that a loader maps. The last page may extend beyond the end of the file.
    pub pages: Range<u64>,
    /// The file offset of each block's first instruction, in ascending order.
    pub blocks: Vec<u32>,
}

/// Instructions, and the address at which they are linked.
#[derive(Clone, Copy)]
struct Text<'a> {
    address: u64,
    bytes: &'a [u8],
}

impl<'a> Text<'a> {
    fn slice(self, addresses: &Range<u64>) -> Option<Text<'a>> {
        let offset = |address: u64| usize::try_from(address.checked_sub(self.address)?).ok();
        let bytes = self.bytes.get(offset(addresses.start)?..offset(addresses.end)?)?;
        Some(Text { address: addresses.start, bytes })
    }

    fn contains(self, address: u64) -> bool {
        address.wrapping_sub(self.address) < self.bytes.len() as u64
    }
}

/// Analyses an ELF file. Returns `None` if it is malformed, is for another machine, or has code that is modified when it
/// is loaded.
pub fn analyse(file: &[u8]) -> Option<Code> {
    let Segment { text, offset, functions, is_fixed } = Segment::read(file)?;
    let blocks = disassembly::blocks(text, &functions, is_fixed);
    Some(Code {
        pages: offset / PAGE * PAGE..(offset + text.bytes.len() as u64).next_multiple_of(PAGE),
        blocks: blocks.into_iter().map(|address| (address - text.address + offset) as u32).collect(),
    })
}

/// The addresses of the functions of a file that [`analyse`] accepts, in ascending order.
pub fn functions(file: &[u8]) -> Vec<Range<u64>> {
    Segment::read(file).map(|segment| segment.functions).unwrap_or_default()
}

/// The largest executable segment of a file. It ends within the first 4 GiB.
struct Segment<'a> {
    text: Text<'a>,
    /// The position in the file.
    offset: u64,
    functions: Vec<Range<u64>>,
    /// Whether it is always loaded at its own address.
    is_fixed: bool,
}

impl Segment<'_> {
    fn read(file: &[u8]) -> Option<Segment<'_>> {
        let header = FileHeader64::<LE>::parse(file).ok().filter(|header| header.e_machine(LE) == elf::EM_X86_64)?;
        let segments = header.program_headers(LE, file).ok()?;
        let dynamic = segments.iter().find_map(|segment| segment.dynamic(LE, file).ok()?).unwrap_or_default();
        let relocates_code = dynamic.iter().any(|entry| {
            entry.d_tag(LE) == elf::DT_TEXTREL
                || entry.d_tag(LE) == elf::DT_FLAGS && entry.d_val(LE) & elf::DF_TEXTREL.0 != 0
        });
        let segment = segments
            .iter()
            .filter(|segment| segment.p_type(LE) == elf::PT_LOAD && segment.p_flags(LE) == elf::PF_R | elf::PF_X)
            .max_by_key(|segment| segment.p_filesz(LE))
            .filter(|segment| segment.p_memsz(LE) == segment.p_filesz(LE) && !relocates_code)?;
        let text = Text { address: segment.p_vaddr(LE), bytes: segment.data(LE, file).ok()? };
        let (offset, length) = segment.file_range(LE);
        u32::try_from(offset.checked_add(length)?).ok()?;
        text.address.checked_add(length)?;
        let functions = functions::ranges(&header.sections(LE, file).ok()?, file, text);
        Some(Segment { text, offset, functions, is_fixed: header.e_type(LE) == elf::ET_EXEC })
    }
}

#[cfg(all(test, target_os = "linux", target_arch = "x86_64"))]
mod tests {
    use super::*;

    #[test]
    fn damaged_files_give_blocks_only_inside_their_code() {
        let original = std::fs::read("/bin/true").unwrap();
        assert!(analyse(&original).unwrap().blocks.len() > 10);
        // The headers at both ends are damaged most densely.
        let ends = (0..800).chain(original.len() - 2000..original.len()).step_by(3);
        for at in ends.chain((0..original.len()).step_by(original.len() / 200)) {
            let mut file = original.clone();
            file[at..].iter_mut().take(1 + at % 8).for_each(|byte| *byte = 0xff);
            for file in [&file, &original[..at]] {
                let Code { pages, blocks } = analyse(file).unwrap_or_default();
                assert!(blocks.is_sorted_by(|a, b| a < b), "damage at {at}");
                assert!(
                    blocks.iter().all(|&block| pages.contains(&block.into()) && file[block as usize] != BREAKPOINT)
                );
            }
        }
    }
}
