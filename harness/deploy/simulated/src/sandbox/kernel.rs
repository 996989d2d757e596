//! Replaces `/sys` and `/proc/sys` with read-only trees that describe the simulated machine.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::mount::{MsFlags, mount};

use super::root::{NONE, mount_tmpfs, staged};

/// Sections with a directory in brackets, then a line with the name and the value of each file. The supervisor
/// generates the UUIDs and the address of `eth0`.
const CONSTANTS: &str = include_str!("constants.txt");
/// The files of `/proc/sys/kernel` that stay the kernel's own, because they must agree with `uname` and `capget`.
const REAL: [&str; 6] = ["cap_last_cap", "domainname", "hostname", "osrelease", "ostype", "version"];

/// The sections of the CPUs, which are the cores of one package and share its last cache.
fn describe_cpus(count: u32) -> String {
    let list = if count > 1 { format!("0-{}", count - 1) } else { "0".into() };
    let mask = (1_u64 << count) - 1;
    let core = |cpu: u32| {
        let own = 1_u64 << cpu;
        format!(
            "[/sys/devices/system/cpu/cpu{cpu}/cache]\n\
             index0/coherency_line_size 64\nindex0/level 1\nindex0/shared_cpu_list {cpu}\nindex0/shared_cpu_map {own:x}\n\
             index0/size 32K\nindex0/type Data\n\
             index1/coherency_line_size 64\nindex1/level 2\nindex1/shared_cpu_list {list}\nindex1/shared_cpu_map {mask:x}\n\
             index1/size 8192K\nindex1/type Unified\n\
             [/sys/devices/system/cpu/cpu{cpu}/topology]\n\
             core_cpus_list {cpu}\ncore_id {cpu}\ncore_siblings {mask:x}\ncore_siblings_list {list}\n\
             physical_package_id 0\nthread_siblings {own:x}\nthread_siblings_list {cpu}\n"
        )
    };
    let all =
        format!("[/sys/devices/system/cpu]\nkernel_max 63\noffline\nonline {list}\npossible {list}\npresent {list}\n");
    all + &(0..count).map(core).collect::<String>()
}

/// Covers both directories of the staged root, whose `/proc` must be mounted. Changes the working directory.
pub(super) fn cover(cpus: u32) -> io::Result<()> {
    // The working directory keeps the real files reachable.
    std::env::set_current_dir(staged("/proc/sys/kernel"))?;
    let trees = ["/proc/sys", "/sys"];
    trees.into_iter().try_for_each(|tree| mount_tmpfs(tree, "mode=555"))?;
    fs::create_dir_all(staged("/sys/fs/cgroup"))?;
    let mut directory = Path::new("/");
    let constants = CONSTANTS.to_owned() + &describe_cpus(cpus);
    for line in constants.lines().filter(|line| !line.is_empty()) {
        if let Some(section) = line.strip_prefix('[') {
            directory = section.trim_end_matches(']').as_ref();
            continue;
        }
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        let path = staged(directory.join(name));
        let create = || File::options().write(true).create_new(true).mode(0o444).open(&path);
        let mut file =
            create().or_else(|_| path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| create()))?;
        file.write_all(format!("{value}\n").as_bytes())?;
    }
    for name in REAL {
        let point = staged("/proc/sys/kernel").join(name);
        File::create_new(&point)?;
        mount(Some(name), &point, NONE, MsFlags::MS_BIND, NONE)?;
    }
    let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY | MsFlags::MS_NOSUID;
    Ok(trees.into_iter().try_for_each(|tree| mount(NONE, &staged(tree), NONE, read_only, NONE))?)
}
