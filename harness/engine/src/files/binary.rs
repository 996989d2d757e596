//! Identifies the running executable.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use object::NativeEndian;
use object::elf::{ELF_NOTE_GNU, FileHeader64, NT_GNU_BUILD_ID};
use object::read::elf::{FileHeader, ProgramHeader};
use xxhash_rust::xxh3::xxh3_128;

/// Linkers put the build ID into the first page, so that core dumps contain it.
const FIRST_PAGE_BYTES: u64 = 4096;

/// A hash that changes with the code of an executable.
///
/// Reading all of a development build takes longer than a short hunt. The linker has usually hashed it already, and
/// stored the result as the build ID. Use this only for Duress itself: a user's program may be patched after linking.
pub(crate) fn hash(path: &Path) -> io::Result<u128> {
    let mut first_page = Vec::new();
    File::open(path)?.take(FIRST_PAGE_BYTES).read_to_end(&mut first_page)?;
    match has_build_id(&first_page) {
        Ok(true) => Ok(xxh3_128(&first_page)),
        Ok(false) | Err(_) => super::cached_hash(path),
    }
}

fn has_build_id(elf: &[u8]) -> object::Result<bool> {
    let header = FileHeader64::<NativeEndian>::parse(elf)?;
    let endian = header.endian()?;
    for segment in header.program_headers(endian, elf)? {
        let Some(mut notes) = segment.notes(endian, elf)? else { continue };
        while let Some(note) = notes.next()? {
            if note.name() == ELF_NOTE_GNU && note.n_type(endian) == NT_GNU_BUILD_ID {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    #[test]
    fn one_changed_constant_changes_the_hash_with_and_without_a_build_id() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("a.out");
        for (option, has_id) in [("-Wl,--build-id", true), ("-Wl,--build-id=none", false)] {
            let [first, same, changed] = [1, 1, 2].map(|code| {
                fs::write(folder.path().join("a.c"), format!("int main(void) {{ return {code}; }}")).unwrap();
                assert!(Command::new("cc").args(["a.c", option]).current_dir(&folder).status().unwrap().success());
                super::hash(&program).unwrap()
            });
            assert_eq!(super::has_build_id(&fs::read(&program).unwrap()), Ok(has_id));
            assert!(first == same && first != changed, "{option}");
        }
    }
}
