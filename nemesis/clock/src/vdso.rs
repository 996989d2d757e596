//! Finds the clock functions in a vDSO. The image comes from another process's memory and is untrusted.

use object::elf::{self, FileHeader64, HashHeader, Sym64};
use object::read::elf::{Dyn as _, FileHeader as _, ProgramHeader as _, Sym as _};
use object::{LittleEndian as LE, ReadRef, StringTable};

/// The functions to replace, by their names on this architecture, in the order of
/// [`crate::stub::entries`]. On x86-64 each has an alias without the prefix, at the same address.
#[cfg(target_arch = "x86_64")]
pub(crate) const FUNCTIONS: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];
/// As on x86-64; there is no `time` here.
#[cfg(target_arch = "aarch64")]
pub(crate) const FUNCTIONS: [&str; 3] = ["__kernel_clock_gettime", "__kernel_gettimeofday", ""];

/// More symbols than any vDSO has.
const MAX_SYMBOLS: usize = 256;

/// The offsets of [`FUNCTIONS`] in the image, with `None` for a missing function.
///
/// Symbols are found through the dynamic segment, as a loader finds them: section headers need not be mapped.
pub(crate) fn functions(image: &[u8]) -> Result<[Option<u64>; 3], String> {
    let header = FileHeader64::<LE>::parse(image).map_err(|_| "not a 64-bit ELF image")?;
    let segments = header.program_headers(LE, image).map_err(|_| "the program headers are out of bounds")?;
    let load = segments.iter().find(|segment| segment.p_type(LE) == elf::PT_LOAD);
    let dynamic = segments.iter().find_map(|segment| segment.dynamic(LE, image).transpose());
    let (load, dynamic) = load.zip(dynamic).ok_or("no dynamic section")?;
    let dynamic = dynamic.map_err(|_| "the dynamic section is out of bounds")?;
    let base = load.p_vaddr(LE).wrapping_sub(load.p_offset(LE));
    let table = |tag| {
        let mut entries = dynamic.iter().take_while(|entry| entry.d_tag(LE) != elf::DT_NULL);
        entries.find(|entry| entry.d_tag(LE) == tag).map(|entry| entry.d_val(LE).wrapping_sub(base))
    };

    let (strings, symbols) = table(elf::DT_STRTAB).zip(table(elf::DT_SYMTAB)).ok_or("no symbol table")?;
    // Only the hash table records the number of symbols. Without one, the symbol table ends at the string table,
    // which linkers place after it.
    let count = match table(elf::DT_HASH) {
        Some(hash) => {
            image.read_at::<HashHeader<LE>>(hash).map_err(|()| "the image is truncated")?.chain_count.get(LE) as usize
        }
        None if strings > symbols => (strings - symbols) as usize / size_of::<Sym64<LE>>(),
        None => return Err("the symbol table has an unknown length".into()),
    };
    let symbols: &[Sym64<LE>] =
        image.read_slice_at(symbols, count.min(MAX_SYMBOLS)).map_err(|()| "the symbol table is out of bounds")?;
    let strings: StringTable<'_> = StringTable::new(image.get(strings as usize..).unwrap_or_default());

    let found = FUNCTIONS.map(|wanted| {
        symbols
            .iter()
            .filter(|symbol| symbol.st_type() == elf::STT_FUNC && !symbol.is_undefined(LE))
            .filter(|symbol| !wanted.is_empty() && symbol.name(LE, strings) == Ok(wanted.as_bytes()))
            .map(|symbol| symbol.st_value(LE).wrapping_sub(base))
            .find(|offset| *offset < image.len() as u64)
    });
    if found[0].is_none() {
        return Err(format!("missing symbol {}", FUNCTIONS[0]));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn own() -> Vec<u8> {
        let maps = crate::maps::read(std::process::id() as i32).expect("own map");
        let vdso = maps.iter().find(|m| m.is_vdso).expect("a vDSO");
        let memory = std::fs::File::open("/proc/self/mem").expect("own memory");
        let mut image = vec![0; (vdso.end - vdso.start) as usize];
        std::os::unix::fs::FileExt::read_exact_at(&memory, &mut image, vdso.start).expect("the vDSO");
        image
    }

    #[test]
    fn this_machine_s_vdso_has_all_functions() {
        let found = functions(&own()).expect("understood");
        for (name, at) in FUNCTIONS.iter().zip(found) {
            assert!(name.is_empty() || at.is_some(), "{name}");
        }
    }

    proptest! {
        #[test]
        fn damaged_images_never_panic(at in 0usize..8192, with in proptest::collection::vec(any::<u8>(), 1..16), cut in 0usize..9000) {
            let mut image = own();
            let end = (at + with.len()).min(image.len());
            image[at.min(end)..end].copy_from_slice(&with[..end - at.min(end)]);
            image.truncate(cut.max(64));
            let _ = functions(&image);
        }
    }
}
