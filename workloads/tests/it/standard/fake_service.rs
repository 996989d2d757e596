//! An in-memory service for all objects other than registers, locks and grow-only sets.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use duress_core::history::{Op, Value};

/// The service's objects, by key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Objects {
    numbers: BTreeMap<Value, i64>,
    lists: BTreeMap<Value, VecDeque<Value>>,
    members: BTreeSet<(Value, Value)>,
    registers: BTreeMap<Value, Value>,
    /// Whether `add` and `read` without a key are of a number, and not of a set.
    pub(crate) sums: bool,
}

impl Objects {
    /// The result of an operation, or `None` if it is unsupported.
    pub(crate) fn answer(&mut self, op: &Op) -> Option<Value> {
        let key = op.key.clone().unwrap_or_default();
        let member = (key.clone(), op.value.clone());
        let kind = op.key_text().and_then(|key| key.chars().next());
        Some(match (op.name(), kind, op.value.as_sequence()) {
            ("increment", ..) => {
                *self.numbers.entry(key).or_default() += op.value.as_int()?;
                Value::Nil
            }
            ("read", Some('c'), _) => self.numbers.get(&key).copied().map_or(Value::Nil, Value::Int),
            ("enqueue" | "append", ..) => {
                let list = self.lists.entry(key).or_default();
                list.push_back(op.value.clone());
                Value::Vector(vec![Value::Int(list.len() as i64 - 1), op.value.clone()])
            }
            ("dequeue", ..) => self.lists.entry(key).or_default().pop_front().unwrap_or_default(),
            ("read", Some('l'), _) => {
                self.lists.get(&key).map_or(Value::Nil, |list| Value::Vector(list.iter().cloned().collect()))
            }
            ("add", None, _) if self.sums => {
                *self.numbers.entry(key).or_default() += op.value.as_int()?;
                Value::Nil
            }
            ("read", None, None) if self.sums => self.numbers.get(&key).copied().unwrap_or_default().into(),
            ("propose", ..) => self.registers.entry(key).or_insert_with(|| op.value.clone()).clone(),
            ("echo", ..) => op.value.clone(),
            ("assign", ..) => Value::map(Vec::new()).ok()?,
            ("send" | "poll", _, Some(steps)) => Value::Vector(steps.iter().map(|step| self.log(step)).collect()),
            ("add", Some(_), _) => Value::Bool(self.members.insert(member)),
            ("remove", ..) => Value::Bool(self.members.remove(&member)),
            ("contains", ..) => Value::Bool(self.members.contains(&member)),
            ("transfer", ..) => {
                let amount = op.value.get("amount")?.as_int()?;
                for (account, amount) in [("from", -amount), ("to", amount)] {
                    *self.numbers.entry(op.value.get(account)?.clone()).or_default() += amount;
                }
                Value::Nil
            }
            ("read", None, Some(accounts)) => {
                let balance = |account| Value::Int(self.numbers.get(account).copied().unwrap_or_default());
                Value::map(accounts.iter().map(|account| (account.clone(), balance(account))).collect()).ok()?
            }
            ("generate", ..) => {
                let id = self.numbers.entry(key).or_default();
                *id += 1;
                Value::Int(*id)
            }
            ("txn", _, Some(steps)) => Value::Vector(steps.iter().map(|step| self.step(step)).collect()),
            _ => return None,
        })
    }

    /// Sends a message to a log, or polls logs from offsets on.
    fn log(&mut self, step: &Value) -> Value {
        let result = match step.as_sequence() {
            Some([function, key, message]) => {
                let log = self.lists.entry(key.clone()).or_default();
                log.push_back(message.clone());
                vec![function.clone(), key.clone(), vec![Value::Int(log.len() as i64 - 1), message.clone()].into()]
            }
            Some([function, Value::Map(offsets)]) => {
                let message =
                    |(offset, message): (usize, &Value)| vec![Value::Int(offset as i64), message.clone()].into();
                let polled = |(key, from): &(Value, Value)| {
                    let log = self.lists.get(key).into_iter().flatten().enumerate();
                    let from = from.as_int().expect("an offset") as usize;
                    (key.clone(), Value::Vector(log.skip(from).map(message).collect()))
                };
                vec![function.clone(), Value::map(offsets.iter().map(polled).collect()).expect("each log once")]
            }
            _ => panic!("{step} is not a step"),
        };
        Value::Vector(result)
    }

    fn step(&mut self, step: &Value) -> Value {
        let Some([function, key, value]) = step.as_sequence() else { panic!("{step} is not a step") };
        let value = match value {
            appended if *function == Value::keyword("append") => {
                let list = self.registers.entry(key.clone()).or_insert_with(|| Value::Vector(Vec::new()));
                let Value::Vector(list) = list else { panic!("{step}: {list} is not a list") };
                list.push(appended.clone());
                appended.clone()
            }
            Value::Nil => self.registers.get(key).cloned().unwrap_or_default(),
            written => {
                self.registers.insert(key.clone(), written.clone());
                written.clone()
            }
        };
        Value::Vector(vec![function.clone(), key.clone(), value])
    }
}
