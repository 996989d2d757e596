//! The contents of `/proc` and `/sys`. A file that is not listed here does not exist, so that no figure of the real
//! machine can reach a program.

use std::fs;

use duress_supervisor::{Call, Context, Tid};

use super::process_files;
use crate::syscalls::machine::{CPU_GHZ, FREE_MEMORY_KB, MEMORY_KB};
use crate::syscalls::time::clocks::{EPOCH_NS, UPTIME};
use crate::syscalls::time::units::{SECOND, TICK};

const MOUNTS: &str = "/dev/root / ext4 rw 0 0\nproc /proc proc rw 0 0\ntmpfs /dev/shm tmpfs rw 0 0\n";
const MOUNT_INFO: &str = "1 1 0:1 / / rw - ext4 /dev/root rw\n2 1 0:2 / /proc rw - proc proc rw\n\
                          3 1 0:3 / /dev/shm rw - tmpfs tmpfs rw\n";

/// The result of opening a path.
pub(super) enum Content {
    /// The kernel's file is deterministic.
    Real,
    Text(String),
    Missing,
}

/// Looks up an absolute path.
pub(super) fn lookup(cx: &mut Context, call: &Call, path: &str) -> Content {
    let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let text = match parts[..] {
        ["proc", "self", ref rest @ ..] => return process(cx, call.pid, false, rest),
        ["proc", "thread-self", ref rest @ ..] => return process(cx, call.tid, true, rest),
        ["proc", "net" | "version" | "sysvipc", ..]
        | ["proc", "sys", "kernel", "cap_last_cap" | "hostname" | "osrelease" | "ostype"] => return Content::Real,
        ["proc", first, ref rest @ ..] => match first.parse() {
            Ok(pid) => return process(cx, pid, false, rest),
            Err(_) => machine(cx, call, &parts[1..].join("/")),
        },
        ["sys", ref rest @ ..] => sysfs(&rest.join("/")).map(|line| format!("{line}\n")),
        _ => return Content::Real,
    };
    text.map_or(Content::Missing, Content::Text)
}

fn process(cx: &Context, tid: Tid, is_thread: bool, parts: &[&str]) -> Content {
    let real =
        |name| fs::read(format!("/proc/{tid}/{name}")).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let cpu_time = || if is_thread { cx.thread_cpu_time(tid) } else { cx.cpu_time(tid) };
    let text = match *parts {
        ["cgroup"] => Some("0::/\n".into()),
        // Process 1 is the supervisor, whose arguments and memory differ between runs.
        _ if tid == 1 => None,
        ["task", tid, ref rest @ ..] => {
            return tid.parse().map_or(Content::Missing, |tid| process(cx, tid, true, rest));
        }
        [] | ["task"] | ["cwd" | "fd" | "net" | "ns" | "root", ..] => return Content::Real,
        ["auxv" | "children" | "cmdline" | "comm" | "coredump_filter" | "environ" | "exe" | "mem"] => {
            return Content::Real;
        }
        ["gid_map" | "setgroups" | "uid_map"] => return Content::Real,
        ["mounts"] => Some(MOUNTS.into()),
        ["mountinfo"] => Some(MOUNT_INFO.into()),
        ["oom_adj" | "oom_score" | "oom_score_adj"] => Some("0\n".into()),
        ["limits"] => real("limits").map(|text| process_files::limits(&text)),
        ["maps" | "smaps"] => real("maps").map(|_| process_files::maps(&cx.maps(tid))),
        ["stat"] => real("stat").and_then(|text| process_files::stat(&text, cpu_time(), cx.is_stopped(tid))),
        ["statm"] => real("statm").map(|text| process_files::statm(&text)),
        ["status"] => real("status").map(|text| process_files::status(&text, cx.is_stopped(tid))),
        _ => None,
    };
    text.map_or(Content::Missing, Content::Text)
}

/// A file below `/proc` that belongs to no process.
fn machine(cx: &mut Context, call: &Call, path: &str) -> Option<String> {
    let ticks = UPTIME / TICK + cx.now() / TICK;
    Some(match path {
        "cpuinfo" => format!(
            "processor\t: 0\nmodel name\t: Simulated CPU\ncpu MHz\t\t: {CPU_GHZ}000.000\nphysical id\t: 0\n\
             siblings\t: 1\ncore id\t\t: 0\ncpu cores\t: 1\nflags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 lm\n\n"
        ),
        "filesystems" => "nodev\tproc\nnodev\ttmpfs\n\text4\n".into(),
        "loadavg" => "0.00 0.00 0.00 1/1 1\n".into(),
        "meminfo" => {
            let sizes = [("MemTotal:", MEMORY_KB), ("MemFree:", FREE_MEMORY_KB), ("MemAvailable:", FREE_MEMORY_KB)];
            let unused = ["Buffers:", "Cached:", "Active:", "Inactive:", "SwapTotal:", "SwapFree:", "Shmem:"];
            let lines = sizes.into_iter().chain(unused.map(|name| (name, 0)));
            lines.map(|(name, size)| format!("{name:<16}{size:>8} kB\n")).collect()
        }
        "mounts" => MOUNTS.into(),
        "stat" => format!(
            "cpu  0 0 0 {ticks} 0 0 0 0 0 0\ncpu0 0 0 0 {ticks} 0 0 0 0 0 0\nintr 0\nctxt 0\nbtime {}\nprocesses 1\n\
             procs_running 1\nprocs_blocked 0\n",
            (EPOCH_NS - UPTIME) / SECOND
        ),
        "uptime" => format!("{0}.{1:02} {0}.{1:02}\n", ticks / 100, ticks % 100),
        "sys/kernel/random/boot_id" => uuid([cx.seed(), call.host.into()]),
        "sys/kernel/random/uuid" => uuid([(); 2].map(|()| cx.random("uuid", call.host.into()))),
        _ => format!("{}\n", sysctl(path.strip_prefix("sys/")?)?),
    })
}

/// Formats a version 4 UUID.
fn uuid([high, low]: [u64; 2]) -> String {
    let hex = format!("{high:016x}{low:016x}");
    format!("{}-{}-4{}-8{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

fn sysctl(path: &str) -> Option<&'static str> {
    Some(match path {
        "fs/file-max" | "fs/nr_open" | "fs/pipe-max-size" | "vm/max_map_count" => "1048576",
        "kernel/ngroups_max" => "65536",
        "kernel/overflowgid" | "kernel/overflowuid" => "65534",
        "kernel/pid_max" => "4194304",
        "kernel/random/entropy_avail" | "kernel/random/poolsize" => "256",
        "kernel/threads-max" => "32768",
        "net/core/somaxconn" => "4096",
        "net/ipv4/ip_local_port_range" => "32768\t60999",
        "vm/overcommit_memory" | "vm/swappiness" => "1",
        _ => return None,
    })
}

fn sysfs(path: &str) -> Option<&'static str> {
    Some(match path {
        "devices/system/clocksource/clocksource0/current_clocksource" => "tsc",
        "devices/system/cpu/online" | "devices/system/cpu/possible" | "devices/system/cpu/present" => "0",
        "kernel/mm/transparent_hugepage/enabled" => "always madvise [never]",
        _ => return None,
    })
}
