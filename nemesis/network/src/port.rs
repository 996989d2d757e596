//! The identifier of a switch port.

/// A port of the switch, identified by its index in the fabric's port list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PortId(u16);

impl PortId {
    /// The port with the given index.
    pub const fn new(index: u16) -> PortId {
        PortId(index)
    }

    /// The port's index.
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}
