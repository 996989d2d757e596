//! The text of the generated files of `/proc` and `/sys`; see proc(5).

use std::collections::BTreeMap;
use std::fs;

use duress_supervisor::{Call, Context, Host, Nanos, Pid, Tid};

use super::inodes::Inodes;
use super::kernel_tree;
use super::mounts::View;
use super::process_files::{self, Task};
use crate::syscalls::containers::Containers;
use crate::syscalls::identity;
use crate::syscalls::machine::{BLOCK_SIZE, CPU_GHZ, DISK_BLOCKS, FREE_MEMORY_KB, MEMORY_KB};
use crate::syscalls::processes::Processes;
use crate::syscalls::time::clocks::{ClockTable, UPTIME};
use crate::syscalls::time::units::{SECOND, TICK};

const NETWORK_DEVICES: &str = "\
Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|\
bytes    packets errs drop fifo colls carrier compressed
    lo: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0
  eth0: 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0
";

/// The state behind the generated files.
#[derive(Debug, Default)]
pub(super) struct KernelFiles {
    /// The latest CPU time of each process that a host has had, so that the host's total never decreases.
    cpu_times: BTreeMap<Host, BTreeMap<Pid, Nanos>>,
}

impl KernelFiles {
    /// The text of a generated file, or `None` if its process is gone.
    pub(super) fn text(
        &mut self,
        cx: &mut Context,
        call: &Call,
        path: &str,
        (clocks, processes, containers): (&ClockTable, &Processes, &Containers),
        inodes: &mut Inodes,
    ) -> Option<String> {
        let outer = kernel_tree::outer_path(cx, call.tid, path).ok()?;
        let parts: Vec<&str> = outer.split('/').skip(1).collect();
        let (id, is_thread, rest) = match parts[..] {
            ["sys", .., "address"] => return Some(hardware_address(call.host)),
            ["proc", "sys", .., "boot_id"] => return Some(uuid([cx.seed(), call.host.into()])),
            ["proc", "sys", .., "uuid"] => return Some(uuid([(); 2].map(|()| cx.random("uuid", call.host.into())))),
            ["proc", name] => return self.machine(cx, clocks, call.host, name),
            ["proc", _, "task", id, ref rest @ ..] => (id, true, rest),
            ["proc", id, ref rest @ ..] => (id, false, rest),
            _ => return None,
        };
        let tid: Tid = id.parse().ok()?;
        let pid = cx.pid(tid).unwrap_or(tid);
        let read = |path: &str| fs::read(path).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        // A container's own `/proc` has the IDs that the caller knows.
        let directory = match cx.init_of(call.tid) {
            Some(init) => format!("/proc/{init}/root/proc/{}", cx.local_id(call.tid, tid)),
            None => format!("/proc/{tid}"),
        };
        let real = || read(&format!("{directory}/{}", rest.join("/")));
        let view = View::of(cx, containers, tid);
        let process = processes.get(pid);
        let task = Task {
            process: &process,
            priority: process.priority(pid, tid),
            cpu_time: if is_thread { cx.thread_cpu_time(tid) } else { cx.cpu_time(tid) },
            is_running: tid == call.tid,
            is_stopped: cx.is_stopped(tid),
        };
        Some(match *rest {
            ["cgroup"] => "0::/\n".into(),
            ["mounts"] => inodes.mount_table(view, false),
            ["mountinfo"] => inodes.mount_table(view, true),
            ["net", "dev"] => NETWORK_DEVICES.into(),
            ["net", name] => {
                let viewer = if cx.pid(tid) == Some(call.pid) { call.tid } else { tid };
                inodes.sockets.text(cx, cx.acting_host(viewer), name)?
            }
            [name] if tid == 1 => process_files::init(name),
            ["fdinfo", fd] => {
                let file = identity::of_file(&cx.borrow(tid, fd.parse().ok()?).ok()?).ok()?;
                let (device, inode) = inodes.translate(file.id);
                process_files::descriptor(&real()?, inodes.mount_id(view, device), inode)
            }
            ["io"] => process_files::io(&process),
            ["limits"] => process_files::limits(&real()?, &process),
            ["maps"] => process_files::maps(&cx.maps(tid), false),
            ["smaps"] => process_files::maps(&cx.maps(tid), true),
            ["smaps_rollup"] => process_files::rollup(&cx.maps(tid))?,
            // The value that the simulation has inherited reads as 0.
            [name @ ("oom_adj" | "oom_score_adj")] => {
                real().filter(|own| Some(own) != read(&format!("/proc/1/{name}")).as_ref()).unwrap_or("0\n".into())
            }
            ["oom_score"] => "0\n".into(),
            ["schedstat"] => format!("{} 0 0\n", task.cpu_time),
            ["stat"] => task.stat(&real()?)?,
            ["statm"] => process_files::statm(&real()?),
            ["status"] => task.status(&real()?),
            ["wchan"] => "0".into(),
            _ => return None,
        })
    }

    /// The ticks for which a host's CPU has been busy and idle.
    fn cpu_ticks(&mut self, cx: &Context, host: Host) -> [u64; 2] {
        let times = self.cpu_times.entry(host).or_default();
        times.extend(cx.processes().into_iter().filter(|pid| cx.host(*pid) == host).map(|pid| (pid, cx.cpu_time(pid))));
        let busy: Nanos = times.values().sum();
        [busy / TICK, (UPTIME + cx.now()).saturating_sub(busy) / TICK]
    }

    /// A file directly in `/proc`.
    fn machine(&mut self, cx: &Context, clocks: &ClockTable, host: Host, name: &str) -> Option<String> {
        let cpus = cx.kernel().cpus;
        Some(match name {
            "cmdline" => "root=/dev/sda rw\n".into(),
            "cpuinfo" => (0..cpus).map(|cpu| format!(
                "processor\t: {cpu}\nvendor_id\t: Simulated\ncpu family\t: 6\nmodel\t\t: 0\nmodel name\t: Simulated CPU\n\
                 stepping\t: 0\ncpu MHz\t\t: {CPU_GHZ}000.000\ncache size\t: 8192 KB\nphysical id\t: 0\nsiblings\t: {cpus}\n\
                 core id\t\t: {cpu}\ncpu cores\t: {cpus}\napicid\t\t: {cpu}\nfpu\t\t: yes\n\
                 flags\t\t: fpu tsc cx8 cmov mmx fxsr sse sse2 lm pni ssse3 cx16 sse4_1 sse4_2 popcnt\n\
                 bogomips\t: {}000.00\ncache_alignment\t: 64\n\n",
                2 * CPU_GHZ
            )).collect::<Vec<_>>().concat(),
            "diskstats" => format!("   8       0 sda{}\n", " 0".repeat(17)),
            "filesystems" => "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\nnodev\tfuse\n".into(),
            "loadavg" => "0.00 0.00 0.00 1/1 1\n".into(),
            "meminfo" => memory(),
            "partitions" => {
                format!("major minor  #blocks  name\n\n   8        0 {:>10} sda\n", DISK_BLOCKS * BLOCK_SIZE / 1024)
            }
            "stat" => {
                let [busy, idle] = self.cpu_ticks(cx, host);
                // All work is on the first CPU.
                let others: Vec<_> = (1..cpus).map(|cpu| format!("cpu{cpu} 0 0 0 {} 0 0 0 0 0 0\n", busy + idle)).collect();
                let others = others.concat();
                let all_idle = idle + (busy + idle) * u64::from(cpus - 1);
                format!(
                    "cpu  {busy} 0 0 {all_idle} 0 0 0 0 0 0\ncpu0 {busy} 0 0 {idle} 0 0 0 0 0 0\n{others}intr 0\nctxt 0\nbtime {}\n\
                     processes 1\nprocs_running 1\nprocs_blocked 0\nsoftirq{}\n",
                    clocks.wall_time(cx, host).saturating_sub(clocks.uptime(cx, host)) / SECOND,
                    " 0".repeat(11)
                )
            }
            "swaps" => "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n".into(),
            "uptime" => {
                let up = clocks.uptime(cx, host) / TICK;
                let [_, idle] = self.cpu_ticks(cx, host);
                format!("{}.{:02} {}.{:02}\n", up / 100, up % 100, idle / 100, idle % 100)
            }
            "vmstat" => format!(
                "nr_free_pages {}\npgpgin 0\npgpgout 0\npswpin 0\npswpout 0\npgfault 0\npgmajfault 0\noom_kill 0\n",
                FREE_MEMORY_KB / 4
            ),
            _ => return None,
        })
    }
}

fn memory() -> String {
    let used = MEMORY_KB - FREE_MEMORY_KB;
    let names = "MemTotal MemFree MemAvailable Buffers Cached SwapCached Active Inactive Active(anon) Inactive(anon) \
                 Active(file) Inactive(file) SwapTotal SwapFree Dirty Writeback AnonPages Mapped Shmem Slab \
                 SReclaimable SUnreclaim CommitLimit Committed_AS HugePages_Total HugePages_Free Hugepagesize";
    let line = |name: &str| {
        let size = match name {
            "MemTotal" | "CommitLimit" => MEMORY_KB,
            "MemFree" | "MemAvailable" => FREE_MEMORY_KB,
            "Active" | "Active(anon)" | "AnonPages" | "Committed_AS" => used,
            "Hugepagesize" => 2048,
            _ => 0,
        };
        format!("{:<16}{size:>8}{}\n", format!("{name}:"), if name.starts_with("HugePages") { "" } else { " kB" })
    };
    names.split(' ').map(line).collect()
}

/// The address of `eth0`, as netlink reports it until the host is renumbered.
fn hardware_address(host: Host) -> String {
    format!("02:00:0a:56:00:{:02x}\n", host as u8)
}

/// Formats a version 4 UUID.
fn uuid([high, low]: [u64; 2]) -> String {
    let hex = format!("{high:016x}{low:016x}");
    format!("{}-{}-4{}-8{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
