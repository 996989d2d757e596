//! Scans transactions on integers: `[[:append 3 1] [:r 4 [1 2]]]` or `[[:w 3 1] [:r 4 2]]`.

use std::ops::Range;

use duress_core::history::packed::{Counts, Entries, MAX_ENTRIES};
use duress_core::history::transactions::{History, OPEN, Step, Transaction, What};
use duress_core::history::{Format, Function, Outcome, Value};

use super::Parsed;
use super::block::{Block, Lines, Together};
use super::numbering::Numbering;
use super::scan::{Content, Fields, Layout, NIL, Scanned, Scanner};
use crate::pairing::processes::Who;
use crate::pairing::{Entry, Kind};

/// The name of a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verb {
    Read,
    Write,
    Append,
}

const VERBS: [(&[u8], Verb); 3] = [(b"r", Verb::Read), (b"append", Verb::Append), (b"w", Verb::Write)];

/// The value of a micro-operation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Beside {
    /// An encoded integer or nil.
    One(u32),
    /// A range of the block's elements.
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

/// Scans transaction lines and stores their steps and list elements.
#[derive(Default)]
pub(super) struct OfTransactions {
    steps: Vec<Micro>,
    elements: Vec<u32>,
}

impl OfTransactions {
    /// Scans a transaction in the common syntax.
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

    /// Scans a list after its opening bracket.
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

    /// Converts a value from the general parser.
    fn known(&mut self, value: &Value) -> Option<Range<u32>> {
        let from = self.steps.len() as u32;
        let steps = match value {
            Value::Nil => return Some(from..from),
            Value::Vector(steps) if !steps.is_empty() => steps,
            _ => return None,
        };
        for step in steps {
            let Value::Vector(step) = step else { return None };
            let [Value::Keyword(name), key, value] = &step[..] else { return None };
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
        let plain = entry.function == Function::Txn && entry.key.is_none();
        let steps = plain.then(|| self.known(&entry.value)).flatten()?;
        Some(Line { kind: entry.kind, process: u32::try_from(process).ok()?, steps })
    }
}

/// Encodes nil as [`NIL`], and an integer `n` below 2³¹ as `n + 1`.
fn scalar(value: &Value) -> Option<u32> {
    match value {
        Value::Nil => Some(NIL),
        Value::Int(number) => u32::try_from(*number).ok().filter(|number| *number < 1 << 31).map(|number| number + 1),
        _ => None,
    }
}

impl Lines for OfTransactions {
    type Line = Line;

    fn new(_: Format) -> Self {
        Self::default()
    }

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout, entries: &mut Entries) -> Option<Scanned<Line>> {
        let (start, steps, elements) = (scanner.rest, self.steps.len(), self.elements.len());
        if let Some(fields) = scanner.usual(layout, &[(b"txn", ())], |scanner| self.value(scanner))
            && let Fields {
                kind: Some(kind),
                what: Some(()),
                process: Some(process),
                key: None,
                said,
                time,
                index,
                error,
            } = fields
        {
            if let Some(name) = error {
                entries.set_error_name(name, scanner.json);
            }
            let line = Line { kind, process, steps: said.unwrap_or(0..0) };
            return Some(Scanned { content: Content::Client(line), time, index });
        }
        scanner.rest = start;
        self.steps.truncate(steps);
        self.elements.truncate(elements);
        scanner.unusual(entries, |entry| self.of(entry))
    }
}

/// The longest list read from a key, and its capacity.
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
    processes: Numbering,
    /// For each process: 1 more than its open transaction, or 0 if it has none.
    open: Vec<u32>,
    keys: Numbering,
    longest: Vec<Longest>,
    ok: usize,
    failed: usize,
    /// Whether anything was read.
    seen: bool,
    verbs: [bool; 3],
}

impl Together for Transactions {
    type Lines = OfTransactions;

    fn push(&mut self, block: &Block<OfTransactions>, before: &Entries) -> Option<()> {
        for (entry, line) in (before.count()..).zip(&block.lines) {
            let Some(line) = line else { continue };
            let steps = &block.with.steps[line.steps.start as usize..line.steps.end as usize];
            match line.kind {
                Kind::Invoke => self.invoke(entry, line.process, steps)?,
                Kind::Complete(outcome) => self.complete(entry, line.process, outcome, steps, &block.with.elements)?,
            }
        }
        (self.history.steps.len().max(self.history.elements.len()) < MAX_ENTRIES as usize).then_some(())
    }
}

impl Transactions {
    fn invoke(&mut self, invoked: u32, process: u32, steps: &[Micro]) -> Option<()> {
        let at = self.processes.number(process) as usize;
        self.open.resize(self.processes.len(), 0);
        let open = self.history.transactions.len() as u32 + 1;
        if std::mem::replace(&mut self.open[at], open) != 0 || steps.is_empty() {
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
        let (completed, outcome) = (OPEN, Outcome::Info);
        self.history.transactions.push(Transaction { process, first, invoked, completed, outcome });
        Some(())
    }

    /// The number of a key.
    #[inline]
    fn key(&mut self, key: u32) -> Option<u32> {
        let number = self.keys.number(key);
        self.longest.resize(self.keys.len(), Longest::default());
        (key != NIL).then_some(number)
    }

    fn complete(
        &mut self,
        entry: u32,
        process: u32,
        outcome: Outcome,
        steps: &[Micro],
        elements: &[u32],
    ) -> Option<()> {
        let busy = &mut self.open[self.processes.get(process)? as usize];
        let at = std::mem::take(busy).checked_sub(1)? as usize;
        let transaction = &mut self.history.transactions[at];
        (transaction.completed, transaction.outcome) = (entry, outcome);
        let first = transaction.first as usize;
        let asked = self.history.steps(at).len();
        if outcome != Outcome::Ok && steps.is_empty() {
            // The completion carries only an error.
            self.failed += usize::from(outcome == Outcome::Fail);
            return Some(());
        }
        if steps.len() != asked {
            return None;
        }
        for (at, Micro { verb, key, beside }) in (first..).zip(steps) {
            let step = self.history.steps[at];
            if self.keys.value(step.key) != *key {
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

    /// Stores a list read. Most are prefixes or extensions of the key's longest list, and share its storage.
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
            // Doubling the capacity keeps the amortized copies per element constant.
            all.resize(all.len() + list.len(), NIL);
            self.longest[key as usize] = Longest { from, length: new, room: new * 2 };
        }
        Some(What::List { from, length: new })
    }

    /// `None` if the history needs the general reader.
    pub(super) fn finish(mut self, format: Format, entries: Entries) -> Option<Parsed> {
        let [read, write, append] = self.verbs;
        // `History` has no line numbers of its own, and holds either lists or registers.
        if !entries.are_lines() || write == append || !read || !self.seen {
            return None;
        }
        self.history.keys = self.keys.into_values();
        let operations = self.history.transactions.len();
        let counts = Counts::new(operations, self.ok, self.failed, self.processes.len(), 0);
        let update = if append { What::Append(1) } else { What::Write(1) };
        let sample = entries.header(format, vec![example(update)]);
        Some(Parsed::transactions(self.history, sample, counts, entries))
    }
}

/// A transaction with a read and an update, from which the model can be inferred.
pub(super) fn example(update: What) -> duress_core::history::Operation {
    let steps = [What::Unseen, update].map(|what| Step { key: 0, what }).to_vec();
    let example = Transaction { process: 0, first: 0, invoked: 0, completed: 1, outcome: Outcome::Ok };
    History { transactions: vec![example], steps, elements: Vec::new(), keys: vec![1] }.operation(0)
}
