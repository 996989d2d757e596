//! The generator trait.

use std::time::Duration;

use duress_core::history::{Completion, Op, Process, Value};

pub use duress_core::history::observed::GENERATOR_FAILED;

/// One of the concurrent clients. It gets a new process after an indeterminate operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Slot {
    /// From zero to the concurrency, exclusive.
    pub index: usize,
    /// The slot's current process.
    pub process: Process,
}

/// A slot's next action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Invoke this operation now.
    Op(Op),
    /// Poll again at this time since the start of the main phase. Invariant: later than `now`.
    Wait(Duration),
    /// The slot has finished.
    Done,
}

/// An operation of the final phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FinalOp {
    /// The index of the node to send it to.
    pub node: usize,
    /// The operation.
    pub op: Op,
}

/// A source of operations.
///
/// A slot is not polled between a [`Next::Op`] and its [`completed`](Generator::completed) call. Decisions are keyed by
/// the seed, the slot and the slot's operation count, so removing one slot's operation does not change the decisions of
/// others. State shared between slots, such as the active keys, follows the order of calls.
pub trait Generator: Send {
    /// The next action of `slot`. `now` is the time since the start of the main phase.
    fn next(&mut self, slot: Slot, now: Duration) -> Next;

    /// Like [`next`](Generator::next), for the self-test that follows the final operations. Limits on the rate, the count
    /// and the time do not apply to it, so a generator that wraps another one should forward this call.
    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        self.next(slot, now)
    }

    /// The indices of the client host and the node for the operation that `slot` has just received, if the generator
    /// chooses them. Only the outermost generator of a run is consulted.
    #[doc(hidden)]
    fn route(&self, _slot: Slot) -> Option<(usize, usize)> {
        None
    }

    /// Receives the map of extra fields in a client's reply, directly before [`completed`](Generator::completed).
    fn reply_fields(&mut self, _slot: Slot, _fields: &Value) {}

    /// Records a completion. `slot` has the process that invoked the operation.
    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration);

    /// The operations of the final phase, which run after healing and recovery, each in its own process.
    fn finale(&self) -> Vec<FinalOp> {
        Vec::new()
    }

    /// The reads that follow a round, if a run has several. They show the loss of an update before the next round
    /// overwrites it, and must change nothing.
    fn round_reads(&self) -> Vec<FinalOp> {
        Vec::new()
    }

    /// The operation that continues a final operation on the same `node`, for reads that take several requests.
    /// Called with each completion of the final phase. Every such chain must end with `None`.
    fn follow_up(&mut self, _node: usize, _completion: &Completion) -> Option<Op> {
        None
    }

    /// Whether a real run may repeat this final operation after a failure. Return true for a custom function that only
    /// reads. Standard reads are always repeated.
    fn is_repeatable(&self, _op: &Op) -> bool {
        false
    }

    /// The reason why the generator stopped early, with details on further lines. Real runs ask after
    /// [`finale`](Generator::finale), and a failure makes them unknown.
    fn failure(&self) -> Option<String> {
        None
    }
}

impl<G: Generator + ?Sized> Generator for Box<G> {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        (**self).next(slot, now)
    }

    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        (**self).next_for_self_test(slot, now)
    }

    fn route(&self, slot: Slot) -> Option<(usize, usize)> {
        (**self).route(slot)
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        (**self).completed(slot, completion, now);
    }

    fn finale(&self) -> Vec<FinalOp> {
        (**self).finale()
    }

    fn round_reads(&self) -> Vec<FinalOp> {
        (**self).round_reads()
    }

    fn follow_up(&mut self, node: usize, completion: &Completion) -> Option<Op> {
        (**self).follow_up(node, completion)
    }

    fn is_repeatable(&self, op: &Op) -> bool {
        (**self).is_repeatable(op)
    }

    fn reply_fields(&mut self, slot: Slot, fields: &Value) {
        (**self).reply_fields(slot, fields);
    }

    fn failure(&self) -> Option<String> {
        (**self).failure()
    }
}
