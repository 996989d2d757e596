//! The address ranges of functions, from the tables that survive stripping: `.eh_frame` and Go's `.gopclntab`.

use std::ops::Range;

use gimli::{BaseAddresses, CieOrFde, EhFrame, UnwindSection as _};
use object::LittleEndian as LE;
use object::elf::FileHeader64;
use object::read::elf::{SectionHeader as _, SectionTable};

use crate::Text;

/// The byte with which Go's linker fills the space between functions.
const INT3: u8 = 0xcc;
/// The position of the field `text` in Go's `moduledata`, in words.
const MODULE_TEXT: usize = 22;
/// Each function's entry parses its common entry again, so a long one would take quadratic time.
const MAX_COMMON_ENTRY_BYTES: usize = 1024;

/// The functions in `text`, in ascending order and without overlaps.
pub(crate) fn ranges(sections: &SectionTable<'_, FileHeader64<LE>>, file: &[u8], text: Text<'_>) -> Vec<Range<u64>> {
    let section = |name: &str| {
        // Unlike a search by name, this reads a bounded part of each name.
        let is_named = |header: &&_| sections.section_name(LE, header) == Ok(name.as_bytes());
        let header = sections.iter().take(u8::MAX.into()).find(is_named)?;
        Some((header.sh_addr(LE), header.data(LE, file).ok()?))
    };
    let mut ranges = section(".eh_frame").map(|(address, data)| unwound(address, data)).unwrap_or_default();
    if let Some(((_, table), (start, _))) =
        section(".gopclntab").or_else(|| section(".data.rel.ro.gopclntab")).zip(section(".text"))
    {
        let module = section(".go.module").map_or(&[][..], |(_, data)| data);
        ranges.extend(go_functions(table, (start, module), text).unwrap_or_default());
    }
    ranges.retain(|range| !range.is_empty() && text.slice(range).is_some());
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, previous| next.start < previous.end);
    ranges
}

fn unwound(address: u64, data: &[u8]) -> Vec<Range<u64>> {
    let section = EhFrame::new(data, gimli::LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(address);
    let mut entries = section.entries(&bases);
    let mut ranges = Vec::new();
    while let Ok(Some(entry)) = entries.next() {
        let CieOrFde::Fde(partial) = entry else { continue };
        let Ok(function) = partial.parse(EhFrame::cie_from_offset) else { break };
        if function.cie().entry_len() > MAX_COMMON_ENTRY_BYTES {
            break;
        }
        // The range of a signal trampoline starts one byte before its first instruction.
        if !function.is_signal_trampoline() {
            ranges.push(function.initial_address()..function.end_address());
        }
    }
    ranges
}

/// Reads the function table of Go 1.2 or later; see `pcHeader` in Go's `runtime/symtab.go`.
fn go_functions(table: &[u8], (section_start, module): (u64, &[u8]), text: Text<'_>) -> Option<Vec<Range<u64>>> {
    let number = |bytes: &[u8]| bytes.iter().rev().fold(0, |number, &byte| number << 8 | u64::from(byte));
    let word = |index: usize| table.get(8 * index..8 * index + 8).map(number);
    // Since Go 1.18, entries are relative to the start of Go's code, which the header does not always have. Since
    // Go 1.26 it never has, and an external linker puts C code first.
    let module_start = module.chunks_exact(8).nth(MODULE_TEXT).map_or(section_start, number);
    let (offset, width, bases) = match word(0)? as u32 {
        0xffff_fffb => (16, 8, [0; 3]),
        0xffff_fffa => (word(7)?, 8, [0; 3]),
        0xffff_fff0 | 0xffff_fff1 => (word(8)?, 4, [word(3)?, module_start, section_start]),
        _ => return None,
    };
    let pairs = table.get(usize::try_from(offset).ok()?..)?.chunks(2 * width);
    let count = usize::try_from(word(1)?).ok()?.checked_add(1)?;
    let entries = pairs.take(count).map(|pair| pair.get(..width).map(number)).collect::<Option<Vec<u64>>>()?;
    // With the right base, most functions follow padding.
    let is_padded = |start: u64| text.slice(&(start.wrapping_sub(1)..start)).is_some_and(|byte| byte.bytes == [INT3]);
    let fits = |base: &u64| 2 * entries.iter().filter(|at| is_padded(base.wrapping_add(**at))).count() > entries.len();
    let base = bases.into_iter().find(fits)?;
    Some(entries.windows(2).map(|pair| base.wrapping_add(pair[0])..base.wrapping_add(pair[1])).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The layout is that of Debian's etcd 3.5.30, which Go 1.26 built with an external linker.
    #[test]
    fn go_code_behind_c_code_is_found_through_the_module() {
        let bytes = |words: &[u64]| Vec::from_iter(words.iter().flat_map(|word| word.to_le_bytes()));
        let table = bytes(&[0xffff_fff1, 2, 0, 0, 0, 0, 0, 0, 72, 0, 0x20, 0x40]);
        let module = bytes(&[&[0; MODULE_TEXT][..], &[0x1010]].concat());
        let code = Vec::from_iter((0..0x60).map(|at| if at % 0x20 == 0xf { INT3 } else { 0x90 }));
        let find = |module| go_functions(&table, (0x1000, module), Text { address: 0x1000, bytes: &code });
        assert_eq!(find(&module), Some(vec![0x1010..0x1030, 0x1030..0x1050]));
        assert_eq!(find(&[]), None);
    }
}
