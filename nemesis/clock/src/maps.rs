//! Reads a process's memory map and finds free address ranges.

use std::{fs, io};

use procfs_core::FromBufRead;
use procfs_core::process::{MMPermissions, MMapPath, MemoryMaps};

use crate::ClockError;

/// One mapping of `/proc/PID/maps`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mapping {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) executable: bool,
    pub(crate) is_vdso: bool,
    pub(crate) is_anonymous: bool,
}

pub(crate) fn read(pid: i32) -> Result<Vec<Mapping>, ClockError> {
    // The paths of mapped files need not be UTF-8.
    fs::read(format!("/proc/{pid}/maps"))
        .and_then(|bytes| parse(&String::from_utf8_lossy(&bytes)))
        .map_err(|e| ClockError::file("read the memory map", pid, &e))
}

fn parse(text: &str) -> io::Result<Vec<Mapping>> {
    let maps = MemoryMaps::from_buf_read(text.as_bytes()).map_err(io::Error::other)?;
    let mappings = maps.into_iter().map(|map| Mapping {
        start: map.address.0,
        end: map.address.1,
        executable: map.perms.contains(MMPermissions::EXECUTE),
        is_vdso: map.pathname == MMapPath::Vdso,
        is_anonymous: map.pathname == MMapPath::Anonymous,
    });
    Ok(mappings.collect())
}

/// Free addresses for `length` bytes within `reach` of `near`, nearest first. The kernel may still refuse any of them.
pub(crate) fn gaps(maps: &[Mapping], near: u64, length: u64, reach: u64) -> Vec<u64> {
    // Prefer addresses just after a mapping to those just before one, because the stack grows downwards.
    let mut addresses = Vec::new();
    for (number, mapping) in maps.iter().enumerate() {
        let next = maps.get(number + 1).map_or(mapping.end.saturating_add(16 * length), |next| next.start);
        if next.saturating_sub(mapping.end) >= 2 * length {
            addresses.push(mapping.end);
            addresses.push(mapping.end + (next - mapping.end) / 2 / length * length);
        }
    }
    addresses.retain(|address| address.abs_diff(near) < reach);
    addresses.sort_by_key(|address| address.abs_diff(near));
    addresses.dedup();
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    /// User addresses have 48 bits on AArch64 and 47 on x86-64, whose map also lists a kernel page.
    #[test]
    fn finds_gaps_at_high_addresses() {
        let lines = "ffffb081b000-ffffb081c000 r-xp 00000000 00:00 0 [vdso]\n\
                     ffffffffff600000-ffffffffff601000 --xp 00000000 00:00 0 [vsyscall]";
        let maps = parse(lines).unwrap();
        assert_eq!(gaps(&maps, maps[0].start, 0x2000, 1 << 27), [maps[0].end]);
    }

    #[test]
    fn lines_are_parsed_and_gaps_found() {
        let lines = "10000-12000 r-xp 00000000 00:00 0   [vdso]\n20000-21000 rw-p 00000000 00:00 0 \n";
        assert!(parse("rubbish").is_err());
        let maps = parse(lines).unwrap();
        assert_eq!(maps.len(), 2);
        assert!(maps[0].executable && maps[0].is_vdso);
        assert!(!maps[1].executable && maps[1].is_anonymous);
        let gaps = gaps(&maps, 0x10000, 0x1000, 0x20000);
        assert_eq!(gaps[0], 0x12000, "right after the nearest mapping");
        for gap in gaps {
            assert!(maps.iter().all(|m| gap >= m.end || gap + 0x1000 <= m.start), "{gap:x} is taken");
        }
    }
}
