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

/// Covers both directories of the staged root, whose `/proc` must be mounted. Changes the working directory.
pub(super) fn cover() -> io::Result<()> {
    // The working directory keeps the real files reachable.
    std::env::set_current_dir(staged("/proc/sys/kernel"))?;
    let trees = ["/proc/sys", "/sys"];
    trees.into_iter().try_for_each(|tree| mount_tmpfs(tree, "mode=555"))?;
    fs::create_dir_all(staged("/sys/fs/cgroup"))?;
    let mut directory = Path::new("/");
    for line in CONSTANTS.lines().filter(|line| !line.is_empty()) {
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
