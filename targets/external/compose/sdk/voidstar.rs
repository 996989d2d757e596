//! The library that Antithesis SDKs load from `/usr/lib/libvoidstar.so`, for their output and their random numbers.
//!
//! Without it, most SDKs truncate one output file in every process, and seed their numbers from the system.
//! `src/container/sdk.rs` creates the files that it uses.
#![no_std]
#![expect(unsafe_code, reason = "the library has a C interface")]

use core::ffi::{CStr, c_char, c_int};
use core::sync::atomic::Ordering::Relaxed;
use core::sync::atomic::{AtomicI32, AtomicU64};

const OUTPUT: &CStr = c"/.duress/antithesis/library.jsonl";
/// Eight bytes of seed, and then one byte for each process that has drawn a number.
const STREAMS: &CStr = c"/.duress/antithesis/streams";
/// `O_RDWR | O_APPEND | O_CLOEXEC`.
const APPEND: c_int = 0o2 | 0o2000 | 0o2000000;
const SEEK_CUR: c_int = 1;
/// The increment of SplitMix64 (Steele, Lea and Flood, 2014).
const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

static STATE: AtomicU64 = AtomicU64::new(0);
/// The process to which the state belongs. A forked child starts a stream of its own.
static PROCESS: AtomicI32 = AtomicI32::new(0);

/// A `struct iovec`.
#[repr(C)]
struct Part(*const u8, usize);

// The program's own C library provides these.
unsafe extern "C" {
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn pread(descriptor: c_int, buffer: *mut u64, length: usize, offset: i64) -> isize;
    fn writev(descriptor: c_int, parts: *const Part, count: c_int) -> isize;
    fn lseek(descriptor: c_int, offset: i64, whence: c_int) -> i64;
    fn close(descriptor: c_int) -> c_int;
    safe fn getpid() -> c_int;
}

fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Appends one record in one call. The file is opened each time, because daemons close descriptors that are not theirs.
///
/// # Safety
/// `json` must have `length` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn fuzz_json_data(json: *const u8, length: usize) {
    // SAFETY: the path is terminated, and both parts are readable.
    unsafe {
        let file = open(OUTPUT.as_ptr(), APPEND);
        writev(file, [Part(json, length), Part(b"\n".as_ptr(), 1)].as_ptr(), 2);
        close(file);
    }
}

/// The next number of this process's stream.
#[unsafe(no_mangle)]
pub extern "C" fn fuzz_get_random() -> u64 {
    if PROCESS.load(Relaxed) != getpid() {
        let mut seed = 0;
        // SAFETY: the path is terminated, and each buffer has the length that is passed with it.
        let stream = unsafe {
            let file = open(STREAMS.as_ptr(), APPEND);
            pread(file, &raw mut seed, size_of::<u64>(), 0);
            writev(file, &Part(b".".as_ptr(), 1), 1);
            let stream = lseek(file, 0, SEEK_CUR);
            close(file);
            stream
        };
        STATE.store(mix(seed ^ mix(stream as u64)), Relaxed);
        PROCESS.store(getpid(), Relaxed);
    }
    mix(STATE.fetch_add(GAMMA, Relaxed))
}

/// Does nothing, because records are not buffered.
#[unsafe(no_mangle)]
pub extern "C" fn fuzz_flush() {}

// Instrumented programs call these. The simulator measures coverage itself.

/// Returns the number of a module's first edge.
#[unsafe(no_mangle)]
pub extern "C" fn init_coverage_module(_edges: usize, _symbols: *const c_char) -> usize {
    0
}

/// Returns whether the edge should be reported again.
#[unsafe(no_mangle)]
pub extern "C" fn notify_coverage(_edge: usize) -> bool {
    false
}

/// LLVM's hook for a module.
#[unsafe(no_mangle)]
pub extern "C" fn __sanitizer_cov_trace_pc_guard_init(_start: *mut u32, _end: *mut u32) {}

/// LLVM's hook for an edge.
#[unsafe(no_mangle)]
pub extern "C" fn __sanitizer_cov_trace_pc_guard(_guard: *mut u32) {}
