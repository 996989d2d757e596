//! The sequential specification of append-only logs.

use crate::search::SequentialSpec;

/// A log and its elements.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Log(pub Vec<u32>);

/// A log operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LogOp {
    /// Appends an element.
    Append(u32),
    /// Reads all elements.
    Read,
    /// Reads the element at a zero-based offset.
    Get(u64),
}

/// The result of a log operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LogRet {
    /// Appended at an unreported offset.
    Done,
    /// Appended at this offset.
    Offset(u64),
    /// The elements.
    Elements(Vec<u32>),
    /// The element; `None`: there is none yet.
    Element(Option<u32>),
}

impl SequentialSpec for Log {
    type Op = LogOp;
    type Ret = LogRet;

    fn invoke(&mut self, op: &LogOp) -> LogRet {
        match op {
            LogOp::Append(element) => {
                self.0.push(*element);
                LogRet::Offset(self.0.len() as u64 - 1)
            }
            LogOp::Read => LogRet::Elements(self.0.clone()),
            LogOp::Get(offset) => LogRet::Element(usize::try_from(*offset).ok().and_then(|at| self.0.get(at).copied())),
        }
    }

    fn is_valid_step(&mut self, op: &LogOp, ret: &LogRet) -> bool {
        match (op, ret) {
            (LogOp::Append(_), LogRet::Done) => {
                self.invoke(op);
                true
            }
            (LogOp::Read, LogRet::Elements(elements)) => self.0 == *elements,
            _ => self.invoke(op) == *ret,
        }
    }
}
