//! Scans Plume text, `w(key,value,session,transaction)`, into [`History`]. The `sessions` module defines its meaning.

use std::collections::HashMap;

use duress_core::history::packed::{Counts, Entries};
use duress_core::history::transactions::{History, NIL, OPEN, Step, StepAction, Transaction};
use duress_core::history::{Format, ImportNote, Outcome};

use super::block::{Block, BlockAssembler, LineScanner};
use super::numbering::Numbering;
use super::scan::{Content, Layout, Scanned, Scanner, VALUE_LIMIT};
use super::{PackedParts, txns};
use crate::readers::sessions;

/// The encoded value 0.
const ZERO: u32 = 1;

/// The id of transaction `?`, whose outcome is unknown.
const INDETERMINATE: u32 = u32::MAX - 1;

/// The id of transaction `-1`. Each of its lines is an aborted transaction of its own.
const ABORTED: u32 = u32::MAX;

/// One micro-operation, with its key and value encoded.
pub(super) struct Line {
    writes: bool,
    key: u32,
    value: u32,
    session: u32,
    id: u32,
}

/// Scans lines of Plume text.
pub(super) struct PlumeScanner;

impl LineScanner for PlumeScanner {
    type Line = Line;

    fn new(_: Format) -> Self {
        PlumeScanner
    }

    #[inline]
    fn line(&mut self, scanner: &mut Scanner<'_>, _: &mut Layout, _: &mut Entries) -> Option<Scanned<Line>> {
        if scanner.eat(b"#") {
            return scanner.rest_of_line().map(|_| Scanned::untimed(Content::Nothing));
        }
        let writes = scanner.eat(b"w(");
        (writes || scanner.eat(b"r(")).then_some(())?;
        let key = field(scanner)? + 1;
        let value = field(scanner)? + 1;
        let session = field(scanner)?;
        let id = match () {
            () if scanner.eat(b"-1") => ABORTED,
            () if scanner.eat(b"?") => INDETERMINATE,
            () => number(scanner)?,
        };
        let line = Line { writes, key, value, session, id };
        (scanner.eat(b")") && skip_spaces(scanner).is_at_end_of_line()).then(|| Scanned::untimed(Content::Client(line)))
    }
}

#[inline(always)]
fn skip_spaces<'s, 't>(scanner: &'s mut Scanner<'t>) -> &'s mut Scanner<'t> {
    while scanner.eat(b" ") {}
    scanner
}

#[inline(always)]
fn number(scanner: &mut Scanner<'_>) -> Option<u32> {
    scanner.integer().filter(|number| *number < VALUE_LIMIT).map(|number| number as u32)
}

/// A number and the comma behind it.
#[inline(always)]
fn field(scanner: &mut Scanner<'_>) -> Option<u32> {
    let number = number(scanner)?;
    scanner.eat(b",").then_some(())?;
    skip_spaces(scanner);
    Some(number)
}

/// The transactions so far.
#[derive(Default)]
pub(super) struct Plume {
    /// Its steps are in the order of the text until [`Plume::group_steps`].
    history: History,
    keys: Numbering,
    sessions: Numbering,
    /// For each session: ids and their transactions, as long as the ids ascend. They usually do, which avoids hashing.
    ascending: Vec<Vec<(u32, u32)>>,
    /// The other transactions, by session and id.
    unordered: HashMap<(u32, u32), u32>,
    /// Runs of adjacent lines of one transaction: the transaction and the first step.
    runs: Vec<(u32, u32)>,
    /// The session, id and outcome of the last line.
    last: Option<(u32, u32, Outcome)>,
    /// The keys to which 0 is written.
    written_zero: Vec<u32>,
}

impl BlockAssembler for Plume {
    type LineScanner = PlumeScanner;

    fn push(&mut self, block: &Block<PlumeScanner>, before: &Entries) -> Option<()> {
        for (entry, line) in (0..).zip(block.lines.iter().flatten()) {
            let outcome = match self.last {
                Some((session, id, outcome)) if (session, id) == (line.session, line.id) && id != ABORTED => outcome,
                _ => self.start_run(line, before.breaks() + block.entries.line(entry)),
            };
            let key = self.keys.number(line.key);
            if line.writes && line.value == ZERO {
                self.written_zero.push(key);
            }
            let action = match (line.writes, outcome) {
                (true, _) => StepAction::Write(line.value),
                (false, Outcome::Ok) => StepAction::Read(line.value),
                (false, _) => StepAction::Unseen,
            };
            self.history.steps.push(Step { key, what: action });
        }
        Some(())
    }
}

impl Plume {
    /// Finds or creates the transaction of a line, and returns its outcome. `invoked` is the line's number, from 0.
    fn start_run(&mut self, line: &Line, invoked: u32) -> Outcome {
        let session = self.sessions.number(line.session) as usize;
        self.ascending.resize(self.sessions.len(), Vec::new());
        let ids = &mut self.ascending[session];
        let new = self.history.transactions.len() as u32;
        let (transaction, outcome) = match line.id {
            ABORTED => (new, Outcome::Fail),
            INDETERMINATE => (*self.unordered.entry((line.session, line.id)).or_insert(new), Outcome::Info),
            id if ids.last().is_none_or(|(last, _)| *last < id) => {
                ids.push((id, new));
                (new, Outcome::Ok)
            }
            id => match ids.binary_search_by_key(&id, |(id, _)| *id) {
                Ok(at) => (ids[at].1, Outcome::Ok),
                Err(_) => (*self.unordered.entry((line.session, id)).or_insert(new), Outcome::Ok),
            },
        };
        let process = line.session;
        let first = self.history.steps.len() as u32;
        if transaction == new {
            self.history.transactions.push(Transaction { process, first, invoked, completed: OPEN, outcome });
        }
        self.runs.push((transaction, first));
        self.last = Some((line.session, line.id, outcome));
        outcome
    }

    /// Makes the steps of each transaction adjacent, if lines of transactions were interleaved.
    fn group_steps(&mut self) {
        let History { transactions, steps, .. } = &mut self.history;
        if self.runs.len() == transactions.len() {
            return;
        }
        let ends = self.runs.iter().skip(1).map(|(_, first)| *first).chain([steps.len() as u32]);
        let mut runs: Vec<_> = self.runs.iter().zip(ends).map(|((owner, first), end)| (*owner, *first, end)).collect();
        runs.sort_unstable();
        let mut grouped = Vec::with_capacity(steps.len());
        for (transaction, runs) in transactions.iter_mut().zip(runs.chunk_by(|a, b| a.0 == b.0)) {
            transaction.first = grouped.len() as u32;
            runs.iter().for_each(|(_, first, end)| grouped.extend_from_slice(&steps[*first as usize..*end as usize]));
        }
        *steps = grouped;
    }

    /// Turns reads of 0 into reads of the initial state, except on keys to which 0 is written.
    fn resolve_zeros(&mut self) -> Option<ImportNote> {
        let mut is_written = vec![false; self.keys.len()];
        self.written_zero.iter().for_each(|key| is_written[*key as usize] = true);
        let mut count = 0;
        let mut first = None;
        for (at, step) in (0..).zip(&mut self.history.steps) {
            if step.what == StepAction::Read(ZERO) && !is_written[step.key as usize] {
                step.what = StepAction::Read(NIL);
                count += 1;
                first = first.or(Some(at));
            }
        }
        let first: u32 = first?;
        let transactions = &self.history.transactions;
        let reader = transactions[transactions.partition_point(|transaction| transaction.first <= first) - 1];
        Some(ImportNote { what: sessions::INITIAL_READS.into(), count, line: reader.invoked as usize + 1 })
    }

    /// `None` if there is no transaction.
    pub(super) fn finish(mut self) -> Option<PackedParts> {
        self.last?;
        self.group_steps();
        let entries = Entries::default();
        let mut sample = entries.header(Format::Plume, vec![txns::example(StepAction::Write(1))]);
        sample.account.remarks.extend(self.resolve_zeros());
        let transactions = &self.history.transactions;
        sample.entries = transactions.len() as u64;
        let ended = |outcome| transactions.iter().filter(|transaction| transaction.outcome == outcome).count();
        let ok = ended(Outcome::Ok);
        let failed = ended(Outcome::Fail);
        let counts = Counts::new(transactions.len(), ok, failed, self.sessions.len(), 0);
        self.history.keys = self.keys.into_values();
        Some(PackedParts::transactions(self.history, sample, counts, entries))
    }
}
