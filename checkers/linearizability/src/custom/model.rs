//! The trait for user-defined sequential specifications.

use std::fmt::Debug;
use std::hash::Hash;

/// A sequential specification: the behaviour of an object whose operations run one at a time.
///
/// Only [`init`](Model::init) and [`step`](Model::step) are required. Every method must be deterministic. The
/// [crate documentation](crate) has an example.
pub trait Model: Send + Sync {
    /// The state of the object. The search clones and hashes it at every step, so keep it small.
    type State: Clone + Eq + Hash + Send + Sync;
    /// An operation and its arguments.
    type Input: Clone + PartialEq + Debug + Send + Sync;
    /// The result of an operation.
    type Output: Clone + PartialEq + Debug + Send + Sync;

    /// The initial state of each partition.
    fn init(&self) -> Self::State;

    /// Applies an operation and returns its result. An indeterminate operation either has this effect or none.
    fn step(&self, state: &mut Self::State, input: &Self::Input) -> Self::Output;

    /// Applies an operation that returned `output`, and says whether it could have. After `false` the state is
    /// discarded.
    ///
    /// Override this if several results are legal. If they lead to different states, `step` must produce a state that
    /// stands for all of them, because an indeterminate operation has no result to choose by.
    fn accepts(&self, state: &mut Self::State, input: &Self::Input, output: &Self::Output) -> bool {
        self.step(state, input) == *output
    }

    /// Whether an operation leaves every state unchanged. Declaring reads speeds up the search and shortens
    /// counterexamples. The default, `false`, is always safe.
    fn is_read_only(&self, _input: &Self::Input) -> bool {
        false
    }

    /// The name of the independent object that an operation accesses, such as its key. Each partition has its own
    /// state and is checked separately, which is much faster. By default there is one partition, `None`.
    fn partition(&self, _input: &Self::Input) -> Option<String> {
        None
    }

    /// An operation as a line of a [`Counterexample`](crate::Counterexample). An indeterminate one has no `output`.
    fn describe(&self, input: &Self::Input, output: Option<&Self::Output>) -> String {
        match output {
            Some(output) => format!("{input:?} -> {output:?}"),
            None => format!("{input:?} -> indeterminate"),
        }
    }
}
