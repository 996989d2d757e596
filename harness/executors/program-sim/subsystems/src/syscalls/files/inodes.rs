//! Virtual device numbers, inode numbers and modification times. Numbers count up in order of first use.

use std::collections::BTreeMap;

use crate::syscalls::identity::FileId;

/// Lower inode numbers have special meanings to some programs.
const FIRST_INODE: u64 = 1_000;

#[derive(Debug, Default)]
struct Device {
    number: u64,
    inodes: BTreeMap<u64, u64>,
    modified: BTreeMap<u64, u64>,
}

/// The files that programs have seen, by their real numbers.
#[derive(Debug, Default)]
pub(super) struct Inodes {
    devices: BTreeMap<u64, Device>,
    last_device: u64,
}

impl Inodes {
    /// The virtual numbers of a file.
    pub(super) fn translate(&mut self, (device, inode): FileId) -> FileId {
        let device = self.devices.entry(device).or_default();
        if device.number == 0 {
            self.last_device += 1;
            device.number = self.last_device;
        }
        let next = FIRST_INODE + device.inodes.len() as u64;
        (device.number, *device.inodes.entry(inode).or_insert(next))
    }

    /// The wall-clock time of a file's last modification in the simulation, in nanoseconds.
    pub(super) fn modified(&self, (device, inode): FileId) -> Option<u64> {
        self.devices.get(&device)?.modified.get(&inode).copied()
    }

    pub(super) fn set_modified(&mut self, (device, inode): FileId, time: u64) {
        self.devices.entry(device).or_default().modified.insert(inode, time);
    }

    /// Forgets a device number that the kernel has given to a new file system. Whether it reuses one depends on the
    /// other mounts of the real machine.
    pub(super) fn forget_device(&mut self, device: u64) {
        self.devices.remove(&device);
    }
}
