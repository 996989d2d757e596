//! Scans transactions on integers: `[[:append 3 1] [:r 4 [1 2]]]` or `[[:w 3 1] [:r 4 2]]`.

use std::ops::Range;

use duress_core::history::packed::{Counts, Entries, MAX_ENTRIES};
use duress_core::history::transactions::{History, OPEN, Step, StepAction, Transaction};
use duress_core::history::{Format, Function, Outcome, Value};

use super::PackedParts;
use super::block::{Block, BlockAssembler, LineScanner};
use super::numbering::Numbering;
use super::scan::{Content, Fields, Layout, NIL, Scanned, Scanner};
use crate::pairing::processes::ProcessLabel;
use crate::pairing::{Entry, EntryType};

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
enum Operand {
    /// An encoded integer or nil.
    One(u32),
    /// A range of the block's elements.
    List(Range<u32>),
}

#[derive(Clone, Debug)]
struct Micro {
    verb: Verb,
    key: u32,
    operand: Operand,
}

/// An entry of a client. There are no steps if the entry doesn't repeat them.
pub(super) struct Line {
    kind: EntryType,
    process: u32,
    steps: Range<u32>,
}

/// Scans transaction lines and stores their steps and list elements.
#[derive(Default)]
pub(super) struct TransactionScanner {
    steps: Vec<Micro>,
    elements: Vec<u32>,
}

impl TransactionScanner {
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
            scanner.separator()?;
            let key = scanner.scalar()?;
            scanner.separator()?;
            let operand =
                if scanner.eat(b"[") { Operand::List(self.list(scanner)?) } else { Operand::One(scanner.scalar()?) };
            if !scanner.eat(b"]") {
                return None;
            }
            self.steps.push(Micro { verb, key, operand });
            if scanner.eat(b"]") {
                return Some(from..self.steps.len() as u32);
            }
            scanner.separator()?;
        }
    }

    /// Scans a list after its opening bracket.
    #[inline]
    fn list(&mut self, scanner: &mut Scanner<'_>) -> Option<Range<u32>> {
        let from = self.elements.len() as u32;
        while !scanner.eat(b"]") {
            if self.elements.len() as u32 > from {
                scanner.separator()?;
            }
            self.elements.push(scanner.scalar()?);
        }
        Some(from..self.elements.len() as u32)
    }

    /// Converts a value from the general parser.
    fn convert_value(&mut self, value: &Value) -> Option<Range<u32>> {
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
            let operand = match value {
                Value::Vector(elements) => {
                    let first = self.elements.len() as u32;
                    for element in elements {
                        self.elements.push(scalar(element)?);
                    }
                    Operand::List(first..self.elements.len() as u32)
                }
                value => Operand::One(scalar(value)?),
            };
            self.steps.push(Micro { verb: *verb, key: scalar(key)?, operand });
        }
        Some(from..self.steps.len() as u32)
    }

    fn convert_entry(&mut self, entry: &Entry) -> Option<Line> {
        let ProcessLabel::Number(process) = entry.process else { return None };
        let is_supported = entry.function == Function::Txn && entry.key.is_none();
        let steps = is_supported.then(|| self.convert_value(&entry.value)).flatten()?;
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

impl LineScanner for TransactionScanner {
    type Line = Line;

    fn new(_: Format) -> Self {
        Self::default()
    }

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout, entries: &mut Entries) -> Option<Scanned<Line>> {
        let start = scanner.rest;
        let steps = self.steps.len();
        let elements = self.elements.len();
        if let Some(fields) = scanner.scan_fields(layout, &[(b"txn", ())], |scanner| self.value(scanner))
            && let Fields {
                kind: Some(kind),
                function: Some(()),
                process: Some(process),
                key: None,
                payload,
                time,
                index,
                error,
            } = fields
        {
            if let Some(name) = error {
                entries.set_error_name(name, scanner.json);
            }
            let line = Line { kind, process, steps: payload.unwrap_or(0..0) };
            return Some(Scanned { content: Content::Client(line), time, index });
        }
        scanner.rest = start;
        self.steps.truncate(steps);
        self.elements.truncate(elements);
        scanner.scan_fallback(entries, |entry| self.convert_entry(entry))
    }
}

/// The longest list read from a key, and its capacity.
#[derive(Clone, Copy, Default)]
struct LongestList {
    from: u32,
    length: u32,
    capacity: u32,
}

/// The transactions so far.
#[derive(Default)]
pub(super) struct Transactions {
    history: History,
    processes: Numbering,
    /// For each process: 1 more than its open transaction, or 0 if it has none.
    open: Vec<u32>,
    keys: Numbering,
    longest: Vec<LongestList>,
    ok: usize,
    failed: usize,
    /// Whether anything was read.
    seen: bool,
    verbs: [bool; 3],
}

impl BlockAssembler for Transactions {
    type LineScanner = TransactionScanner;

    fn push(&mut self, block: &Block<TransactionScanner>, before: &Entries) -> Option<()> {
        for (entry, line) in (before.count()..).zip(&block.lines) {
            let Some(line) = line else { continue };
            let steps = &block.line_scanner.steps[line.steps.start as usize..line.steps.end as usize];
            match line.kind {
                EntryType::Invoke => self.invoke(entry, line.process, steps)?,
                EntryType::Complete(outcome) => {
                    self.complete(entry, line.process, outcome, steps, &block.line_scanner.elements)?
                }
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
        for Micro { verb, key, operand } in steps {
            let key = self.key(*key)?;
            self.verbs[*verb as usize] = true;
            let action = match (verb, operand) {
                (Verb::Read, Operand::One(NIL)) => StepAction::Unseen,
                (Verb::Write, Operand::One(value)) if *value != NIL => StepAction::Write(*value),
                (Verb::Append, Operand::One(value)) if *value != NIL => StepAction::Append(*value),
                _ => return None,
            };
            self.history.steps.push(Step { key, what: action });
        }
        let completed = OPEN;
        let outcome = Outcome::Info;
        self.history.transactions.push(Transaction { process, first, invoked, completed, outcome });
        Some(())
    }

    /// The number of a key.
    #[inline]
    fn key(&mut self, key: u32) -> Option<u32> {
        let number = self.keys.number(key);
        self.longest.resize(self.keys.len(), LongestList::default());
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
        let step_count = self.history.steps(at).len();
        if outcome != Outcome::Ok && steps.is_empty() {
            // The completion carries only an error.
            self.failed += usize::from(outcome == Outcome::Fail);
            return Some(());
        }
        if steps.len() != step_count {
            return None;
        }
        for (at, Micro { verb, key, operand }) in (first..).zip(steps) {
            let step = self.history.steps[at];
            if self.keys.value(step.key) != *key {
                return None;
            }
            let action = match (step.what, verb, operand) {
                (StepAction::Write(value), Verb::Write, Operand::One(same)) if value == *same => continue,
                (StepAction::Append(value), Verb::Append, Operand::One(same)) if value == *same => continue,
                (StepAction::Unseen, Verb::Read, Operand::One(NIL)) if outcome != Outcome::Ok => continue,
                (StepAction::Unseen, Verb::Read, Operand::One(value)) if outcome == Outcome::Ok => {
                    StepAction::Read(*value)
                }
                (StepAction::Unseen, Verb::Read, Operand::List(range)) if outcome == Outcome::Ok => {
                    self.list(step.key, &elements[range.start as usize..range.end as usize])?
                }
                _ => return None,
            };
            self.seen = true;
            self.history.steps[at].what = action;
        }
        self.ok += usize::from(outcome == Outcome::Ok);
        self.failed += usize::from(outcome == Outcome::Fail);
        Some(())
    }

    /// Stores a list read. Most are prefixes or extensions of the key's longest list, and share its storage.
    #[inline]
    fn list(&mut self, key: u32, list: &[u32]) -> Option<StepAction> {
        let all = &mut self.history.elements;
        let LongestList { from, length, capacity } = self.longest[key as usize];
        let known = &all[from as usize..(from + length) as usize];
        let new = list.len() as u32;
        if list.contains(&NIL) {
            return None;
        }
        if known.starts_with(list) {
            return Some(StepAction::List { from, length: new });
        }
        if new > length && new <= capacity && list.starts_with(known) {
            let start = from as usize;
            all[start + length as usize..start + list.len()].copy_from_slice(&list[length as usize..]);
            self.longest[key as usize].length = new;
            return Some(StepAction::List { from, length: new });
        }
        let from = u32::try_from(all.len()).ok()?;
        all.extend_from_slice(list);
        if new > length {
            // Doubling the capacity keeps the amortized copies per element constant.
            all.resize(all.len() + list.len(), NIL);
            self.longest[key as usize] = LongestList { from, length: new, capacity: new * 2 };
        }
        Some(StepAction::List { from, length: new })
    }

    /// `None` if the history needs the general reader.
    pub(super) fn finish(mut self, format: Format, entries: Entries) -> Option<PackedParts> {
        let [read, write, append] = self.verbs;
        // `History` has no line numbers of its own, and holds either lists or registers.
        if !entries.are_lines() || write == append || !read || !self.seen {
            return None;
        }
        self.history.keys = self.keys.into_values();
        let operations = self.history.transactions.len();
        let counts = Counts::new(operations, self.ok, self.failed, self.processes.len(), 0);
        let update = if append { StepAction::Append(1) } else { StepAction::Write(1) };
        let sample = entries.header(format, vec![example(update)]);
        Some(PackedParts::transactions(self.history, sample, counts, entries))
    }
}

/// A transaction with a read and an update, from which the model can be inferred.
pub(super) fn example(update: StepAction) -> duress_core::history::Operation {
    let steps = [StepAction::Unseen, update].map(|action| Step { key: 0, what: action }).to_vec();
    let example = Transaction { process: 0, first: 0, invoked: 0, completed: 1, outcome: Outcome::Ok };
    History { transactions: vec![example], steps, elements: Vec::new(), keys: vec![1] }.operation(0)
}
