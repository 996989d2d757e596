//! The mounts that programs see. All file systems of the real machine appear as one, the root.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use duress_deploy_api::guest::paths;
use duress_program_sim_api::RUN_DIRECTORY;
use duress_supervisor::{Context, Tid};

use crate::syscalls::containers::Containers;

/// The mounts of a container below these directories belong to the harness or to the real machine.
const NOT_VOLUMES: [&str; 5] = [paths::ROOT, "/dev", "/duress", "/proc", "/sys"];

/// The mount namespace of a thread.
#[derive(Clone, Copy, Debug)]
pub(super) struct View {
    tid: Tid,
    /// Whether the thread's host runs in an image, so that its volumes appear as mounts.
    is_container: bool,
}

impl View {
    pub(super) const SUPERVISOR: View = View { tid: 1, is_container: false };

    pub(super) fn of(cx: &Context, containers: &Containers, tid: Tid) -> View {
        View { tid, is_container: containers.contains(cx.host(tid)) }
    }
}

/// The type of a file system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum FileSystem {
    #[default]
    Root,
    Proc,
    Sys,
    Memory,
    /// A disk with faults.
    Fuse,
}

impl FileSystem {
    /// The source and the type in a mount table.
    pub(super) fn names(self) -> [&'static str; 2] {
        match self {
            FileSystem::Root => ["/dev/sda", "ext4"],
            FileSystem::Proc => ["proc"; 2],
            FileSystem::Sys => ["sysfs"; 2],
            FileSystem::Memory => ["tmpfs"; 2],
            FileSystem::Fuse => ["duress-disk", "fuse.duress"],
        }
    }

    /// The `f_type` of `statfs`.
    pub(super) fn magic(self) -> u64 {
        match self {
            FileSystem::Root => 0xef53,
            FileSystem::Proc => 0x9fa0,
            FileSystem::Sys => 0x6265_6572,
            FileSystem::Memory => 0x0102_1994,
            FileSystem::Fuse => 0x6573_5546,
        }
    }
}

#[derive(Debug)]
pub(super) struct Mount {
    /// The real device number.
    pub(super) device: u64,
    pub(super) file_system: FileSystem,
    /// `ro` or `rw`.
    pub(super) access: &'static str,
}

/// The visible mounts in a thread's namespace, by mount point. `own` has the mount points of the programs themselves.
pub(super) fn visible(View { tid, is_container }: View, own: &BTreeSet<String>) -> BTreeMap<String, Mount> {
    let table = fs::read(format!("/proc/{tid}/mountinfo")).unwrap_or_default();
    let table = String::from_utf8_lossy(&table);
    let is_volume = |point: &str| is_container && !NOT_VOLUMES.iter().any(|above| Path::new(point).starts_with(above));
    let mount = |line: &str| {
        let (fields, rest) = line.split_once(" - ")?;
        let [_, _, device, _, point, options, ..] = fields.split(' ').collect::<Vec<_>>()[..] else { return None };
        let file_system = match (point, rest.split(' ').next()?) {
            ("/", _) => FileSystem::Root,
            ("/proc" | "/proc/sys", _) => FileSystem::Proc,
            ("/sys", _) => FileSystem::Sys,
            ("/dev/shm" | RUN_DIRECTORY, "tmpfs") => FileSystem::Memory,
            ("/dev/shm", _) if !is_container => FileSystem::Memory,
            (_, "tmpfs") if own.contains(point) || is_volume(point) => FileSystem::Memory,
            (_, "fuse.duress") => FileSystem::Fuse,
            _ if is_volume(point) => FileSystem::Root,
            _ => return None,
        };
        let (major, minor) = device.split_once(':')?;
        let device = libc::makedev(major.parse().ok()?, minor.parse().ok()?);
        let access = if options.starts_with("ro") { "ro" } else { "rw" };
        Some((point.to_owned(), Mount { device, file_system, access }))
    };
    // A later mount covers an earlier one.
    table.lines().filter_map(mount).collect()
}
