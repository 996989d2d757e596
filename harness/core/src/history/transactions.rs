//! Histories of transactions in plain numbers: what a long history is read into, and judged from, without a
//! value for each word of it.

use crate::history::{Function, Moment, Op, Operation, Outcome, Process, Value};

/// Nothing was there. Every other number stands for the whole number below it.
pub const NIL: u32 = 0;

/// [`Transaction::completed`] of one whose end was never recorded.
pub const OPEN: u32 = u32::MAX;

/// What a micro-operation did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// It wrote this to a register.
    Write(u32),
    /// It appended this to a list.
    Append(u32),
    /// It read this of a register; [`NIL`] also of a list.
    Read(u32),
    /// It read a list: these of [`History::elements`].
    List {
        /// The place of the first.
        from: u32,
        /// How many there are.
        length: u32,
    },
    /// It read, and nobody knows what.
    Unseen,
}

/// A micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The key: a place in [`History::keys`].
    pub key: u32,
    /// What was done to it.
    pub what: What,
}

/// A transaction. Lines and entries are the same in these histories: entry 0 is on line 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Who asked.
    pub process: u32,
    /// Its first step; those of the next follow its last.
    pub first: u32,
    /// The entry that asked.
    pub invoked: u32,
    /// The entry that ended it, or [`OPEN`].
    pub completed: u32,
    /// How it ended.
    pub outcome: Outcome,
}

/// A history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The transactions, in the order of their invocations.
    pub transactions: Vec<Transaction>,
    /// What they did, one after the other.
    pub steps: Vec<Step>,
    /// What was read of lists. The longest of each key has room to grow, so not all of these were read.
    pub elements: Vec<u32>,
    /// The keys by their numbers.
    pub keys: Vec<u32>,
}

/// What a number stands for.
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

    /// A transaction as it would have been read otherwise, but for its times.
    pub fn operation(&self, transaction: usize) -> Operation {
        let Transaction { process, invoked, completed, outcome, .. } = self.transactions[transaction];
        let moment = |entry: u32| Moment { index: entry.into(), time_ns: None, line: entry as usize + 1 };
        let micro = |step: &Step, seen: bool| {
            let (verb, what) = match step.what {
                What::Write(to) => ("w", value(to)),
                What::Append(element) => ("append", value(element)),
                What::Read(found) if seen => ("r", value(found)),
                What::List { from, length } if seen => {
                    ("r", Value::Vector(self.list(from, length).iter().copied().map(value).collect()))
                }
                _ => ("r", Value::Nil),
            };
            Value::Vector(vec![Value::keyword(verb), value(self.keys[step.key as usize]), what])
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
