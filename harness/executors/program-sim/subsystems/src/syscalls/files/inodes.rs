//! Virtual device numbers, inode numbers and the attributes of files. Numbers count up in order of first use.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use duress_program_sim_api::RUN_DIRECTORY;
use duress_supervisor::{Host, Pid};
use nix::sys::memfd::{MFdFlags, memfd_create};

use super::mounts::{self, FileSystem, View};
use crate::syscalls::SocketTables;
use crate::syscalls::identity::{self, FileId};

/// Each real device has its own range of inode numbers, so that a new file in one of the machine's directories does not
/// renumber pipes or the run's files.
const INODES_PER_DEVICE: u64 = 100_000_000;
/// `/dev/sda`.
const ROOT_DEVICE: u64 = libc::makedev(8, 0);
/// The reservations of a file beyond this number are not counted in its blocks.
const MAX_RESERVATIONS: usize = 256;

/// Seconds and nanoseconds on the wall clock.
pub(super) type Timestamp = [u64; 2];

/// The attributes that the simulation has given a file.
#[derive(Debug, Default)]
pub(super) struct Inode {
    number: Option<u64>,
    pub(super) accessed: Option<Timestamp>,
    pub(super) modified: Option<Timestamp>,
    pub(super) changed: Option<Timestamp>,
    /// The user and group that `chown` has set.
    pub(super) owner: [Option<u32>; 2],
    /// The disjoint ranges that `fallocate` has reserved. They take no real memory.
    reserved: Vec<Range<u64>>,
}

impl Inode {
    pub(super) fn create(&mut self, now: Timestamp) {
        let now = Some(now);
        *self = Inode { number: self.number, accessed: now, modified: now, changed: now, ..Inode::default() };
    }

    pub(super) fn modify(&mut self, now: Timestamp) {
        (self.modified, self.changed) = (Some(now), Some(now));
    }

    /// Records a read, as with the mount option `relatime`.
    pub(super) fn access(&mut self, now: Timestamp) {
        if self.changed.is_some() && self.accessed <= self.modified.max(self.changed) {
            self.accessed = Some(now);
        }
    }

    pub(super) fn truncate(&mut self, size: u64, now: Timestamp) {
        self.release(size..u64::MAX);
        self.modify(now);
    }

    pub(super) fn reserve(&mut self, range: Range<u64>) {
        self.release(range.clone());
        match self.reserved.iter_mut().find(|earlier| earlier.end == range.start) {
            Some(earlier) => earlier.end = range.end,
            None => self.reserved.push(range),
        }
    }

    pub(super) fn release(&mut self, range: Range<u64>) {
        let outside = |old: &Range<u64>| [old.start..old.end.min(range.start), old.start.max(range.end)..old.end];
        self.reserved =
            self.reserved.iter().flat_map(outside).filter(|part| !part.is_empty()).take(MAX_RESERVATIONS).collect();
    }

    pub(super) fn reserved_bytes(&self) -> u64 {
        self.reserved.iter().map(|range| range.end - range.start).sum()
    }
}

/// The host and the mount point of an overlay.
type OverlayId = (Host, PathBuf);

#[derive(Debug, Default)]
struct Device {
    /// The virtual number and the type, once a program has asked for either.
    mounted: Option<(u64, FileSystem)>,
    inodes: BTreeMap<u64, Inode>,
    /// The latest virtual inode number, or 0.
    last_inode: u64,
    /// For an overlay of a container: its identity, and the real device of its writable layer.
    container: Option<(OverlayId, u64)>,
}

/// The files that programs have seen, by their real numbers.
#[derive(Debug)]
pub(super) struct Inodes {
    devices: BTreeMap<u64, Device>,
    /// The overlays whose device numbers the kernel has reused.
    unmounted_overlays: BTreeMap<OverlayId, Device>,
    last_device: u64,
    inode_ranges: u64,
    /// The places where programs have mounted a file system.
    own_mounts: BTreeSet<String>,
    /// The real device of each container's `/proc`, by its PID 1.
    private_procs: BTreeMap<Pid, u64>,
    /// The real devices of the run directory, of `/proc` and of all memfds.
    pub(super) run_device: u64,
    pub(super) proc_device: u64,
    pub(super) memfd_device: u64,
    /// The network numbers its own sockets.
    pub(super) sockets: Rc<dyn SocketTables>,
}

impl Inodes {
    pub(super) fn new(sockets: Rc<dyn SocketTables>) -> Inodes {
        let device = |path: &str| identity::of_path(libc::AT_FDCWD, Path::new(path), 0).map_or(0, |file| file.id.0);
        let memfd = memfd_create("", MFdFlags::MFD_CLOEXEC).ok().and_then(|file| identity::of_file(&file).ok());
        Inodes {
            devices: BTreeMap::new(),
            unmounted_overlays: BTreeMap::new(),
            last_device: 0,
            inode_ranges: 0,
            own_mounts: BTreeSet::new(),
            private_procs: BTreeMap::new(),
            run_device: device(RUN_DIRECTORY),
            proc_device: device("/proc"),
            memfd_device: memfd.map_or(0, |file| file.id.0),
            sockets,
        }
    }

    pub(super) fn is_proc(&self, device: u64) -> bool {
        device == self.proc_device || self.private_procs.values().any(|private| *private == device)
    }

    /// Marks a new mount as the `/proc` of a container. It gets the virtual device of the generated files.
    pub(super) fn add_private_proc(&mut self, init: Pid, device: u64) {
        let mounted = Some(self.device(self.proc_device));
        self.devices.insert(device, Device { mounted, ..Device::default() });
        self.private_procs.insert(init, device);
    }

    /// Forgets the `/proc` of a process that has exited, if it was a PID 1, because Linux reuses the device number.
    pub(super) fn remove_private_proc(&mut self, init: Pid) {
        if let Some(device) = self.private_procs.remove(&init) {
            self.devices.remove(&device);
        }
    }

    pub(super) fn get(&mut self, (device, inode): FileId) -> &mut Inode {
        self.devices.entry(device).or_default().inodes.entry(inode).or_default()
    }

    /// The virtual number and the type of a real device.
    pub(super) fn device(&mut self, real: u64) -> (u64, FileSystem) {
        if let Some(mounted) = self.devices.get(&real).and_then(|device| device.mounted) {
            return mounted;
        }
        let mount =
            mounts::visible(View::SUPERVISOR, &self.own_mounts).into_values().find(|mount| mount.device == real);
        let other = if real == self.memfd_device { FileSystem::Memory } else { FileSystem::Root };
        self.number_device(real, mount.map_or(other, |mount| mount.file_system))
    }

    fn number_device(&mut self, real: u64, file_system: FileSystem) -> (u64, FileSystem) {
        let is_root = file_system == FileSystem::Root;
        self.last_device += u64::from(!is_root);
        let number = if is_root { ROOT_DEVICE } else { libc::makedev(0, self.last_device as u32) };
        *self.devices.entry(real).or_default().mounted.insert((number, file_system))
    }

    /// The virtual numbers of a file.
    pub(super) fn translate(&mut self, file: FileId) -> FileId {
        if let Some(inode) = self.sockets.inode(file) {
            return (self.device(file.0).0, inode);
        }
        let Device { inodes, last_inode, .. } = self.devices.entry(file.0).or_default();
        if *last_inode == 0 {
            self.inode_ranges += 1;
            *last_inode = self.inode_ranges * INODES_PER_DEVICE;
        }
        let inode = *inodes.entry(file.1).or_default().number.get_or_insert(*last_inode + 1);
        *last_inode = inode.max(*last_inode);
        (self.device(file.0).0, inode)
    }

    /// Records a file system that a program has mounted. Whether the kernel reuses a device number for it depends on
    /// the other mounts of the real machine.
    pub(super) fn add_mount(&mut self, view: View, device: u64, point: String) {
        self.unmounted_overlays
            .extend(self.devices.remove(&device).and_then(|old| Some((old.container.clone()?.0, old))));
        self.own_mounts.insert(point);
        if let Some(mount) = mounts::visible(view, &self.own_mounts).into_values().find(|mount| mount.device == device)
        {
            self.number_device(device, mount.file_system);
        }
    }

    /// Marks a new mount as an overlay of a container. Its files keep the numbers and times of the last incarnation.
    pub(super) fn add_overlay(&mut self, id: OverlayId, device: u64, layer: u64) {
        let is_previous = |_: &u64, old: &mut Device| old.container.as_ref().is_some_and(|(other, _)| *other == id);
        let mounted = self.devices.extract_if(.., is_previous).next().map(|(_, old)| old);
        let previous = mounted.or_else(|| self.unmounted_overlays.remove(&id)).unwrap_or_default();
        self.devices.insert(device, Device { container: Some((id, layer)), ..previous });
    }

    /// Whether the new data of a real device may go to a tmpfs, as that of the machine's own directories does.
    pub(super) fn writes_to_memory(&mut self, real: u64) -> bool {
        let layer = self.devices.get(&real).and_then(|device| Some(device.container.as_ref()?.1));
        self.device(layer.unwrap_or(real)).1 != FileSystem::Fuse
    }

    /// The ID of the first mount of a virtual device.
    pub(super) fn mount_id(&mut self, view: View, device: u64) -> usize {
        let mounts = mounts::visible(view, &self.own_mounts);
        1 + mounts.values().position(|mount| self.device(mount.device).0 == device).unwrap_or(0)
    }

    /// The text of `/proc/PID/mounts`, or with `details` that of `mountinfo`.
    pub(super) fn mount_table(&mut self, view: View, details: bool) -> String {
        let mounts = mounts::visible(view, &self.own_mounts);
        let line = |(index, (point, mount)): (usize, (&String, &mounts::Mount))| {
            let [source, kind] = mount.file_system.names();
            let access = mount.access;
            if !details {
                return format!("{source} {point} {kind} {access},relatime 0 0\n");
            }
            let parent = mounts.keys().take(index).rposition(|above| Path::new(point).starts_with(above)).unwrap_or(0);
            let device = self.device(mount.device).0;
            let id = index + 1;
            let parent = parent + 1;
            let major = libc::major(device);
            let minor = libc::minor(device);
            format!("{id} {parent} {major}:{minor} / {point} {access},relatime - {kind} {source} {access}\n")
        };
        mounts.iter().enumerate().map(line).collect()
    }
}
