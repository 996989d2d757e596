//! Writes an ELF core dump of a process whose threads are in a ptrace stop. See core(5) and elf(5).
//!
//! The kernel's own dumps depend on `core_pattern`, which is global to the machine and often a pipe to a daemon.

use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

const PAGE: u64 = 4096;
/// Memory is copied in pieces of this size. Anonymous pieces that hold only zeros take no space in the dump.
const CHUNK: u64 = 32 * PAGE;
const ELF_HEADER_BYTES: u16 = 64;
const PROGRAM_HEADER_BYTES: u16 = 56;

const NT_PRSTATUS: u32 = 1;
const NT_FPREGSET: u32 = 2;
const NT_PRPSINFO: u32 = 3;
const NT_AUXV: u32 = 6;
const NT_FILE: u32 = 0x4649_4c45;

/// One entry of `/proc/PID/smaps`.
struct Mapping {
    addresses: Range<u64>,
    /// `PF_R`, `PF_W` and `PF_X`.
    flags: u32,
    /// The mapped file and the offset in it, unless the mapping is anonymous or shared or the file was deleted.
    file: Option<(String, u64)>,
    /// Whether the contents may differ from the file or, without one, from zeros.
    modified: bool,
}

impl Mapping {
    fn parse(line: &str) -> Option<Mapping> {
        let hex = |text| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let permissions = fields.next()?;
        let offset = hex(fields.next()?)?;
        let name = fields.nth(2).unwrap_or_default().trim_start();
        let flag = |letter, flag| if permissions.contains(letter) { flag } else { 0 };
        let modified = permissions.ends_with('s') || name.ends_with(" (deleted)") || name == "[vdso]";
        Some(Mapping {
            addresses: hex(start)?..hex(end)?,
            flags: flag('r', libc::PF_R) | flag('w', libc::PF_W) | flag('x', libc::PF_X),
            file: (name.starts_with('/') && !modified).then(|| (name.to_owned(), offset)),
            modified,
        })
    }
}

fn parse_mappings(smaps: &str) -> Vec<Mapping> {
    let mut mappings: Vec<Mapping> = Vec::new();
    for line in smaps.lines() {
        match (line.split_once(':'), mappings.last_mut()) {
            (Some(("Anonymous" | "Swap", size)), Some(mapping)) => mapping.modified |= size.trim() != "0 kB",
            _ => mappings.extend(Mapping::parse(line)),
        }
    }
    mappings
}

/// A program header. A debugger takes the addresses beyond `stored` from the mapped file, or as zeros.
struct Segment {
    kind: u32,
    flags: u32,
    addresses: Range<u64>,
    /// The position of the contents in the dump.
    offset: u64,
    /// The length of the contents in the dump.
    stored: u64,
}

impl Segment {
    fn length(&self) -> u64 {
        self.addresses.end - self.addresses.start
    }

    fn encode(&self) -> Vec<u8> {
        let alignment = if self.kind == libc::PT_LOAD { PAGE } else { 4 };
        let words = [self.offset, self.addresses.start, 0, self.stored, self.length(), alignment].map(u64::to_le_bytes);
        [&self.kind.to_le_bytes(), &self.flags.to_le_bytes(), words.as_flattened()].concat()
    }
}

/// Dumps the process `pid`. The caller must be the tracer of `threads`, which must not be empty.
pub(super) fn write(pid: i32, threads: &[i32], path: &Path) -> io::Result<()> {
    // The leader may have exited, and then has no memory.
    let proc = Path::new("/proc").join(threads.first().unwrap_or(&pid).to_string());
    let mappings = parse_mappings(&String::from_utf8_lossy(&fs::read(proc.join("smaps"))?));
    let memory = File::open(proc.join("mem"))?;
    let mut dump = File::create(path)?;
    dump.write_all(&[0; PAGE as usize])?;
    let mut segments = Vec::new();
    for mapping in mappings
        .iter()
        .filter(|mapping| mapping.flags != 0 && !duress_supervisor::is_simulator_memory(mapping.addresses.start))
    {
        segments.extend(copy(mapping, &memory, &mut dump)?);
    }

    let mut notes = note(NT_PRPSINFO, &process_info(pid, &proc)?);
    notes.extend(note(NT_AUXV, &fs::read(proc.join("auxv"))?));
    notes.extend(note(NT_FILE, &mapped_files(&mappings)));
    for thread in threads {
        notes.extend(thread_notes(*thread)?);
    }
    let offset = dump.stream_position()?;
    let stored = notes.len() as u64;
    segments.insert(0, Segment { kind: libc::PT_NOTE, flags: 0, addresses: 0..0, offset, stored });
    dump.write_all(&notes)?;

    // The program headers go last, because their number depends on the contents of the memory.
    let count = u16::try_from(segments.len()).ok().filter(|count| *count < u16::MAX);
    let count = count.ok_or_else(|| io::Error::other("the process has more than 65,534 memory segments"))?;
    let table = (offset + stored).next_multiple_of(8);
    dump.write_all_at(&segments.iter().flat_map(Segment::encode).collect::<Vec<_>>(), table)?;
    dump.write_all_at(&elf_header(table, count), 0)
}

/// Appends the parts of a mapping that a debugger cannot get elsewhere.
fn copy(mapping: &Mapping, memory: &File, dump: &mut File) -> io::Result<Vec<Segment>> {
    static ZEROS: [u8; CHUNK as usize] = [0; CHUNK as usize];
    let Range { start, end } = mapping.addresses;
    let copy_until = match &mapping.file {
        _ if mapping.modified => end,
        // The first page of a binary holds its build ID.
        Some((_, 0)) => start + PAGE,
        _ => start,
    };
    let empty =
        |start, offset| Segment { kind: libc::PT_LOAD, flags: mapping.flags, addresses: start..end, offset, stored: 0 };
    let mut segments = Vec::new();
    let mut current = empty(start, dump.stream_position()?);
    for address in (start..copy_until).step_by(CHUNK as usize) {
        let mut bytes = vec![0; CHUNK.min(copy_until - address) as usize];
        // Pages beyond the end of a file cannot be read, and stay zero.
        let _ = memory.read_exact_at(&mut bytes, address);
        if mapping.file.is_none() && ZEROS.starts_with(&bytes) {
            continue;
        }
        if current.addresses.start + current.stored != address {
            current.addresses.end = address;
            segments.push(std::mem::replace(&mut current, empty(address, dump.stream_position()?)));
        }
        dump.write_all(&bytes)?;
        current.stored += bytes.len() as u64;
    }
    segments.push(current);
    Ok(segments)
}

fn elf_header(table: u64, segments: u16) -> Vec<u8> {
    // 64 bits, little-endian, version 1.
    let mut header = b"\x7fELF\x02\x01\x01".to_vec();
    header.resize(16, 0);
    header.extend([libc::ET_CORE, libc::EM_X86_64].map(u16::to_le_bytes).as_flattened());
    header.extend(libc::EV_CURRENT.to_le_bytes());
    // There is no entry point, no section table and no flag.
    header.extend([0, table, 0].map(u64::to_le_bytes).as_flattened());
    header.extend(0_u32.to_le_bytes());
    header.extend([ELF_HEADER_BYTES, PROGRAM_HEADER_BYTES, segments, 0, 0, 0].map(u16::to_le_bytes).as_flattened());
    header
}

fn note(kind: u32, contents: &[u8]) -> Vec<u8> {
    let header = ["CORE\0".len() as u32, contents.len() as u32, kind].map(u32::to_le_bytes);
    let mut note = [header.as_flattened(), b"CORE\0\0\0\0", contents].concat();
    note.resize(note.len().next_multiple_of(4), 0);
    note
}

/// `struct elf_prpsinfo`, with `pr_pid`, `pr_fname` and `pr_psargs`.
fn process_info(pid: i32, proc: &Path) -> io::Result<[u8; 136]> {
    let mut info = [0; 136];
    info[24..28].copy_from_slice(&pid.to_le_bytes());
    for (field, file) in [(40..55, "comm"), (56..135, "cmdline")] {
        let text = String::from_utf8_lossy(&fs::read(proc.join(file))?).replace('\0', " ");
        info[field].iter_mut().zip(text.trim_end().bytes()).for_each(|(to, from)| *to = from);
    }
    Ok(info)
}

fn mapped_files(mappings: &[Mapping]) -> Vec<u8> {
    let mut words = vec![0, PAGE];
    let mut names = Vec::new();
    for Mapping { addresses, file, .. } in mappings {
        let Some((name, offset)) = file else { continue };
        words[0] += 1;
        words.extend([addresses.start, addresses.end, offset / PAGE]);
        names.extend(name.bytes().chain([0]));
    }
    words.into_iter().flat_map(u64::to_le_bytes).chain(names).collect()
}

/// `struct elf_prstatus`, with `pr_pid`, `pr_reg` and `pr_fpvalid`, followed by the floating-point registers.
fn thread_notes(thread: i32) -> io::Result<Vec<u8>> {
    let mut status = [0; 336];
    let mut floating_point = [0; 512];
    status[32..36].copy_from_slice(&thread.to_le_bytes());
    match read_registers(thread, NT_PRSTATUS, &mut status[112..328]) {
        // A thread that waits for its vfork child is inside the kernel, not in a ptrace stop.
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => return Ok(Vec::new()),
        result => result?,
    }
    status[328] = 1;
    read_registers(thread, NT_FPREGSET, &mut floating_point)?;
    Ok([note(NT_PRSTATUS, &status), note(NT_FPREGSET, &floating_point)].concat())
}

#[expect(unsafe_code, reason = "the safe wrappers of PTRACE_GETREGSET do not return bytes")]
fn read_registers(thread: i32, set: u32, buffer: &mut [u8]) -> io::Result<()> {
    let mut vector = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
    // SAFETY: the kernel writes at most `iov_len` bytes to `buffer`, which outlives the call.
    match unsafe { libc::ptrace(libc::PTRACE_GETREGSET, thread, set as usize, &raw mut vector) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
