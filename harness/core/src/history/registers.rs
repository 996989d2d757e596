//! Histories of registers in plain numbers: what a long history is read into, and judged in, without
//! a second copy.

/// What an operation did to a register, if it took effect. Values are numbers that stand for
/// values; only which are equal matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// It read this.
    Read(u32),
    /// It set this.
    Write(u32),
    /// It found `from` and set `to`.
    Cas {
        /// What it found.
        from: u32,
        /// What it set.
        to: u32,
    },
    /// It found anything but this: a cas that didn't match.
    Differs(u32),
}

impl Action {
    /// What a register holds after this, if it can be done to one that holds `held`.
    #[inline]
    pub fn of(self, held: u32) -> Option<u32> {
        match self {
            Action::Read(value) => (value == held).then_some(held),
            Action::Differs(value) => (value != held).then_some(held),
            Action::Write(to) => Some(to),
            Action::Cas { from, to } => (from == held).then_some(to),
        }
    }

    /// The one value that a register must hold for it, if there is only one.
    #[inline]
    pub fn needs(self) -> Option<u32> {
        match self {
            Action::Read(value) | Action::Cas { from: value, .. } => Some(value),
            Action::Write(_) | Action::Differs(_) => None,
        }
    }

    /// The same action with other values.
    #[inline]
    pub fn map(self, mut value: impl FnMut(u32) -> u32) -> Action {
        match self {
            Action::Read(seen) => Action::Read(value(seen)),
            Action::Write(to) => Action::Write(value(to)),
            Action::Cas { from, to } => Action::Cas { from: value(from), to: value(to) },
            Action::Differs(other) => Action::Differs(value(other)),
        }
    }
}

/// [`Operation::returned`] of an operation of which nobody knows whether it took or will take
/// effect.
pub const PENDING: u32 = u32::MAX;

/// One operation of a history. What certainly had no effect and told nothing must be left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The register.
    pub key: u32,
    /// What it did.
    pub action: Action,
    /// The place of its invocation in the order of all events.
    pub invoked: u32,
    /// The place of its return, or [`PENDING`].
    pub returned: u32,
}

/// The operations of many registers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The operations, at most 2³⁰, best in the order of their invocations. The places of a key's
    /// events must all be different.
    pub operations: Vec<Operation>,
    /// How many registers there are; each operation's key is below.
    pub keys: u32,
    /// What every register holds at first.
    pub initial: u32,
}
