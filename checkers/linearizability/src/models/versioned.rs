//! The sequential specification of versioned registers.

use crate::search::SequentialSpec;

/// A register, how often it was changed, and what it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versioned {
    version: i64,
    pub(crate) value: u32,
}

/// What can be asked of such a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum VersionedOp {
    /// What it holds.
    Read,
    /// To hold this.
    Write(u32),
    /// To hold the second if it holds the first.
    Cas(u32, u32),
    /// To be at this version, with this value: how it was at first.
    Begin(i64, u32),
}

/// What it answers: whether it did it, its version then, and what it holds; `None` where that isn't said.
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
        let is = self.invoke(op);
        is.done == ret.done
            && ret.version.is_none_or(|version| is.version == Some(version))
            && ret.value.is_none_or(|value| is.value == Some(value))
    }
}
