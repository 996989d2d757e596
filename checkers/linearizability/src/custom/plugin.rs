//! A user-defined model as a checker plugin.

use duress_checker_api::{Checker, Reads, Report, Run, Settings};

use super::adapter::{Adapter, DecodeInput, DecodeOutput};
use super::model::Model;
use crate::checker::Linearizable;

/// Checks recorded histories against a [`Model`], in hunts, runs and `duress check`.
///
/// Failed operations are left out, and `info` operations are indeterminate. An error from a decoder makes the verdict
/// unknown and names the operation. Reports show operations as the history spells them.
///
/// ```
/// use duress_linearizability::{Model, ModelChecker};
///
/// struct Tickets;
///
/// impl Model for Tickets {
///     type State = i64;
///     type Input = ();
///     type Output = i64;
///
///     fn init(&self) -> i64 {
///         0
///     }
///
///     fn step(&self, last: &mut i64, _: &()) -> i64 {
///         *last += 1;
///         *last
///     }
/// }
///
/// static TICKETS: ModelChecker<Tickets> = ModelChecker {
///     name: "tickets",
///     description: "next -> n: consecutive numbers from 1",
///     model: Tickets,
///     input: |op| if op.f.name() == "next" { Ok(()) } else { Err("expected next".into()) },
///     output: |_, result| result.as_int().ok_or("expected an integer".into()),
/// };
/// ```
pub struct ModelChecker<M: Model> {
    /// The name that scenarios and `--model` select.
    pub name: &'static str,
    /// One line for the list of checkers.
    pub description: &'static str,
    /// The specification.
    pub model: M,
    /// Decodes an invocation.
    pub input: DecodeInput<M>,
    /// Decodes the result of a successful operation.
    pub output: DecodeOutput<M>,
}

impl<M: Model> Checker for ModelChecker<M> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.description
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let adapter = Adapter { name: self.name, model: &self.model, decoders: Some((self.input, self.output)) };
        Linearizable(adapter).check_run(run, settings)
    }
}
