//! Removes real times, counters and resident sizes from the files in `/proc/PID`; see proc(5). No IO.

use duress_supervisor::Nanos;

use crate::syscalls::machine::RESIDENT_KB;
use crate::syscalls::processes::{LIMITS, Priority, Process};
use crate::syscalls::time::units::TICK;

const RESIDENT_PAGES: u64 = RESIDENT_KB / 4;

/// The simulated state of a process or thread.
pub(super) struct Task<'a> {
    pub(super) process: &'a Process,
    pub(super) priority: Priority,
    pub(super) cpu_time: Nanos,
    pub(super) is_running: bool,
    pub(super) is_stopped: bool,
}

impl Task<'_> {
    /// The real state of a live thread is always "tracing stop".
    fn state(&self, real: &str) -> &'static str {
        match (self.is_running, self.is_stopped) {
            _ if real.starts_with('Z') => "Z (zombie)",
            (true, _) => "R (running)",
            (_, true) => "T (stopped)",
            _ => "S (sleeping)",
        }
    }

    pub(super) fn stat(&self, real: &str) -> Option<String> {
        let (name, fields) = real.rsplit_once(')')?;
        let field = |(number, value): (u32, &str)| match number {
            3 => self.state(value)[..1].to_owned(),
            // Process IDs, the thread count, the address space and the signal masks.
            4..=6 | 20 | 23 | 25..=28 | 31..=34 | 38 | 45..=51 => value.to_owned(),
            // There is no controlling terminal.
            8 => "-1".to_owned(),
            14 => (self.cpu_time / TICK).to_string(),
            18 => (20 + self.priority.nice).to_string(),
            19 => self.priority.nice.to_string(),
            22 => (self.process.started / TICK).to_string(),
            24 => RESIDENT_PAGES.to_string(),
            41 => (self.priority.policy & !libc::SCHED_RESET_ON_FORK).to_string(),
            _ => "0".to_owned(),
        };
        Some(format!("{name}) {}\n", (3..).zip(fields.split_whitespace()).map(field).collect::<Vec<_>>().join(" ")))
    }

    pub(super) fn status(&self, real: &str) -> String {
        let resident = format!("{RESIDENT_KB:>8} kB");
        let line = |line: &str| {
            let (name, value) = line.split_once(":\t")?;
            let value = match name {
                "Name" | "Umask" | "Tgid" | "Pid" | "PPid" | "Uid" | "Gid" | "FDSize" | "Threads" => value,
                "NStgid" | "NSpid" | "NSpgid" | "NSsid" => value,
                "VmPeak" | "VmSize" | "VmData" | "VmStk" | "VmExe" | "VmLib" => value,
                "SigPnd" | "ShdPnd" | "SigBlk" | "SigIgn" | "SigCgt" => value,
                "CapInh" | "CapPrm" | "CapEff" | "CapBnd" | "CapAmb" | "NoNewPrivs" => value,
                "Groups" if self.process.has_set_groups => value,
                "Groups" => "",
                "State" => self.state(value),
                "VmHWM" | "VmRSS" | "RssAnon" => &resident,
                "RssFile" | "RssShmem" | "VmLck" | "VmPin" | "VmPTE" | "VmSwap" => "       0 kB",
                "Cpus_allowed" | "Mems_allowed" => "1",
                "Ngid" | "TracerPid" | "Cpus_allowed_list" | "Mems_allowed_list" => "0",
                "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => "0",
                _ => return None,
            };
            Some(format!("{name}:\t{value}\n"))
        };
        real.lines().filter_map(line).collect()
    }
}

/// A file of process 1.
pub(super) fn init(name: &str) -> String {
    match name {
        "cmdline" => "init\0".into(),
        "comm" => "init\n".into(),
        "stat" => format!("1 (init) S 0 1 1 0 -1{} 20 0 1{}\n", " 0".repeat(9), " 0".repeat(32)),
        "statm" => "0 0 0 0 0 0 0\n".into(),
        _ => "Name:\tinit\nState:\tS (sleeping)\nTgid:\t1\nPid:\t1\nPPid:\t0\nUid:\t0\t0\t0\t0\nGid:\t0\t0\t0\t0\n\
              Threads:\t1\nvoluntary_ctxt_switches:\t0\nnonvoluntary_ctxt_switches:\t0\n"
            .into(),
    }
}

pub(super) fn statm(real: &str) -> String {
    let field = |index| real.split_whitespace().nth(index).unwrap_or("0");
    format!("{} {RESIDENT_PAGES} 0 {} 0 {} 0\n", field(0), field(3), field(5))
}

pub(super) fn io(Process { reads, writes, .. }: &Process) -> String {
    format!(
        "rchar: {}\nwchar: {written}\nsyscr: {}\nsyscw: {}\nread_bytes: 0\nwrite_bytes: {written}\n\
         cancelled_write_bytes: 0\n",
        reads.bytes,
        reads.calls,
        writes.calls,
        written = writes.bytes
    )
}

/// A file of `fdinfo`.
pub(super) fn descriptor(real: &str, mount: usize, inode: u64) -> String {
    let line = |line: &str| match line.split_once(':')?.0 {
        "pos" | "flags" | "Pid" | "eventfd-count" => Some(format!("{line}\n")),
        "mnt_id" => Some(format!("mnt_id:\t{mount}\nino:\t{inode}\n")),
        _ => None,
    };
    real.lines().filter_map(line).collect()
}

/// Hides device and inode numbers. An anonymous mapping keeps inode 0. With `sizes`, the result is `smaps`, in which
/// the first private writable mappings hold all resident pages.
pub(super) fn maps(real: &str, sizes: bool) -> String {
    let mut unassigned = RESIDENT_KB;
    let line = |line: &str| {
        let [range, access, offset, _, inode, path] = line.splitn(6, ' ').collect::<Vec<_>>()[..] else { return None };
        let mut text = format!("{range} {access} {offset} 00:00 {} {}\n", u8::from(inode != "0"), path.trim_start());
        if sizes {
            let (start, end) = range.split_once('-')?;
            let size = (u64::from_str_radix(end, 16).ok()? - u64::from_str_radix(start, 16).ok()?) / 1024;
            let resident = if access == "rw-p" { size.min(unassigned) } else { 0 };
            unassigned -= resident;
            text += &format!("Size: {size:>18} kB\n{}", memory_use(resident));
        }
        Some(text)
    };
    real.lines().filter_map(line).collect()
}

/// `smaps_rollup`, or `None` for a process without memory.
pub(super) fn rollup(maps: &str) -> Option<String> {
    let mut ranges =
        maps.lines().filter(|line| !line.ends_with("[vsyscall]")).filter_map(|line| line.split(' ').next());
    let start = ranges.next()?.split_once('-')?.0;
    let end = ranges.next_back()?.split_once('-')?.1;
    Some(format!("{start}-{end} ---p 00000000 00:00 0 [rollup]\n{}", memory_use(RESIDENT_KB)))
}

fn memory_use(resident: u64) -> String {
    format!(
        "Rss: {resident:>19} kB\nPss: {resident:>19} kB\nShared_Clean:          0 kB\nShared_Dirty:          0 kB\n\
         Private_Clean:         0 kB\nPrivate_Dirty: {resident:>9} kB\nSwap:                  0 kB\n"
    )
}

/// Replaces the limits that depend on the real machine.
pub(super) fn limits(real: &str, process: &Process) -> String {
    let line = |line: &str| match LIMITS.iter().zip(process.limits).find(|(limit, _)| line.starts_with(limit.name)) {
        Some((limit, [soft, hard])) => format!("{:<25} {soft:<20} {hard:<20} {:<10}\n", limit.name, limit.unit),
        None => format!("{line}\n"),
    };
    real.lines().map(line).collect()
}
