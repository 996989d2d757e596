//! Plain histories of transactions: `[[:append 3 1] [:r 4 [1 2]]]`, or `[[:w 3 1] [:r 4 2]]`.

use std::ops::Range;

use super::block::{Block, Lines, Order, Together};
use super::pairs::{ENTRIES, MOST};
use super::scan::{Fields, Layout, NIL, Scanned, Scanner};
use super::{Format, Function, Kind, Numbers, Outcome, Plain, Value, examples};
use crate::formats::pairing::Entry;
use crate::formats::who::Who;
use crate::transactions::{History, OPEN, Step, Transaction, What};

/// The name of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Read,
    Write,
    Append,
}

const VERBS: [(&[u8], Verb); 5] = [
    (b"read", Verb::Read),
    (b"r", Verb::Read),
    (b"append", Verb::Append),
    (b"write", Verb::Write),
    (b"w", Verb::Write),
];

/// What stands behind a key.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Beside {
    /// A whole number, or nothing.
    One(u32),
    /// These elements of the block's.
    List(Range<u32>),
}

#[derive(Clone, Debug)]
struct Micro {
    verb: Verb,
    key: u32,
    beside: Beside,
}

/// An entry of a client. There are no steps if the entry doesn't repeat them.
pub(super) struct Line {
    kind: Kind,
    process: u32,
    steps: Range<u32>,
}

/// What lines are made of.
#[derive(Default)]
pub(super) struct OfTransactions {
    steps: Vec<Micro>,
    elements: Vec<u32>,
}

impl OfTransactions {
    /// A value in the usual way.
    #[inline]
    fn value(&mut self, scanner: &mut Scanner<'_>) -> Option<Range<u32>> {
        let from = self.steps.len() as u32;
        if !scanner.eat(b"[") {
            return (scanner.scalar()? == NIL).then_some(from..from);
        }
        loop {
            if !scanner.eat(b"[") {
                return None;
            }
            let verb = scanner.name(&VERBS)?;
            scanner.gap()?;
            let key = scanner.scalar()?;
            scanner.gap()?;
            let beside =
                if scanner.eat(b"[") { Beside::List(self.list(scanner)?) } else { Beside::One(scanner.scalar()?) };
            if !scanner.eat(b"]") {
                return None;
            }
            self.steps.push(Micro { verb, key, beside });
            if scanner.eat(b"]") {
                return Some(from..self.steps.len() as u32);
            }
            scanner.gap()?;
        }
    }

    /// What follows an opening bracket.
    #[inline]
    fn list(&mut self, scanner: &mut Scanner<'_>) -> Option<Range<u32>> {
        let from = self.elements.len() as u32;
        while !scanner.eat(b"]") {
            if self.elements.len() as u32 > from {
                scanner.gap()?;
            }
            self.elements.push(scanner.scalar()?);
        }
        Some(from..self.elements.len() as u32)
    }

    /// A value that was read by other means.
    fn known(&mut self, value: &Value) -> Option<Range<u32>> {
        let from = self.steps.len() as u32;
        let steps = match value {
            Value::Nil => return Some(from..from),
            Value::Vector(steps) if !steps.is_empty() => steps,
            _ => return None,
        };
        for step in steps {
            let [Value::Keyword(name) | Value::Text(name), key, value] = step.as_sequence()? else { return None };
            let (_, verb) = VERBS.iter().find(|(verb, _)| *verb == name.as_bytes())?;
            let beside = match value {
                Value::Vector(elements) => {
                    let first = self.elements.len() as u32;
                    for element in elements {
                        self.elements.push(scalar(element)?);
                    }
                    Beside::List(first..self.elements.len() as u32)
                }
                value => Beside::One(scalar(value)?),
            };
            self.steps.push(Micro { verb: *verb, key: scalar(key)?, beside });
        }
        Some(from..self.steps.len() as u32)
    }

    fn of(&mut self, entry: &Entry) -> Option<Line> {
        let Who::Number(process) = entry.who else { return None };
        let plain = entry.function == Function::Txn && entry.key.is_none() && entry.committed.is_none();
        let steps = (plain && !entry.is_final).then(|| self.known(&entry.value)).flatten()?;
        Some(Line { kind: entry.kind, process: u32::try_from(process).ok()?, steps })
    }
}

/// A whole number that is not too great, one higher; or [`NIL`].
fn scalar(value: &Value) -> Option<u32> {
    match value {
        Value::Nil => Some(NIL),
        Value::Int(number) => u32::try_from(*number).ok().filter(|number| *number < 1 << 31).map(|number| number + 1),
        _ => None,
    }
}

impl Lines for OfTransactions {
    type Line = Line;

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout) -> Option<Scanned<Line>> {
        let (start, steps, elements) = (scanner.rest, self.steps.len(), self.elements.len());
        let fields = scanner.usual(layout, &[(b"txn", ())], |scanner| self.value(scanner));
        if let Some(Fields { kind: Some(kind), what: Some(()), process: Some(process), key: None, said, time, index }) =
            fields
        {
            let line = Line { kind, process, steps: said.unwrap_or(0..0) };
            return Some(Scanned { line: Some(line), time, index });
        }
        scanner.rest = start;
        self.steps.truncate(steps);
        self.elements.truncate(elements);
        scanner.unusual(|entry| self.of(entry))
    }
}

/// The longest list that was read of a key, and the room that it has.
#[derive(Clone, Copy, Default)]
struct Longest {
    from: u32,
    length: u32,
    room: u32,
}

/// The transactions so far.
#[derive(Default)]
pub(super) struct Transactions {
    history: History,
    /// What each process has in progress, one higher; 0 is nothing. `None` of one that was never seen.
    processes: Vec<Option<u32>>,
    /// The number of each key, one higher; 0 is none.
    numbers: Vec<u32>,
    longest: Vec<Longest>,
    entries: u32,
    /// How many lines ended behind the last entry.
    ends: usize,
    order: Order,
    ok: usize,
    failed: usize,
    others: usize,
    /// Whether anything was read.
    seen: bool,
    verbs: [bool; 3],
}

impl Together for Transactions {
    type Lines = OfTransactions;

    fn push(&mut self, block: &Block<OfTransactions>) -> Option<()> {
        self.order = self.order.then(block.order)?;
        // Then lines and entries are counted alike.
        let between = self.ends + block.around.0;
        if block.blank || between != usize::from(self.entries > 0) && !block.lines.is_empty() {
            return None;
        }
        self.ends = if block.lines.is_empty() { between } else { block.around.1 };
        for line in &block.lines {
            if let Some(line) = line {
                let steps = &block.with.steps[line.steps.start as usize..line.steps.end as usize];
                match line.kind {
                    Kind::Invoke => self.invoke(line.process, steps)?,
                    Kind::Complete(outcome) => self.complete(line.process, outcome, steps, &block.with.elements)?,
                }
            } else {
                self.others += 1;
            }
            self.entries += 1;
        }
        let room = self.history.steps.len() < ENTRIES as usize && self.history.elements.len() < ENTRIES as usize;
        (self.entries < ENTRIES && room).then_some(())
    }
}

impl Transactions {
    fn invoke(&mut self, process: u32, steps: &[Micro]) -> Option<()> {
        let at = process as usize;
        if at >= self.processes.len() {
            if at >= MOST {
                return None;
            }
            self.processes.resize((at + 1).next_power_of_two(), None);
        }
        let busy = self.history.transactions.len() as u32 + 1;
        if self.processes[at].replace(busy).unwrap_or(0) != 0 || steps.is_empty() {
            return None;
        }
        let first = self.history.steps.len() as u32;
        for Micro { verb, key, beside } in steps {
            let key = self.key(*key)?;
            self.verbs[*verb as usize] = true;
            let what = match (verb, beside) {
                (Verb::Read, Beside::One(NIL)) => What::Unseen,
                (Verb::Write, Beside::One(value)) if *value != NIL => What::Write(*value),
                (Verb::Append, Beside::One(value)) if *value != NIL => What::Append(*value),
                _ => return None,
            };
            self.history.steps.push(Step { key, what });
        }
        let (invoked, completed) = (self.entries, OPEN);
        let outcome = Outcome::Info;
        self.history.transactions.push(Transaction { process, first, invoked, completed, outcome });
        Some(())
    }

    /// The number of a key.
    #[inline]
    fn key(&mut self, key: u32) -> Option<u32> {
        let at = key as usize;
        if at >= self.numbers.len() {
            if at >= MOST {
                return None;
            }
            self.numbers.resize((at + 1).next_power_of_two(), 0);
        }
        if self.numbers[at] == 0 {
            if key == NIL {
                return None;
            }
            self.history.keys.push(key);
            self.longest.push(Longest::default());
            self.numbers[at] = self.history.keys.len() as u32;
        }
        Some(self.numbers[at] - 1)
    }

    fn complete(&mut self, process: u32, outcome: Outcome, steps: &[Micro], elements: &[u32]) -> Option<()> {
        let busy = self.processes.get_mut(process as usize)?.as_mut()?;
        let at = std::mem::take(busy).checked_sub(1)? as usize;
        let transaction = &mut self.history.transactions[at];
        (transaction.completed, transaction.outcome) = (self.entries, outcome);
        let first = transaction.first as usize;
        let asked = self.history.steps(at).len();
        if outcome != Outcome::Ok && steps.is_empty() {
            // Why it did not succeed is all that it says.
            self.failed += usize::from(outcome == Outcome::Fail);
            return Some(());
        }
        if steps.len() != asked {
            return None;
        }
        for (at, Micro { verb, key, beside }) in (first..).zip(steps) {
            let step = self.history.steps[at];
            if self.history.keys[step.key as usize] != *key {
                return None;
            }
            let what = match (step.what, verb, beside) {
                (What::Write(value), Verb::Write, Beside::One(same)) if value == *same => continue,
                (What::Append(value), Verb::Append, Beside::One(same)) if value == *same => continue,
                (What::Unseen, Verb::Read, Beside::One(NIL)) if outcome != Outcome::Ok => continue,
                (What::Unseen, Verb::Read, Beside::One(value)) if outcome == Outcome::Ok => What::Read(*value),
                (What::Unseen, Verb::Read, Beside::List(range)) if outcome == Outcome::Ok => {
                    self.list(step.key, &elements[range.start as usize..range.end as usize])?
                }
                _ => return None,
            };
            self.seen = true;
            self.history.steps[at].what = what;
        }
        self.ok += usize::from(outcome == Outcome::Ok);
        self.failed += usize::from(outcome == Outcome::Fail);
        Some(())
    }

    /// Keeps a list that was read: mostly it is a part of the longest one of its key, or goes on where that ended.
    #[inline]
    fn list(&mut self, key: u32, list: &[u32]) -> Option<What> {
        let all = &mut self.history.elements;
        let Longest { from, length, room } = self.longest[key as usize];
        let known = &all[from as usize..(from + length) as usize];
        let new = list.len() as u32;
        if list.contains(&NIL) {
            return None;
        }
        if known.starts_with(list) {
            return Some(What::List { from, length: new });
        }
        if new > length && new <= room && list.starts_with(known) {
            let start = from as usize;
            all[start + length as usize..start + list.len()].copy_from_slice(&list[length as usize..]);
            self.longest[key as usize].length = new;
            return Some(What::List { from, length: new });
        }
        let from = u32::try_from(all.len()).ok()?;
        all.extend_from_slice(list);
        if new > length {
            // With room for as much again, no element is kept more than a few times.
            all.resize(all.len() + list.len(), NIL);
            self.longest[key as usize] = Longest { from, length: new, room: new * 2 };
        }
        Some(What::List { from, length: new })
    }

    /// What came of it; `None` if it was not plain after all.
    pub(super) fn finish(self, format: Format) -> Option<Plain> {
        let [read, write, append] = self.verbs;
        // What mixes lists and registers is for others to tell; so is what nobody read.
        if self.order.contradicts() || write == append || !read || !self.seen {
            return None;
        }
        // An example has every kind of micro-operation that there is.
        let shown = |what: What| Step { key: 0, what };
        let steps = vec![shown(What::Unseen), shown(if append { What::Append(1) } else { What::Write(1) })];
        let example = Transaction { process: 0, first: 0, invoked: 0, completed: 1, outcome: Outcome::Ok };
        let small = History { transactions: vec![example], steps, elements: Vec::new(), keys: vec![1] };
        Some(Plain {
            examples: examples(format, self.entries, false, vec![small.operation(0)]),
            operations: [self.history.transactions.len(), self.ok, self.failed],
            processes: self.processes.iter().flatten().count(),
            keys: 0,
            index: Vec::new(),
            parts: 1,
            silent: 0,
            others: self.others,
            history: Numbers::Transactions(self.history),
        })
    }
}
