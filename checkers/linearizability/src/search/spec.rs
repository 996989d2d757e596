//! The sequential specification as the searches see it.

/// The state of a sequential object, together with its transitions. [`Model`](crate::Model) is the higher-level
/// interface, with partitions and counterexamples.
pub trait SequentialSpec: Sized {
    /// An operation and its arguments.
    type Op;
    /// The result of an operation.
    type Ret: PartialEq;

    /// Applies an operation and returns its result.
    fn invoke(&mut self, op: &Self::Op) -> Self::Ret;

    /// Applies an operation that returned `ret`, and says whether it could have. After `false` the state is unspecified.
    fn is_valid_step(&mut self, op: &Self::Op, ret: &Self::Ret) -> bool {
        self.invoke(op) == *ret
    }

    /// An estimate of the heap memory that a clone owns. The depth-first search charges it to its budget.
    fn heap_bytes(&self) -> usize {
        0
    }
}
