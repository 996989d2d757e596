//! The overlayfs mounts whose changes go to one disk. Their files have a device number of their own.

use std::collections::BTreeMap;

/// One overlay of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Overlay {
    /// The image.
    Root,
    /// A directory of the host, by its number and that of its part.
    HostDirectory(usize, usize),
}

/// The `st_dev` of each overlay, as it was last mounted.
#[derive(Clone, Debug, Default)]
pub struct OverlayDevices(BTreeMap<u64, Overlay>);

impl OverlayDevices {
    /// Records the current device of an overlay.
    pub fn insert(&mut self, overlay: Overlay, device: u64) {
        self.0.retain(|_, known| *known != overlay);
        self.0.insert(device, overlay);
    }

    /// Forgets a number that the kernel has reused for another mount.
    pub fn remove(&mut self, device: u64) {
        self.0.remove(&device);
    }

    /// The overlay that has this device.
    pub fn overlay(&self, device: u64) -> Option<Overlay> {
        self.0.get(&device).copied()
    }

    /// All devices.
    pub fn all(&self) -> impl Iterator<Item = u64> {
        self.0.keys().copied()
    }
}
