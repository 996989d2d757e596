//! The facts about traced threads that only /proc offers.

use std::fs::File;
use std::io::Read;
use std::ops::Range;

use crate::{Pid, Tid};

/// Reads a file of a thread. The text is empty if the thread is gone.
pub(crate) fn read(tid: Tid, name: &str) -> String {
    let mut bytes = Vec::with_capacity(4096);
    let _ = File::open(format!("/proc/{tid}/{name}")).and_then(|mut file| file.read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The name of a process's program.
pub(crate) fn name(pid: Pid) -> String {
    read(pid, "comm").lines().next().unwrap_or("a program").to_owned()
}

/// The signals that are pending for a thread and for its process, and those that are blocked, ignored and caught. Every
/// breakpoint needs them, so this avoids parsing the rest of the file.
pub(crate) fn signal_sets(tid: Tid) -> Option<[u64; 5]> {
    let mut bytes = [0; 4096];
    let length = File::open(format!("/proc/{tid}/status")).and_then(|mut file| file.read(&mut bytes)).ok()?;
    let status = &bytes[..length];
    // Five lines follow each other, each with a label of 8 bytes and 16 digits.
    let lines = status[memchr::memmem::find(status, b"\nSigPnd:")? + 1..].as_chunks::<25>().0.first_chunk::<5>()?;
    Some(lines.map(|line| str::from_utf8(&line[8..24]).ok().and_then(hex).unwrap_or(0)))
}

/// The rest of the line that starts with `label`.
pub(crate) fn field<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default().trim()
}

pub(crate) fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

/// The process to which a pidfd refers.
pub(crate) fn pidfd_target(tid: Tid, fd: i32) -> Option<Pid> {
    field(&read(tid, &format!("fdinfo/{fd}")), "Pid:").parse().ok()
}

/// A line of /proc/PID/maps.
pub(crate) struct Mapping {
    pub range: Range<u64>,
    pub writable: bool,
    pub executable: bool,
    pub shared: bool,
    pub device: u64,
    pub inode: u64,
    pub path: String,
    offset: u64,
}

impl Mapping {
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let permissions = fields.next()?;
        let offset = hex(fields.next()?)?;
        let (major, minor) = fields.next()?.split_once(':')?;
        Some(Self {
            range: hex(start)?..hex(end)?,
            writable: permissions.contains('w'),
            executable: permissions.contains('x'),
            shared: permissions.contains('s'),
            offset,
            device: hex(major)? << 32 | hex(minor)?,
            inode: fields.next()?.parse().ok()?,
            path: fields.next().unwrap_or_default().trim().to_owned(),
        })
    }

    /// The position in the mapped file of an address in the range.
    pub(crate) fn file_offset(&self, address: u64) -> u64 {
        self.offset + (address - self.range.start)
    }
}

pub(crate) fn mappings(tid: Tid) -> Vec<Mapping> {
    read(tid, "maps").lines().filter_map(Mapping::parse).collect()
}

pub(crate) fn mapping_at(tid: Tid, address: u64) -> Option<Mapping> {
    mappings(tid).into_iter().find(|mapping| mapping.range.contains(&address))
}
