//! Transaction histories encoded as integers, so that long histories need no `Value` per token.

use crate::history::{Function, Moment, Op, Operation, Outcome, Process, Value};

/// The encoding of nil. An integer `n` is encoded as `n + 1`.
pub const NIL: u32 = 0;

/// The [`Transaction::completed`] of a transaction without a recorded completion.
pub const OPEN: u32 = u32::MAX;

/// The action of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepAction {
    /// A write of this value to a register.
    Write(u32),
    /// An append of this element to a list.
    Append(u32),
    /// A read of this value from a register, or of [`NIL`] from a list.
    Read(u32),
    /// A read of a list, as a range of [`History::elements`].
    List {
        /// The index of the first element.
        from: u32,
        /// The number of elements.
        length: u32,
    },
    /// A read with an unknown result.
    Unseen,
}

/// A micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The key, as an index into [`History::keys`].
    pub key: u32,
    /// The action on the key.
    pub what: StepAction,
}

/// A transaction. Lines and entries are the same in these histories: entry 0 is on line 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The invoking process.
    pub process: u32,
    /// The index of the first step. The steps end where those of the next transaction begin.
    pub first: u32,
    /// The entry index of the invocation.
    pub invoked: u32,
    /// The entry index of the completion, or [`OPEN`].
    pub completed: u32,
    /// The outcome.
    pub outcome: Outcome,
}

/// A history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The transactions, in the order of their invocations.
    pub transactions: Vec<Transaction>,
    /// The steps of all transactions, concatenated.
    pub steps: Vec<Step>,
    /// The elements of list reads. Includes spare capacity after the longest list of each key.
    pub elements: Vec<u32>,
    /// The keys by their numbers.
    pub keys: Vec<u32>,
}

/// Decodes a value.
#[inline]
pub fn value(number: u32) -> Value {
    match number {
        NIL => Value::Nil,
        number => Value::Int(i64::from(number) - 1),
    }
}

impl History {
    /// A transaction's steps.
    pub fn steps(&self, transaction: usize) -> &[Step] {
        let first = |at: usize| self.transactions.get(at).map_or(self.steps.len(), |next| next.first as usize);
        &self.steps[first(transaction)..first(transaction + 1)]
    }

    /// The elements of a list that was read.
    pub fn list(&self, from: u32, length: u32) -> &[u32] {
        &self.elements[from as usize..from as usize + length as usize]
    }

    /// A transaction as the general reader returns it, but without times.
    pub fn operation(&self, transaction: usize) -> Operation {
        let Transaction { process, invoked, completed, outcome, .. } = self.transactions[transaction];
        let moment = |entry: u32| Moment { index: entry.into(), time_ns: None, line: entry as usize + 1 };
        let micro = |step: &Step, seen: bool| {
            let (verb, operand) = match step.what {
                StepAction::Write(to) => ("w", value(to)),
                StepAction::Append(element) => ("append", value(element)),
                StepAction::Read(found) if seen => ("r", value(found)),
                StepAction::List { from, length } if seen => {
                    ("r", Value::Vector(self.list(from, length).iter().copied().map(value).collect()))
                }
                _ => ("r", Value::Nil),
            };
            Value::Vector(vec![Value::keyword(verb), value(self.keys[step.key as usize]), operand])
        };
        let all = |seen| Value::Vector(self.steps(transaction).iter().map(|step| micro(step, seen)).collect());
        Operation {
            process: Process(process.into()),
            client: None,
            op: Op::new(Function::Txn, all(false)),
            result: (outcome == Outcome::Ok).then(|| all(true)),
            invoked: moment(invoked),
            completed: (completed != OPEN).then(|| moment(completed)),
            outcome,
            error: None,
            node: None,
            term: None,
            committed: None,
        }
    }
}
