//! The frames of a thread of CPython 3.11 to 3.15, except for its free-threaded builds.

use std::path::Path;

use duress_core::history::fault_details::StackFrame;
use duress_supervisor::{Context, Tid};

use super::Memory;
use crate::backtrace::unwind::{MAX_FRAMES, Unwinder};

/// The limit on the threads that are searched.
const MAX_THREADS: usize = 4096;

// The offsets that all versions share.
const NEXT_THREAD: u64 = 8;
const INSTRUCTION: u64 = 56;
const FILE_NAME: u64 = 112;
const QUALIFIED_NAME: u64 = 128;
const LOCATION_TABLE: u64 = 136;
/// The length of a `str` or a `bytes`, the flags of the former, and the data of the latter.
const LENGTH: u64 = 16;
const STRING_FLAGS: u64 = 32;
const BYTES_DATA: u64 = 32;

/// The offsets that depend on the version, from the headers in `Include/internal`.
struct Layout {
    /// In `_PyRuntime`.
    first_interpreter: u64,
    /// In `PyInterpreterState`.
    first_thread: u64,
    /// In `PyThreadState`. Up to 3.12, the innermost frame is behind a second pointer.
    thread_id: u64,
    frame_path: &'static [u64],
    /// In `_PyInterpreterFrame`.
    code: u64,
    caller: u64,
    /// In `PyCodeObject`.
    first_line: u64,
    instructions: u64,
    /// The sizes of the headers of a compact string that is ASCII, and of any other.
    string_headers: [u64; 2],
}

const PYTHON_3_11: Layout = Layout {
    first_interpreter: 40,
    first_thread: 16,
    thread_id: 152,
    frame_path: &[56, 8],
    code: 32,
    caller: 48,
    first_line: 72,
    instructions: 184,
    string_headers: [48, 72],
};

const PYTHON_3_12: Layout = Layout {
    first_interpreter: 40,
    first_thread: 72,
    thread_id: 136,
    frame_path: &[56, 0],
    code: 0,
    caller: 8,
    first_line: 68,
    instructions: 192,
    string_headers: [40, 56],
};

impl Layout {
    /// `runtime` is the address of `_PyRuntime`.
    fn of(memory: Memory<'_>, minor_version: u32, runtime: u64) -> Option<Layout> {
        let (thread_id, instructions) = match minor_version {
            11 => return Some(PYTHON_3_11),
            12 => return Some(PYTHON_3_12),
            13 => (152, 200),
            14 => (152, 208),
            15 => (176, 208),
            _ => return None,
        };
        // `_PyRuntime` now starts with `_Py_DebugOffsets`, for the offsets that change between patch releases.
        let [_, _, is_free_threaded, _, _, first_interpreter, _, _, _, first_thread] =
            memory.get::<[u64; 10]>(runtime, 0)?;
        if is_free_threaded != 0 {
            return None;
        }
        Some(Layout { first_interpreter, first_thread, thread_id, frame_path: &[72], instructions, ..PYTHON_3_12 })
    }
}

struct Python<'a> {
    memory: Memory<'a>,
    layout: Layout,
    /// The addresses of `_PyRuntime` and `PyCode_Type`.
    runtime: u64,
    code_type: u64,
}

/// The frames of the program's own files, innermost first. `None` if the thread runs no supported Python.
pub(in crate::backtrace) fn own_frames(unwinder: &mut Unwinder, cx: &Context, tid: Tid) -> Option<Vec<StackFrame>> {
    let memory = Memory { cx, tid };
    let [runtime, code_type, version] =
        unwinder.symbols(tid, &is_python, ["_PyRuntime", "PyCode_Type", "Py_Version"])?;
    let minor_version = memory.get::<u32>(version.start, 0)? >> 16 & 0xff;
    let layout = Layout::of(memory, minor_version, runtime.start)?;
    let python = Python { memory, layout, runtime: runtime.start, code_type: code_type.start };

    let standard_library = format!("/lib/python3.{minor_version}/");
    let mut next = python.innermost_frame(cx.registers(tid).fs_base);
    let mut frames = Vec::new();
    for _ in 0..MAX_FRAMES {
        let Some(frame) = next else { break };
        next = memory.pointer(frame, python.layout.caller);
        let Some((function, file, line)) = python.describe(frame) else { continue };
        let is_standard = file.starts_with('<') || file.contains(&standard_library) && !file.contains("-packages/");
        if !is_standard {
            let source = line.map_or(file.clone(), |line| format!("{file}:{line}"));
            frames.push(StackFrame::new(function.into(), "python".into(), Some(source.into())));
        }
    }
    Some(frames)
}

fn is_python(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    name.starts_with(b"python") || name.starts_with(b"libpython")
}

impl Python<'_> {
    /// `thread_id` is the result of `pthread_self`.
    fn innermost_frame(&self, thread_id: u64) -> Option<u64> {
        let Python { memory, layout, runtime, .. } = self;
        let mut thread = memory.pointer(memory.pointer(*runtime, layout.first_interpreter)?, layout.first_thread)?;
        for _ in 0..MAX_THREADS {
            if memory.get::<u64>(thread, layout.thread_id)? == thread_id {
                return layout.frame_path.iter().try_fold(thread, |address, offset| memory.pointer(address, *offset));
            }
            thread = memory.pointer(thread, NEXT_THREAD)?;
        }
        None
    }

    /// The function, the file and the line of a frame. `None` for the interpreter's own frames, which have no code.
    fn describe(&self, frame: u64) -> Option<(String, String, Option<i64>)> {
        const TYPE: u64 = 8;
        // Since 3.14, the lowest bits are flags.
        let code = self.memory.pointer(frame, self.layout.code)? & !3;
        if self.memory.get::<u64>(code, TYPE)? != self.code_type {
            return None;
        }
        Some((self.string(code, QUALIFIED_NAME)?, self.string(code, FILE_NAME)?, self.line(frame, code)))
    }

    fn line(&self, frame: u64, code: u64) -> Option<i64> {
        let Python { memory, layout, .. } = self;
        let table = memory.pointer(code, LOCATION_TABLE)?;
        let table = memory.bytes(table, BYTES_DATA, memory.get(table, LENGTH)?)?;
        // A frame that has not started points before its first instruction.
        let offset = memory.get::<u64>(frame, INSTRUCTION)?.saturating_sub(code.checked_add(layout.instructions)?);
        Some(i64::from(memory.get::<i32>(code, layout.first_line)?) + line_offset(&table, offset / 2)?)
    }

    /// The compact string behind a pointer (PEP 393).
    fn string(&self, address: u64, offset: u64) -> Option<String> {
        const ASCII: u8 = 1 << 6;
        let string = self.memory.pointer(address, offset)?;
        let flags: u8 = self.memory.get(string, STRING_FLAGS)?;
        let width = flags >> 2 & 7;
        let header = self.layout.string_headers[usize::from(flags & ASCII == 0)];
        let length: u64 = self.memory.get(string, LENGTH)?;
        if !matches!(width, 1 | 2 | 4) || length > Memory::MAX_NAME_LENGTH {
            return None;
        }
        let mut text = String::new();
        for unit in self.memory.bytes(string, header, length * u64::from(width))?.chunks(width.into()) {
            let mut bytes = [0; 4];
            bytes[..unit.len()].copy_from_slice(unit);
            text.push(char::from_u32(u32::from_le_bytes(bytes)).unwrap_or(char::REPLACEMENT_CHARACTER));
        }
        Some(text)
    }
}

/// The line of an instruction, relative to the first of its function. CPython's `InternalDocs/code_objects.md` describes
/// the table: only the first byte of each entry has its highest bit set.
fn line_offset(table: &[u8], instruction: u64) -> Option<i64> {
    const NO_LOCATION: u8 = 15;
    let mut line = 0;
    let mut end = 0;
    for entry in table.chunk_by(|_, byte| byte & 0x80 == 0) {
        let kind = entry[0] >> 3 & 15;
        line += match kind {
            10..=12 => i64::from(kind - 10),
            13 | 14 => signed_varint(&entry[1..]),
            _ => 0,
        };
        end += u64::from(entry[0] & 7) + 1;
        if instruction < end {
            return (kind != NO_LOCATION).then_some(line);
        }
    }
    None
}

/// Each byte has six bits, the least significant first. The lowest bit of the result is the sign.
fn signed_varint(bytes: &[u8]) -> i64 {
    const HAS_MORE: u8 = 0x40;
    let mut value = 0;
    for (byte, shift) in bytes.iter().zip((0..32).step_by(6)) {
        value |= i64::from(byte & 0x3f) << shift;
        if byte & HAS_MORE == 0 {
            break;
        }
    }
    if value & 1 == 0 { value >> 1 } else { -(value >> 1) }
}
