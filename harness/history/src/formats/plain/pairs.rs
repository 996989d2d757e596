//! Puts the lines of a plain history together, and gives up where anything about them is to be said.

use super::block::{Block, Lines, Order, Together};
use super::part::Indexed;
use super::scan::{Layout, Line, NIL, Said, Scanned, Scanner, What};
use super::{Kind, Moment, Numbers, Op, Operation as Example, Outcome, Plain, Value, examples};
use crate::Function;
use crate::formats::{Format, NilRead};
use crate::registers::{Action, History, Operation, PENDING};

/// Processes and keys have numbers below this; more are not plain.
pub(super) const MOST: usize = 1 << 22;

/// Entries have places below this.
pub(super) const ENTRIES: u32 = 1 << 31;

/// Lines of registers need nothing beside themselves.
#[derive(Default)]
pub(super) struct OfRegisters;

impl Lines for OfRegisters {
    type Line = Line;

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, layout: &mut Layout) -> Option<Scanned<Line>> {
        scanner.register(layout)
    }
}

/// What is known of a process.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Process {
    Unknown,
    Idle,
    /// It has this operation in progress.
    Busy(u32),
}

/// The lines so far.
#[derive(Default)]
pub(super) struct Pairs {
    operations: Vec<Operation>,
    processes: Vec<Process>,
    /// The number of each key, one higher; 0 is none.
    keys: Vec<u32>,
    known_keys: u32,
    /// What each entry is.
    index: Vec<Indexed>,
    /// Whether keys stand in values, or beside them.
    within: Option<bool>,
    beside: Option<bool>,
    entries: u32,
    order: Order,
    ok: usize,
    failed: usize,
    others: usize,
    reads: bool,
    writes: bool,
    cas: bool,
}

/// The key of operations that tell nothing.
const GONE: u32 = u32::MAX;

/// What pairing came to.
pub(super) struct Paired {
    pub(super) history: History,
    pub(super) entries: u32,
    pub(super) within: bool,
    pub(super) operations: usize,
    pub(super) ok: usize,
    pub(super) failed: usize,
    pub(super) processes: usize,
    pub(super) keys: usize,
    pub(super) index: Vec<Indexed>,
    /// Keys of which something is known.
    pub(super) parts: usize,
    pub(super) silent: usize,
    pub(super) others: usize,
    /// Which functions there are.
    pub(super) functions: Vec<Function>,
}

/// Whether all say the same.
fn agrees(all: &mut Option<bool>, one: bool) -> Option<()> {
    (*all.get_or_insert(one) == one).then_some(())
}

impl Together for Pairs {
    type Lines = OfRegisters;

    fn push(&mut self, block: &Block<OfRegisters>) -> Option<()> {
        self.order = self.order.then(block.order)?;
        for line in &block.lines {
            if let Some(line) = line {
                match line.kind {
                    Kind::Invoke => self.invoke(line)?,
                    Kind::Complete(outcome) => self.complete(line, outcome)?,
                }
            } else {
                self.others += 1;
                self.index.push(Indexed::OTHER);
            }
            self.entries += 1;
        }
        (self.entries < ENTRIES).then_some(())
    }
}

impl Pairs {
    #[inline]
    fn invoke(&mut self, line: &Line) -> Option<()> {
        let (within, key, action) = match (line.what, line.said) {
            (What::Read, Said::Nil) => (false, NIL, Action::Read(NIL)),
            (What::Read, Said::Two(key, NIL)) => (true, key, Action::Read(NIL)),
            (What::Write, Said::Nil) => (false, NIL, Action::Write(NIL)),
            (What::Write, Said::One(value)) => (false, NIL, Action::Write(value)),
            (What::Write, Said::Two(key, value)) => (true, key, Action::Write(value)),
            (What::Cas, Said::Two(from, to)) => (false, NIL, Action::Cas { from, to }),
            (What::Cas, Said::Three(key, from, to)) => (true, key, Action::Cas { from, to }),
            _ => return None,
        };
        agrees(&mut self.within, within)?;
        agrees(&mut self.beside, line.key.is_some())?;
        let key = match (within, line.key) {
            (true, None) if key != NIL => self.key(key)?,
            (false, Some(key)) => self.key(key)?,
            (false, None) => 0,
            _ => return None,
        };
        match line.what {
            What::Read => self.reads = true,
            What::Write => self.writes = true,
            What::Cas => self.cas = true,
        }
        let process = line.process as usize;
        if process >= self.processes.len() {
            if process >= MOST {
                return None;
            }
            self.processes.resize((process + 1).next_power_of_two(), Process::Unknown);
        }
        let busy = Process::Busy(self.operations.len() as u32);
        if let Process::Busy(_) = std::mem::replace(&mut self.processes[process], busy) {
            return None;
        }
        self.index.push(Indexed::invocation(key));
        self.operations.push(Operation { key, action, invoked: self.entries, returned: PENDING });
        Some(())
    }

    /// The number of a key.
    #[inline]
    fn key(&mut self, key: u32) -> Option<u32> {
        let at = key as usize;
        if at >= self.keys.len() {
            if at >= MOST {
                return None;
            }
            self.keys.resize((at + 1).next_power_of_two(), 0);
        }
        if self.keys[at] == 0 {
            self.known_keys += 1;
            self.keys[at] = self.known_keys;
        }
        Some(self.keys[at] - 1)
    }

    #[inline]
    fn complete(&mut self, line: &Line, outcome: Outcome) -> Option<()> {
        let process = self.processes.get_mut(line.process as usize)?;
        let Process::Busy(at) = std::mem::replace(process, Process::Idle) else { return None };
        let asked = self.operations[at as usize];
        self.index.push(Indexed::completion(asked.key));
        let within = self.within == Some(true);
        // What stands in the completion's value besides the key.
        let (key, said) = match (within, line.said) {
            (_, Said::Nil) => (None, Said::Nil),
            (true, Said::Two(key, NIL)) => (Some(key), Said::Nil),
            (true, Said::Two(key, value)) => (Some(key), Said::One(value)),
            (true, Said::Three(key, from, to)) => (Some(key), Said::Two(from, to)),
            (false, said) => (None, said),
            (true, Said::One(_)) => return None,
        };
        for key in key.into_iter().chain(line.key) {
            if self.keys.get(key as usize) != Some(&(asked.key + 1)) {
                return None;
            }
        }
        let (what, repeated) = match asked.action {
            Action::Read(_) => (What::Read, false),
            Action::Write(NIL) => (What::Write, said == Said::Nil),
            Action::Write(value) => (What::Write, said == Said::One(value)),
            Action::Cas { from, to } => (What::Cas, said == Said::Two(from, to)),
            Action::Differs(_) => return None,
        };
        if what != line.what {
            return None;
        }
        let operation = &mut self.operations[at as usize];
        match (outcome, what, said) {
            (Outcome::Ok, What::Read, Said::One(value)) => {
                (operation.action, operation.returned) = (Action::Read(value), self.entries);
            }
            // `finish` discards it if the format's convention says so.
            (Outcome::Ok, What::Read, Said::Nil) => operation.returned = self.entries,
            (Outcome::Ok, What::Write | What::Cas, _) if repeated || said == Said::Nil => {
                operation.returned = self.entries;
            }
            (Outcome::Fail, ..) | (Outcome::Info, What::Read, _) => operation.key = GONE,
            (Outcome::Info, ..) if repeated || said == Said::Nil => {}
            _ => return None,
        }
        self.ok += usize::from(outcome == Outcome::Ok);
        self.failed += usize::from(outcome == Outcome::Fail);
        Some(())
    }

    /// What came of it; `None` if it was not plain after all.
    pub(super) fn finish(mut self, nil_read: NilRead) -> Option<Paired> {
        if self.order.contradicts() {
            return None;
        }
        let operations = self.operations.len();
        let mut seen = vec![false; self.known_keys.max(1) as usize];
        self.operations.retain(|operation| {
            let unseen = operation.returned == PENDING && matches!(operation.action, Action::Read(_));
            let discarded = nil_read == NilRead::Unknown && operation.action == Action::Read(NIL);
            let tells = operation.key != GONE && !unseen && !discarded;
            if tells {
                seen[operation.key as usize] = true;
            }
            tells
        });
        // Where nobody has looked nothing can be judged; and who looks tells where keys are.
        let looked =
            |operation: &Operation| operation.returned != PENDING && !matches!(operation.action, Action::Write(_));
        let has_value = |operation: &Operation| !matches!(operation.action, Action::Read(NIL) | Action::Write(NIL));
        if !self.operations.iter().any(looked) || !self.operations.iter().any(has_value) {
            return None;
        }
        Some(Paired {
            silent: operations - self.operations.len(),
            others: self.others,
            history: History { operations: self.operations, keys: self.known_keys.max(1), initial: NIL },
            entries: self.entries,
            within: self.within == Some(true),
            operations,
            ok: self.ok,
            failed: self.failed,
            processes: self.processes.iter().filter(|process| **process != Process::Unknown).count(),
            keys: self.known_keys as usize,
            index: self.index,
            parts: seen.into_iter().filter(|seen| *seen).count(),
            functions: [(self.reads, Function::Read), (self.writes, Function::Write), (self.cas, Function::Cas)]
                .into_iter()
                .filter_map(|(there, function)| there.then_some(function))
                .collect(),
        })
    }
}

impl Paired {
    /// The same with an example of each kind of operation.
    pub(super) fn plain(self, format: Format) -> Plain {
        let keyed = self.keys > 0;
        let moment = Moment { index: 0, time_ns: None, line: 1 };
        let example = |f: Function| Example {
            process: crate::Process(0),
            client: None,
            // What values look like is the same in all: whole numbers.
            result: Some(Value::Int(0)),
            op: Op {
                key: keyed.then_some(Value::Int(0)),
                value: if f.reads() { Value::Nil } else { Value::Int(0) },
                f,
            },
            invoked: moment,
            completed: Some(moment),
            outcome: Outcome::Ok,
            error: None,
            node: None,
            term: None,
            committed: None,
        };
        Plain {
            examples: examples(format, self.entries, self.within, self.functions.into_iter().map(example).collect()),
            history: Numbers::Registers(self.history),
            operations: [self.operations, self.ok, self.failed],
            processes: self.processes,
            keys: self.keys,
            index: self.index,
            parts: self.parts,
            silent: self.silent,
            others: self.others,
        }
    }
}
