//! The identifier of a switch port.

/// A port of the switch: its place in the list the fabric was started with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PortId(u16);

impl PortId {
    /// The port at place `index` of the list the fabric was started with.
    pub const fn new(index: u16) -> PortId {
        PortId(index)
    }

    /// Its place in that list.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}
