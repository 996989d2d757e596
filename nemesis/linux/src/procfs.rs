//! The facts about other threads that only /proc offers; see proc(5).

use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;

use libc::pid_t;

/// Reads a file of a thread. The text is empty if the thread is gone.
pub fn read(tid: pid_t, name: &str) -> String {
    let mut bytes = Vec::with_capacity(4096);
    let _ = File::open(format!("/proc/{tid}/{name}")).and_then(|mut file| file.read_to_end(&mut bytes));
    String::from_utf8_lossy(&bytes).into_owned()
}

/// The name of a process's program.
pub fn name(pid: pid_t) -> String {
    read(pid, "comm").lines().next().unwrap_or("a program").to_owned()
}

/// The signals that are pending for a thread and for its process, and those that are blocked, ignored and caught. Every
/// breakpoint needs them, so this avoids parsing the rest of the file.
pub fn signal_sets(tid: pid_t) -> Option<[u64; 5]> {
    let mut bytes = [0; 4096];
    let length = File::open(format!("/proc/{tid}/status")).and_then(|mut file| file.read(&mut bytes)).ok()?;
    let status = &bytes[..length];
    // Five lines follow each other, each with a label of 8 bytes and 16 digits.
    let lines = status[memchr::memmem::find(status, b"\nSigPnd:")? + 1..].as_chunks::<25>().0.first_chunk::<5>()?;
    Some(lines.map(|line| str::from_utf8(&line[8..24]).ok().and_then(hex).unwrap_or(0)))
}

/// The rest of the line that starts with `label`.
pub fn field<'a>(text: &'a str, label: &str) -> &'a str {
    text.lines().find_map(|line| line.strip_prefix(label)).unwrap_or_default().trim()
}

pub fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

/// The process to which a pidfd refers.
pub fn pidfd_target(tid: pid_t, fd: i32) -> Option<pid_t> {
    field(&read(tid, &format!("fdinfo/{fd}")), "Pid:").parse().ok()
}

/// A line of /proc/PID/maps.
pub struct Mapping {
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
    pub fn parse(line: &str) -> Option<Self> {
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
            device: libc::makedev(hex(major)? as u32, hex(minor)? as u32),
            inode: fields.next()?.parse().ok()?,
            path: fields.next().unwrap_or_default().trim().to_owned(),
        })
    }

    /// The position in the mapped file of an address in the range.
    pub fn file_offset(&self, address: u64) -> u64 {
        self.offset + (address - self.range.start)
    }
}

pub fn mappings(tid: pid_t) -> Vec<Mapping> {
    read(tid, "maps").lines().filter_map(Mapping::parse).collect()
}

pub fn mapping_at(tid: pid_t, address: u64) -> Option<Mapping> {
    mappings(tid).into_iter().find(|mapping| mapping.range.contains(&address))
}

/// The shared mappings that overlap the range of an `msync`, each with the covered range of its file.
pub fn shared_mappings(tid: pid_t, address: u64, length: u64) -> Vec<(Mapping, Range<u64>)> {
    let overlap = |mapping: Mapping| {
        let start = mapping.range.start.max(address);
        let end = mapping.range.end.min(address.saturating_add(length));
        let range = (mapping.shared && start < end).then(|| mapping.file_offset(start)..mapping.file_offset(end))?;
        Some((mapping, range))
    };
    mappings(tid).into_iter().filter_map(overlap).collect()
}

/// The process to which a thread belongs.
pub fn process_of(tid: pid_t) -> Option<pid_t> {
    field(&read(tid, "status"), "Tgid:").parse().ok()
}

/// Whether a thread has been killed, although it may still be waiting in the kernel.
pub fn is_killed(tid: pid_t) -> bool {
    signal_sets(tid).is_none_or(|[thread, process, ..]| (thread | process) >> (libc::SIGKILL - 1) & 1 != 0)
}

/// The ID of a thread in its own PID namespace, if that namespace is below the one of /proc.
pub fn nested_id(tid: pid_t) -> Option<pid_t> {
    field(&read(tid, "status"), "NSpid:").rsplit_once('\t')?.1.parse().ok()
}

/// Whether a thread belongs to PID 1 of such a namespace.
pub fn is_nested_init(tid: pid_t) -> bool {
    field(&read(tid, "status"), "NStgid:").ends_with("\t1")
}

/// The inode that identifies a namespace of a thread. `kind` is a name in /proc/PID/ns.
pub fn namespace(tid: pid_t, kind: &str) -> Option<u64> {
    Some(std::fs::metadata(format!("/proc/{tid}/ns/{kind}")).ok()?.ino())
}

/// The caller's process ID in the PID namespace of /proc. Does not allocate, so it may run between fork and exec.
pub fn own_pid() -> Option<pid_t> {
    let mut digits = [0_u8; 16];
    // SAFETY: the path is terminated, and the kernel writes at most `digits.len()` bytes.
    let length = unsafe { libc::readlink(c"/proc/self".as_ptr(), digits.as_mut_ptr().cast(), digits.len()) };
    str::from_utf8(&digits[..usize::try_from(length).ok()?]).ok()?.parse().ok()
}
