//! An operation that borrows its parts, so that one function can read both expanded and packed histories.

use super::{Conventions, FailureSemantics, KnownEffect, Moment, NilRead, Operation};
use crate::history::{Client, Function, Host, OpRef, Outcome, Process, Time, Value};

/// A borrowed [`Operation`], with the same fields and methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs)]
pub struct OperationRef<'a> {
    pub process: Process,
    pub client: Option<&'a Client>,
    pub op: OpRef<'a>,
    pub result: Option<&'a Value>,
    pub invoked: Moment,
    pub completed: Option<Moment>,
    pub outcome: Outcome,
    pub error: Option<&'a Value>,
    pub node: Option<&'a Host>,
    pub term: Option<u64>,
    pub committed: Option<i64>,
}

impl<'a> From<&'a Operation> for OperationRef<'a> {
    #[inline(always)]
    fn from(one: &'a Operation) -> Self {
        let Operation { process, invoked, completed, outcome, term, committed, .. } = *one;
        let client = one.client.as_ref();
        let op = (&one.op).into();
        let node = one.node.as_ref();
        let result = one.result.as_ref();
        let error = one.error.as_ref();
        OperationRef { process, client, op, result, invoked, completed, outcome, error, node, term, committed }
    }
}

#[expect(missing_docs)]
impl<'a> OperationRef<'a> {
    pub fn cloned(self) -> Operation {
        let OperationRef { process, invoked, completed, outcome, term, committed, .. } = self;
        let client = self.client.cloned();
        let op = self.op.cloned();
        let node = self.node.cloned();
        let result = self.result.cloned();
        let error = self.error.cloned();
        Operation { process, client, op, result, invoked, completed, outcome, error, node, term, committed }
    }

    #[inline]
    pub fn effect(&self, conventions: Conventions) -> KnownEffect<'a> {
        match (self.outcome, self.op.f, self.result) {
            (Outcome::Ok, function, Some(Value::Nil))
                if function.is_read() && conventions.nil_read == NilRead::Unknown =>
            {
                KnownEffect::Nothing
            }
            (Outcome::Ok, _, Some(result)) => KnownEffect::Happened(result),
            (Outcome::Ok, _, None) => KnownEffect::Happened(&Value::Nil),
            (Outcome::Info, function, _) if function.is_read() => KnownEffect::Nothing,
            (Outcome::Info, ..) => KnownEffect::Maybe,
            // A cas that failed with an error such as `:timed-out` observed nothing.
            (Outcome::Fail, Function::Cas, _)
                if conventions.failed == FailureSemantics::Assert && self.error.is_none() =>
            {
                match self.op.value.as_sequence() {
                    Some([from, _]) => KnownEffect::NotHeld(from),
                    _ => KnownEffect::Nothing,
                }
            }
            (Outcome::Fail, ..) => KnownEffect::Nothing,
        }
    }

    #[inline]
    pub fn invoked_at(&self) -> Time {
        self.invoked.time()
    }

    #[inline]
    pub fn completed_at(&self) -> Option<Time> {
        self.completed.map(|moment| moment.time())
    }

    #[inline]
    pub fn error_name(&self) -> Option<&'a str> {
        match self.error? {
            Value::Keyword(name) | Value::Text(name) | Value::Symbol(name) => Some(name),
            _ => None,
        }
    }
}
