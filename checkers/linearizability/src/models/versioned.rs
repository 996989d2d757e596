//! The sequential specification of versioned registers.

use crate::search::SequentialSpec;

/// A register whose version counts its updates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versioned {
    version: i64,
    pub(crate) value: u32,
}

/// An operation on a versioned register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum VersionedOp {
    /// Reads the version and value.
    Read,
    /// Writes a value.
    Write(u32),
    /// Writes the second value if the register holds the first.
    Cas(u32, u32),
    /// Sets the initial version and value.
    Begin(i64, u32),
}

/// An operation's success flag and the resulting version and value. Unreported fields are `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VersionedRet {
    pub(crate) done: bool,
    pub(crate) version: Option<i64>,
    pub(crate) value: Option<u32>,
}

impl SequentialSpec for Versioned {
    type Op = VersionedOp;
    type Ret = VersionedRet;

    fn invoke(&mut self, op: &VersionedOp) -> VersionedRet {
        let done = match *op {
            VersionedOp::Read => true,
            VersionedOp::Cas(from, _) if self.value != from => false,
            VersionedOp::Write(value) | VersionedOp::Cas(_, value) => {
                (self.version, self.value) = (self.version + 1, value);
                true
            }
            VersionedOp::Begin(version, value) => {
                *self = Versioned { version, value };
                true
            }
        };
        VersionedRet { done, version: Some(self.version), value: Some(self.value) }
    }

    fn is_valid_step(&mut self, op: &VersionedOp, ret: &VersionedRet) -> bool {
        let actual = self.invoke(op);
        actual.done == ret.done
            && ret.version.is_none_or(|version| actual.version == Some(version))
            && ret.value.is_none_or(|value| actual.value == Some(value))
    }
}
