//! Removes real times, counters and resident sizes from the files in `/proc/PID`; see proc(5). No IO.

use duress_supervisor::Nanos;

use crate::syscalls::machine::RESIDENT_KB;
use crate::syscalls::time::clocks::UPTIME;
use crate::syscalls::time::units::TICK;

const RESIDENT_PAGES: u64 = RESIDENT_KB / 4;

/// The real state of a live thread is always "tracing stop".
fn state(real: &str, stopped: bool) -> &'static str {
    match stopped {
        _ if real.starts_with('Z') => "Z (zombie)",
        true => "T (stopped)",
        false => "S (sleeping)",
    }
}

pub(super) fn stat(real: &str, cpu_time: Nanos, stopped: bool) -> Option<String> {
    let (name, fields) = real.rsplit_once(')')?;
    let field = |(number, value): (u32, &str)| match number {
        3 => state(value, stopped)[..1].to_owned(),
        // Process IDs, the thread count, the address space and the signal masks.
        4..=6 | 20 | 23 | 25..=28 | 31..=34 | 38 | 45..=51 => value.to_owned(),
        14 => (cpu_time / TICK).to_string(),
        18 => "20".to_owned(),
        22 => (UPTIME / TICK).to_string(),
        24 => RESIDENT_PAGES.to_string(),
        _ => "0".to_owned(),
    };
    Some(format!("{name}) {}\n", (3..).zip(fields.split_whitespace()).map(field).collect::<Vec<_>>().join(" ")))
}

pub(super) fn statm(real: &str) -> String {
    let field = |index| real.split_whitespace().nth(index).unwrap_or("0");
    format!("{} {RESIDENT_PAGES} 0 {} 0 {} 0\n", field(0), field(3), field(5))
}

pub(super) fn status(real: &str, stopped: bool) -> String {
    let resident = format!("{RESIDENT_KB:>8} kB");
    let line = |line: &str| {
        let (name, value) = line.split_once(":\t")?;
        let value = match name {
            "Name" | "Umask" | "Tgid" | "Pid" | "PPid" | "Uid" | "Gid" | "NSpid" | "Threads" => value,
            "VmPeak" | "VmSize" | "VmData" | "VmStk" | "VmExe" | "VmLib" => value,
            "SigPnd" | "ShdPnd" | "SigBlk" | "SigIgn" | "SigCgt" | "CapInh" | "CapPrm" | "CapEff" | "CapBnd" => value,
            "State" => state(value, stopped),
            "VmHWM" | "VmRSS" | "RssAnon" => &resident,
            "RssFile" | "RssShmem" | "VmSwap" => "       0 kB",
            "Groups" => "",
            "Cpus_allowed" | "Mems_allowed" => "1",
            "TracerPid" | "Cpus_allowed_list" | "Mems_allowed_list" => "0",
            "voluntary_ctxt_switches" | "nonvoluntary_ctxt_switches" => "0",
            _ => return None,
        };
        Some(format!("{name}:\t{value}\n"))
    };
    real.lines().filter_map(line).collect()
}

/// Hides device and inode numbers. An anonymous mapping keeps inode 0.
pub(super) fn maps(real: &str) -> String {
    let line = |line: &str| {
        let [range, access, offset, _, inode, path] = line.splitn(6, ' ').collect::<Vec<_>>()[..] else { return None };
        Some(format!("{range} {access} {offset} 00:00 {} {}\n", u8::from(inode != "0"), path.trim_start()))
    };
    real.lines().filter_map(line).collect()
}

/// Drops the limits that depend on the real machine.
pub(super) fn limits(real: &str) -> String {
    let varies = |line: &str| ["processes", "pending signals", "locked memory"].iter().any(|name| line.contains(name));
    real.split_inclusive('\n').filter(|line| !varies(line)).collect()
}
