//! Skewing, changing, healing and reading the clocks of a process.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;

pub use duress_deploy_api::clocks::{Change, ClockState, Reading};

use crate::data::{self, Clock, ClockSetting, DataPage, ONE, SavedEntry};
use crate::maps::{self, Mapping};
use crate::procfs::parent;
use crate::tracee::{StoppedProcess, system_call_instruction};
use crate::{ClockError, stub, vdso};

/// Computes a process's clock state from its data page and whether its vDSO is patched.
pub(crate) fn state(replaced: bool, page: Option<&DataPage>) -> ClockState {
    let settings = page.filter(|_| replaced).map(DataPage::settings).unwrap_or_default();
    let reads = |clock| page.map_or(0, |page| page.reads(clock));
    let reading = |clock: Clock| settings[clock as usize].reading(clock, data::now(clock), reads(clock));
    ClockState { replaced, clocks: Clock::ALL.map(reading) }
}

/// The maximum offset: 30 years.
const MAX_OFFSET: i64 = 30 * 365 * 86_400 * 1_000_000_000;
/// The maximum rate error: a thousand times the true rate.
const MAX_PPM: f64 = 1e9;

/// Applies changes to a process's clocks. Threads are first stepped out of the code being patched. The process is
/// stopped for well under a millisecond.
///
/// # Errors
/// See [`ClockError`]. An error before the first write leaves the process unchanged.
pub fn skew(pid: i32, changes: &[(Clock, Change)]) -> Result<ClockState, ClockError> {
    for (clock, change) in changes {
        validate(*clock, change)?;
    }
    let mut stopped = StoppedProcess::stop(pid)?;
    let layout = VdsoLayout::find(pid, |address, length| stopped.read(address, length))?;
    let vdso = layout.vdso.clone();
    let entries = layout.entries;
    // A thread still inside an original function could return a later time than subsequent skewed reads.
    let is_monotonic = !layout.replaced && changes.iter().any(|(clock, _)| clock.is_monotonic());
    stopped.step_out_of(&|ip| {
        let in_jump = entries.iter().flatten().any(|entry| ip > *entry && ip < entry + stub::JUMP);
        in_jump || (is_monotonic && vdso.contains(ip))
    })?;
    let pages = match layout.pages {
        Some(pages) => pages,
        None if changes.iter().all(|(_, change)| *change == Change::Reset) => return Ok(state(false, None)),
        None => map(&mut stopped, pid, &layout)?,
    };
    let mut page = pages
        .data(|address, length| stopped.read(address, length))
        .ok_or_else(|| ClockError::Vdso { pid, reason: "already patched by another version of Duress".into() })?;
    let mut settings = if layout.replaced { page.settings() } else { Default::default() };
    for (clock, change) in changes {
        settings[*clock as usize] = apply_change(settings[*clock as usize], *clock, *change, data::now(*clock));
    }
    // Threads stopped inside the stub finish with the settings that they started with.
    let reading = stopped.pointers(|ip| ip.wrapping_sub(pages.code) < stub::PAGE);
    let in_use = |layout: std::ops::Range<usize>| {
        reading.iter().any(|pointer| layout.contains(&(pointer.wrapping_sub(pages.data) as usize)))
    };
    let (at, block) = page.next_block(&settings, in_use).ok_or(ClockError::Busy(pid))?;
    stopped.write(pages.data + at as u64, &block)?;
    stopped.write(pages.data + DataPage::CURRENT as u64, &(at as u64).to_le_bytes())?;
    let is_skewed = settings.iter().any(|setting| setting.active);
    for (function, saved) in page.saved().iter().enumerate() {
        if !vdso.contains(saved.address) {
            return Err(ClockError::Vdso { pid, reason: "the vDSO has moved".into() });
        }
        let entry = entries.iter().position(|entry| *entry == Some(saved.address)).unwrap_or(function);
        let to = pages.code + stub::entries()[entry];
        let bytes = if is_skewed { stub::jump(saved.address, to, saved.bytes) } else { saved.bytes };
        stopped.write(saved.address, &bytes)?;
    }
    if let Some(fresh) = pages.data(|address, length| stopped.read(address, length)) {
        page = fresh;
    }
    Ok(state(is_skewed, Some(&page)))
}

/// Reads a process's clocks without stopping it.
///
/// # Errors
/// See [`ClockError`].
pub fn read(pid: i32) -> Result<ClockState, ClockError> {
    let memory = File::open(format!("/proc/{pid}/mem")).map_err(|e| ClockError::file("open the memory", pid, &e))?;
    let read = |address: u64, length: usize| {
        let mut bytes = vec![0; length];
        memory.read_exact_at(&mut bytes, address).map_err(|e| ClockError::io("read the memory", pid, &e))?;
        Ok(bytes)
    };
    let layout = VdsoLayout::find(pid, read)?;
    let page = layout.pages.and_then(|pages| pages.data(read));
    Ok(state(layout.replaced, page.as_ref()))
}

/// The sorted PIDs of a process and its descendants. Reparented orphans are not found.
pub fn process_tree(pid: i32) -> Vec<i32> {
    let all: Vec<(i32, i32)> = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter_map(|child| Some((child, parent(child)?)))
        .collect();
    let mut process_tree = vec![pid];
    let mut next = 0;
    while let Some(parent) = process_tree.get(next).copied() {
        next += 1;
        process_tree.extend(
            all.iter()
                .filter(|(child, ppid)| *ppid == parent && !process_tree.contains(child))
                .map(|(child, _)| *child)
                .collect::<Vec<_>>(),
        );
    }
    process_tree.sort_unstable();
    process_tree
}

pub(crate) fn validate(clock: Clock, change: &Change) -> Result<(), ClockError> {
    let ascends = clock.is_monotonic();
    match *change {
        Change::Jump(by) if ascends && by < 0 => Err(ClockError::Backwards(clock, "a backward jump")),
        Change::Jump(by) if by.abs_diff(0) > MAX_OFFSET as u64 => {
            Err(ClockError::Range("a jump must not exceed 30 years".into()))
        }
        Change::Rate(ppm) if !(-1e6..=MAX_PPM).contains(&ppm) => {
            Err(ClockError::Range(format!("the rate must be between -1000000 and {MAX_PPM} ppm, not {ppm}")))
        }
        Change::Strobe { .. } if ascends => Err(ClockError::Backwards(clock, "a strobe")),
        Change::Strobe { by, every }
            if every.is_zero() || every.as_secs() > 86_400 || by.abs_diff(0) > MAX_OFFSET as u64 =>
        {
            Err(ClockError::Range("a strobe's period must be between 1 ns and a day".into()))
        }
        _ => Ok(()),
    }
}

pub(crate) fn apply_change(setting: ClockSetting, clock: Clock, change: Change, now: i64) -> ClockSetting {
    let skewed = setting.steady(now);
    let current = if setting.active { setting } else { ClockSetting::default() };
    let since_now = ClockSetting { base: now, value: skewed, active: true, ..current };
    match change {
        Change::Jump(by) => ClockSetting { value: skewed.saturating_add(by), ..since_now },
        Change::Rate(ppm) => ClockSetting { rate: (ppm * (ONE as f64 / 1e6)).round() as i64, ..since_now },
        Change::Strobe { by, every } => {
            ClockSetting { period: every.as_nanos() as i64, strobe_offset: by, ..since_now }
        }
        Change::Freeze => ClockSetting { rate: -ONE, ..since_now },
        Change::Reset if clock.is_monotonic() && skewed > now => ClockSetting { rate: 0, ..since_now },
        Change::Reset => ClockSetting::default(),
    }
}

/// The addresses of the stub's code and data pages in a process.
#[derive(Clone, Copy, Debug)]
struct StubPages {
    code: u64,
    data: u64,
}

impl StubPages {
    fn at(code: u64) -> StubPages {
        StubPages { code, data: code + stub::PAGE }
    }

    fn data(self, read: impl Fn(u64, usize) -> Result<Vec<u8>, ClockError>) -> Option<DataPage> {
        DataPage::from_bytes(read(self.data, DataPage::LENGTH).ok()?)
    }
}

/// A process's vDSO and the state of its patch.
pub(crate) struct VdsoLayout {
    maps: Vec<Mapping>,
    vdso: Range,
    image: Vec<u8>,
    /// The addresses of the functions.
    pub(crate) entries: [Option<u64>; 3],
    /// The stub's pages, if already mapped.
    pages: Option<StubPages>,
    /// Whether the functions are replaced.
    pub(crate) replaced: bool,
}

#[derive(Clone, Debug)]
struct Range {
    start: u64,
    end: u64,
}

impl Range {
    fn contains(&self, address: u64) -> bool {
        (self.start..self.end).contains(&address)
    }
}

impl VdsoLayout {
    /// Free addresses for `length` bytes within a jump's reach of the vDSO, nearest first.
    pub(crate) fn gaps(&self, length: u64) -> Vec<u64> {
        maps::gaps(&self.maps, self.vdso.start, length, stub::REACH)
    }

    pub(crate) fn find(
        pid: i32,
        read: impl Fn(u64, usize) -> Result<Vec<u8>, ClockError>,
    ) -> Result<VdsoLayout, ClockError> {
        let maps = maps::read(pid)?;
        let vdso_error = |reason: String| ClockError::Vdso { pid, reason };
        let vdso = maps.iter().find(|m| m.is_vdso).ok_or_else(|| vdso_error("the process has no vDSO".into()))?;
        let vdso = Range { start: vdso.start, end: vdso.end };
        let length = (vdso.end - vdso.start).min(1 << 20) as usize;
        let image = read(vdso.start, length)?;
        let offsets = vdso::functions(&image).map_err(vdso_error)?;
        let entries = offsets.map(|offset| offset.map(|offset| vdso.start + offset));
        let is_stub = |page: u64| read(page, stub::MAGIC.len()).is_ok_and(|bytes| bytes == stub::MAGIC);
        let first = offsets[0].and_then(|at| image.get(at as usize..at as usize + 8));
        let jumps_to = first
            .zip(entries[0])
            .and_then(|(bytes, from)| stub::target(from, bytes.try_into().ok()?))
            .map(|to| to & !(stub::PAGE - 1))
            .filter(|page| is_stub(*page));
        let existing_stub = || {
            let candidates = maps.iter().filter(|m| m.executable && m.is_anonymous);
            candidates.map(|m| m.start).find(|start| is_stub(*start))
        };
        let pages = jumps_to.or_else(existing_stub).map(StubPages::at);
        Ok(VdsoLayout { vdso, image, entries, pages, replaced: jumps_to.is_some(), maps })
    }
}

/// Maps and fills the stub's pages, without redirecting the vDSO yet.
fn map(stopped: &mut StoppedProcess, pid: i32, layout: &VdsoLayout) -> Result<StubPages, ClockError> {
    let vdso_error = |reason: &str| ClockError::Vdso { pid, reason: reason.into() };
    let call = system_call_instruction(&layout.image).ok_or_else(|| vdso_error("no system call instruction found"))?;
    let call = layout.vdso.start + call as u64;
    let granule = page_size().max(stub::PAGE);
    let mut refused = 0;
    for code in layout.gaps(2 * granule).into_iter().take(64) {
        // Start with a writable, non-executable mapping, which security policies rarely forbid.
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE;
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let result =
            stopped.system_call(call, libc::SYS_mmap, [code, 2 * granule, access, flags as u64, u64::MAX, 0])?;
        if result != code as i64 {
            if result > 0 {
                // Kernels before 4.17 take the address for a hint.
                stopped.system_call(call, libc::SYS_munmap, [result as u64, 2 * granule, 0, 0, 0, 0])?;
            }
            refused = result;
            continue;
        }
        let pages = StubPages::at(code);
        let mut saved = Vec::new();
        for entry in layout.entries.iter().flatten() {
            let bytes = stopped.read(*entry, 8)?;
            saved.push(SavedEntry {
                address: *entry,
                bytes: bytes.try_into().map_err(|_| vdso_error("the image is truncated"))?,
            });
        }
        stopped.write(pages.code, stub::code())?;
        stopped.write(pages.data, DataPage::new(&saved).bytes())?;
        let access = (libc::PROT_READ | libc::PROT_EXEC) as u64;
        let protected = if granule == stub::PAGE { stub::PAGE } else { 0 };
        let result = match protected {
            // With larger pages, the code and data share one page.
            0 => {
                let access = access | libc::PROT_WRITE as u64;
                stopped.system_call(call, libc::SYS_mprotect, [code, granule, access, 0, 0, 0])?
            }
            length => stopped.system_call(call, libc::SYS_mprotect, [code, length, access, 0, 0, 0])?,
        };
        if result < 0 {
            stopped.system_call(call, libc::SYS_munmap, [code, 2 * granule, 0, 0, 0, 0])?;
            return Err(ClockError::kernel("make memory executable", pid, nix::errno::Errno::from_raw(-result as i32)));
        }
        return Ok(pages);
    }
    match refused {
        0 => Err(vdso_error("no free address range near the vDSO")),
        result => Err(ClockError::kernel("map memory", pid, nix::errno::Errno::from_raw(-result as i32))),
    }
}

pub(crate) fn page_size() -> u64 {
    nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok().flatten().map_or(4096, |size| size as u64)
}
