//! The state of a stopped process, in the formats of gdb's remote protocol.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use duress_supervisor::{Context, Pid, Tid};

use super::connection::{MAX_PACKET_BYTES, numbers, unhex};

const PAGE: u64 = 4096;
/// Without a list of registers, gdb assumes those that [`registers`] returns.
const TARGET: &str = "<target><architecture>i386:x86-64</architecture><osabi>GNU/Linux</osabi></target>";
const MAX_OPEN_FILES: u64 = 1024;

/// The general, x87 and SSE registers.
pub(super) fn registers(cx: &Context, tid: Tid) -> Option<Vec<u8>> {
    let r = cx.registers(tid);
    let fxsave = cx.float_registers(tid).ok()?;
    let low = [r.rax, r.rbx, r.rcx, r.rdx, r.rsi, r.rdi, r.rbp, r.rsp];
    let high = [r.r8, r.r9, r.r10, r.r11, r.r12, r.r13, r.r14, r.r15, r.rip];
    let mut bytes: Vec<u8> = low.into_iter().chain(high).flat_map(u64::to_le_bytes).collect();
    bytes.extend(
        [r.eflags, r.cs, r.ss, r.ds, r.es, r.fs, r.gs].into_iter().flat_map(|value| (value as u32).to_le_bytes()),
    );
    bytes.extend(fxsave[32..160].chunks(16).flat_map(|stack| &stack[..10]));
    // `fxsave` records only whether a register is empty.
    let tags = (0..8).filter(|index| fxsave[4] >> index & 1 == 0).fold(0u16, |tags, index| tags | 3 << (2 * index));
    let tags = tags.to_le_bytes();
    let field = |at: usize, length: usize| &fxsave[at..at + length];
    for control in [field(0, 2), field(2, 2), &tags, field(12, 4), field(8, 4), field(20, 4), field(16, 4), field(6, 2)]
    {
        bytes.extend(control.iter().chain(&[0; 2]).take(4));
    }
    bytes.extend([field(160, 256), field(24, 4)].concat());
    bytes.extend([r.orig_rax, r.fs_base, r.gs_base].into_iter().flat_map(u64::to_le_bytes));
    Some(bytes)
}

/// The readable start of a range of memory.
pub(super) fn memory(cx: &Context, pid: Pid, start: u64, length: u64) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let end = start.checked_add(length.min(MAX_PACKET_BYTES as u64 / 2))?;
    let mut address = start;
    while address < end {
        let mut part = vec![0; (end - address).min(PAGE - address % PAGE) as usize];
        if cx.read_without_breakpoints(pid, address, &mut part).is_err() {
            break;
        }
        address += part.len() as u64;
        bytes.extend(part);
    }
    Some(bytes).filter(|bytes| !bytes.is_empty())
}

/// The name of a thread, without characters that are special in XML or on a terminal.
pub(super) fn name(tid: Tid) -> String {
    let name = fs::read(format!("/proc/{tid}/comm")).unwrap_or_default();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || " -_.:/#".contains(c);
    String::from_utf8_lossy(&name).trim_end().replace(|c| !is_plain(c), "?")
}

/// The path of a process's executable in the sandbox.
pub(super) fn executable(pid: Pid) -> Vec<u8> {
    fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default().into_os_string().into_vec()
}

/// Answers `qXfer:OBJECT:read:ANNEX:OFFSET,LENGTH`, given without its first word. An unknown object gets an empty reply.
pub(super) fn transfer(cx: &Context, pid: Pid, request: &str) -> Option<Vec<u8>> {
    let thread = |tid: Tid| format!(r#"<thread id="p{pid:x}.{tid:x}" name="{}"/>"#, name(tid));
    let object = match request.split_once(":read:")?.0 {
        "features" => TARGET.into(),
        "auxv" => fs::read(format!("/proc/{pid}/auxv")).ok()?,
        "exec-file" => executable(pid),
        "threads" => {
            format!("<threads>{}</threads>", String::from_iter(cx.threads(pid).into_iter().map(thread))).into()
        }
        _ => return Some(Vec::new()),
    };
    let [offset, length] = numbers(request.rsplit_once(':')?.1)?;
    let rest = object.get(offset as usize..).unwrap_or_default();
    let (part, rest) = rest.split_at(rest.len().min(length as usize));
    Some([if rest.is_empty() { b"l" } else { b"m" }, part].concat())
}

/// The files that gdb has opened. It reads the program and its libraries through the connection, because their paths
/// exist only in the sandbox.
#[derive(Default)]
pub(super) struct Files(BTreeMap<u64, File>);

impl Files {
    /// Answers `vFile:OPERATION:ARGUMENTS`, given without its first word.
    pub(super) fn answer(&mut self, cx: &Context, pid: Pid, request: &str) -> Option<Vec<u8>> {
        let with_data = |data: &[u8]| [format!("F{:x};", data.len()).as_bytes(), data].concat();
        Some(match request.split_once(':')? {
            ("setfs", _) => "F0".into(),
            ("open", arguments) => {
                let (path, mode) = arguments.split_once(',')?;
                let free = (1..MAX_OPEN_FILES).find(|number| !self.0.contains_key(number))?;
                match (numbers(mode)?, open(cx, pid, OsString::from_vec(unhex(path)?).into())) {
                    ([0, _], Ok(file)) => {
                        self.0.insert(free, file);
                        format!("F{free:x}").into()
                    }
                    ([0, _], Err(_)) => format!("F-1,{:x}", libc::ENOENT).into(),
                    _ => format!("F-1,{:x}", libc::EROFS).into(),
                }
            }
            ("pread", arguments) => {
                let [number, length, offset] = numbers(arguments)?;
                let mut data = vec![0; (MAX_PACKET_BYTES / 2).min(length as usize)];
                let length = self.0.get(&number)?.read_at(&mut data, offset).ok()?;
                with_data(&data[..length])
            }
            ("fstat", arguments) => {
                let [number] = numbers(arguments)?;
                let mut stat = [0; 64];
                stat[8..12].copy_from_slice(&(libc::S_IFREG | 0o444).to_be_bytes());
                stat[28..36].copy_from_slice(&self.0.get(&number)?.metadata().ok()?.len().to_be_bytes());
                with_data(&stat)
            }
            ("close", arguments) => self.0.remove(&numbers::<1>(arguments)?[0]).map(|_| "F0".into())?,
            _ => Vec::new(),
        })
    }
}

/// Opens a mapped file, or the list of mappings. Reading any other file, such as a pipe, could change the run.
fn open(cx: &Context, pid: Pid, path: PathBuf) -> io::Result<File> {
    let path = fs::canonicalize(path)?;
    let suffix = format!(" {}", path.display());
    let is_mapped = path.is_file() && cx.maps(pid).lines().any(|line| line.ends_with(&suffix));
    let is_list = path.starts_with(format!("/proc/{pid}")) && path.ends_with("maps");
    if is_mapped || is_list { File::open(path) } else { Err(io::ErrorKind::NotFound.into()) }
}
