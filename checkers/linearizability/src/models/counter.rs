//! The sequential specification of counters.

use crate::search::SequentialSpec;

/// A counter, wide enough for any history that fits in memory.
///
/// The flag marks an unknown count, which the next read determines.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter(pub i128, bool);

/// A counter operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterOp {
    /// Adds a possibly negative amount.
    Add(i64),
    /// Reads the count.
    Read,
    /// Makes the count unknown.
    Forget,
}

/// The result of a counter operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterRet {
    /// The operation was applied.
    Done,
    /// The count.
    Count(i128),
}

impl SequentialSpec for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;

    fn invoke(&mut self, op: &CounterOp) -> CounterRet {
        match op {
            // An unknown count stays unknown.
            CounterOp::Add(_) if self.1 => CounterRet::Done,
            CounterOp::Add(amount) => {
                self.0 += i128::from(*amount);
                CounterRet::Done
            }
            CounterOp::Read => CounterRet::Count(self.0),
            CounterOp::Forget => {
                *self = Counter(0, true);
                CounterRet::Done
            }
        }
    }

    fn is_valid_step(&mut self, op: &CounterOp, ret: &CounterRet) -> bool {
        if let (true, CounterOp::Read, CounterRet::Count(count)) = (self.1, op, ret) {
            *self = Counter(*count, false);
        }
        self.invoke(op) == *ret
    }
}
