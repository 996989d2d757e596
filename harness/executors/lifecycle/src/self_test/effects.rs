//! The read that shows the effect of an update, and the result that it must have.

use duress_core::history::{Function, Op, Value};

/// The kind of object that a workload changes, which says how an update is read back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestedObject {
    /// `write` and `read`.
    Register,
    /// `add` or `append`, and `read` of all elements.
    List,
    /// The same, and `pending` for a second list.
    ListWithPending,
    /// `add`, and `contains`.
    Members,
    /// `add` or `increment`, and `read` of the sum.
    Counter,
    /// `transfer`, and `read` of this many accounts.
    Accounts(u64),
    /// `enqueue` and `dequeue`.
    Queue,
    /// `txn`, on lists or registers.
    Transactions,
    /// `generate`.
    Ids,
    /// `echo`.
    Echo,
    /// `propose`.
    Decision,
    /// `send`, and `poll` from the start.
    Log,
    /// `watch`, and `write` from the slot with this index.
    Feed(usize),
}

/// The steps of a transaction that write, each as its key and its value.
fn writes(transaction: &Op) -> impl Iterator<Item = (&Value, &Value)> {
    transaction.value.as_sequence().unwrap_or_default().iter().filter_map(|step| match step.as_sequence()? {
        [name, key, value] if *name != Value::keyword("r") => Some((key, value)),
        _ => None,
    })
}

/// The elements that an update stores.
pub fn stored_elements(update: &Op) -> Vec<Value> {
    match update.f {
        Function::Txn => writes(update).map(|(_, value)| value.clone()).collect(),
        _ => vec![update.value.clone()],
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        Value::Number(text) => text.trim_end_matches('M').parse().ok(),
        _ => None,
    }
}

fn balance(balances: &Value, account: &Value) -> Option<f64> {
    match balances {
        Value::Map(entries) => number(&entries.iter().find(|(name, _)| name == account)?.1),
        _ => number(balances.as_sequence()?.get(usize::try_from(account.as_u64()?).ok()?)?),
    }
}

impl TestedObject {
    /// The operation that shows the effect of `op`. `None` if `op` is not an update of this kind.
    pub fn read_back(self, op: &Op) -> Option<Op> {
        let on_key = |f, value| Op { f, key: op.key.clone(), value };
        Some(match (self, op.name()) {
            (TestedObject::List | TestedObject::ListWithPending, "add" | "append")
            | (TestedObject::Counter, "add" | "increment") => on_key(Function::Read, Value::Nil),
            (TestedObject::Register, "write") if !op.value.is_nil() => on_key(Function::Read, Value::Nil),
            (TestedObject::Members, "add") => on_key(Function::named("contains"), op.value.clone()),
            (TestedObject::Accounts(accounts), "transfer") => {
                on_key(Function::Read, (0..accounts).map(Value::from).collect::<Vec<_>>().into())
            }
            (TestedObject::Queue, "enqueue") => on_key(Function::Dequeue, Value::Nil),
            (TestedObject::Transactions, "txn") => {
                let step = vec![Value::keyword("r"), writes(op).last()?.0.clone(), Value::Nil];
                on_key(Function::Txn, vec![Value::from(step)].into())
            }
            (TestedObject::Log, "send") => {
                let start = Value::Map([(writes(op).last()?.0.clone(), Value::Int(0))].into());
                on_key(Function::named("poll"), vec![Value::from(vec![Value::keyword("poll"), start])].into())
            }
            (TestedObject::Ids, "generate") | (TestedObject::Echo, "echo") | (TestedObject::Decision, "propose") => {
                op.clone()
            }
            _ => return None,
        })
    }

    /// Whether the effect is a difference from an earlier read.
    pub fn is_sum(self) -> bool {
        matches!(self, TestedObject::Counter | TestedObject::Accounts(_))
    }

    /// Whether the read repeats the update, so that its result cannot lag.
    pub fn is_immediate(self) -> bool {
        matches!(self, TestedObject::Ids | TestedObject::Echo | TestedObject::Decision)
    }

    /// The stored data in the result of the read.
    fn content(self, result: &Value) -> &Value {
        let first_step = result.as_sequence().and_then(|steps| steps.first()?.as_sequence()?.last());
        first_step.filter(|_| matches!(self, TestedObject::Transactions | TestedObject::Log)).unwrap_or(result)
    }

    /// The elements in the result of the read, if it returns any.
    pub fn listed(self, result: &Value) -> &[Value] {
        match self {
            TestedObject::Queue if !result.is_nil() => std::slice::from_ref(result),
            TestedObject::List | TestedObject::ListWithPending | TestedObject::Transactions => {
                self.content(result).as_elements().unwrap_or_default()
            }
            _ => &[],
        }
    }

    /// Whether the result of the read shows the update. `before` is the earlier read of a sum, or else the update's own result.
    pub fn shows(self, update: &Op, before: &Value, result: &Value) -> bool {
        let content = self.content(result);
        let differs_by = |before: Option<f64>, after: Option<f64>, amount: Option<f64>| match (before, after, amount) {
            (Some(before), Some(after), Some(amount)) => Some((after - before - amount).abs() < 1e-3),
            _ => None,
        };
        match self {
            TestedObject::Members => *content == Value::Bool(true),
            TestedObject::Queue => !content.is_nil(),
            TestedObject::Ids => content != before,
            TestedObject::Register | TestedObject::Echo | TestedObject::Feed(_) => *content == update.value,
            TestedObject::Decision => *content == update.value || content.is_nil(),
            TestedObject::Log => {
                let Value::Map(logs) = content else { return false };
                let mut messages = logs.iter().filter_map(|(_, log)| log.as_sequence()).flatten();
                let sent = writes(update).last().map(|(_, message)| message);
                messages.any(|message| message.as_sequence().and_then(<[Value]>::last) == sent)
            }
            TestedObject::Counter => {
                differs_by(number(before), number(content), number(&update.value)).unwrap_or(content != before)
            }
            TestedObject::Accounts(_) => [("from", -1.0), ("to", 1.0)].into_iter().all(|(side, sign)| {
                let own = |balances| balance(balances, update.value.get(side)?);
                let amount = update.value.get("amount").and_then(number).map(|amount| sign * amount);
                differs_by(own(before), own(content), amount).unwrap_or(content != before)
            }),
            TestedObject::List | TestedObject::ListWithPending | TestedObject::Transactions => {
                let found = content.as_elements().unwrap_or(std::slice::from_ref(content));
                stored_elements(update).last().is_some_and(|element| found.contains(element))
            }
        }
    }
}
