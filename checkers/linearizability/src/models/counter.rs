//! The sequential specification of counters.

use crate::search::SequentialSpec;

/// A counter and its count. Wide enough for any number of additions that fit in memory.
///
/// If it has forgotten what that is, whoever reads it next says so.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counter(pub i128, bool);

/// What can be asked of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterOp {
    /// To count this, which may be negative.
    Add(i64),
    /// Its count.
    Read,
    /// To forget its count.
    Forget,
}

/// What a counter answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterRet {
    /// It was added.
    Done,
    /// The count.
    Count(i128),
}

impl SequentialSpec for Counter {
    type Op = CounterOp;
    type Ret = CounterRet;

    fn invoke(&mut self, op: &CounterOp) -> CounterRet {
        match op {
            // Whatever it is added to, nobody knows the sum.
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
