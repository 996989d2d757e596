//! Reads register transactions that have session order but no timestamps, as weak-isolation checkers store them:
//!
//! - Plume and PolySI: one `w(key,value,session,transaction)` per micro-operation. Transaction -1 is aborted; `?`, a
//!   Duress extension, is indeterminate.
//! - AWDIT's tests: `w key value`, with a line of `-` between transactions and one of `=` between sessions.
//!
//! A read of zero observes the initial state, unless zero is written to that key.

use std::collections::{HashMap, HashSet};
use std::io::Read;

use duress_core::history::syntax::SyntaxError;
use duress_core::history::{
    Conventions, Format, Function, ImportMetadata, Imported, Moment, Op, Operation, Outcome, Process, Value,
};

use crate::error::ReadError;
use crate::input::source::Source;

/// The remark on reads of the initial state.
pub(crate) const INITIAL_READS: &str = "reads of 0 with no matching write, treated as reads of the initial state";

/// One micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) writes: bool,
    pub(crate) key: i128,
    pub(crate) value: i128,
}

/// A line of Plume's.
struct Line<'t> {
    step: Step,
    session: u64,
    transaction: &'t str,
}

/// Whether a line is one of Plume's, or of AWDIT's tests.
pub(crate) fn format_of(line: &str) -> Option<Format> {
    match () {
        () if plume(line).is_some() => Some(Format::Plume),
        () if step(line).is_some() => Some(Format::Sessions),
        () => None,
    }
}

fn plume(line: &str) -> Option<Line<'_>> {
    let (writes, rest) = kind(line)?;
    let mut parts = rest.trim_start().strip_prefix('(')?.strip_suffix(')')?.split(',').map(str::trim);
    let mut next = || parts.next();
    let key = next()?;
    let value = next()?;
    let session = next()?;
    let transaction = next()?;
    let step = Step { writes, key: word(key)?, value: word(value)? };
    let known = transaction == "?" || word(transaction).is_some();
    (known && next().is_none()).then_some(Line { step, session: session.parse().ok()?, transaction })
}

fn step(line: &str) -> Option<Step> {
    let (writes, rest) = kind(line)?;
    let mut words = rest.starts_with(char::is_whitespace).then(|| rest.split_whitespace())?;
    let key = word(words.next()?)?;
    let value = word(words.next()?)?;
    words.next().is_none().then_some(Step { writes, key, value })
}

/// A 64-bit number, signed or unsigned.
fn word(text: &str) -> Option<i128> {
    text.parse().ok().filter(|number| (i64::MIN.into()..=u64::MAX.into()).contains(number))
}

fn integer(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Number(number.to_string().into()), Value::Int)
}

fn kind(line: &str) -> Option<(bool, &str)> {
    let rest = line.strip_prefix('r').map(|rest| (false, rest));
    rest.or_else(|| line.strip_prefix('w').map(|rest| (true, rest)))
}

/// A transaction as far as it was read.
struct Transaction {
    session: u64,
    outcome: Outcome,
    line: usize,
    steps: Vec<Step>,
}

pub(crate) fn read<R: Read>(source: &mut Source<R>, format: Format) -> Result<Imported, ReadError> {
    let mut transactions: Vec<Transaction> = Vec::new();
    // Maps a session and transaction ID to the transaction's index.
    let mut named: HashMap<(u64, i128), usize> = HashMap::new();
    let mut session = 0;
    let mut open = false;
    while let Some((start, end)) = source.line()? {
        let line = source.window()[start..end].trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (found, session, place) = if format == Format::Sessions {
            if line.chars().all(|c| c == '-') || line.chars().all(|c| c == '=') {
                session += u64::from(line.starts_with('='));
                open = false;
                continue;
            }
            let last = transactions.len().wrapping_sub(usize::from(std::mem::replace(&mut open, true)));
            (step(line), session, Some((last, Outcome::Ok)))
        } else {
            let found = plume(line);
            let mut place = |(session, name)| *named.entry((session, name)).or_insert(transactions.len());
            let at = found.as_ref().map(|line| match word(line.transaction) {
                // Aborted transactions have no IDs, so each line is a separate one.
                Some(-1) => (transactions.len(), Outcome::Fail),
                Some(name) => (place((line.session, name)), Outcome::Ok),
                None => (place((line.session, i128::MIN)), Outcome::Info),
            });
            (found.as_ref().map(|line| line.step), found.map_or(0, |line| line.session), at)
        };
        let (Some(step), Some((at, outcome))) = (found, place) else {
            let wanted = match format {
                Format::Sessions => "r KEY VALUE, w KEY VALUE, or a line of - or =",
                _ => "r(KEY,VALUE,SESSION,TRANSACTION) or w(KEY,VALUE,SESSION,TRANSACTION)",
            };
            return Err(source.locate(SyntaxError::new(start, format!("expected {wanted}, with integer fields"))));
        };
        if at == transactions.len() {
            let line = source.position(start).line;
            transactions.push(Transaction { session, outcome, line, steps: Vec::new() });
        }
        transactions[at].steps.push(step);
    }
    Ok(imported(transactions, format))
}

fn imported(transactions: Vec<Transaction>, format: Format) -> Imported {
    let mut account = ImportMetadata::default();
    let zeros: HashSet<i128> = transactions
        .iter()
        .flat_map(|transaction| &transaction.steps)
        .filter(|step| step.writes && step.value == 0)
        .map(|step| step.key)
        .collect();
    let entries = transactions.len() as u64;
    let mut operations = Vec::with_capacity(transactions.len());
    for (index, Transaction { session, outcome, line, steps }) in (0..).zip(transactions) {
        let mut observed = |step: &Step| match step.value {
            0 if !step.writes && !zeros.contains(&step.key) => {
                account.remark(INITIAL_READS, line);
                Value::Nil
            }
            value => integer(value),
        };
        let micro = |step: &Step, value| {
            Value::Vector(vec![Value::keyword(if step.writes { "w" } else { "r" }), integer(step.key), value])
        };
        let requested =
            steps.iter().map(|step| micro(step, if step.writes { integer(step.value) } else { Value::Nil }));
        let value = Value::Vector(requested.collect());
        let result = (outcome == Outcome::Ok)
            .then(|| Value::Vector(steps.iter().map(|step| micro(step, observed(step))).collect()));
        operations.push(Operation {
            process: Process(session),
            client: None,
            op: Op { f: Function::Txn, key: None, value },
            result,
            invoked: Moment { index, time_ns: None, line },
            completed: None,
            outcome,
            error: None,
            node: None,
            term: None,
            committed: None,
        });
    }
    Imported {
        format,
        conventions: Conventions::for_format(format),
        operations,
        nemesis: Vec::new(),
        entries,
        independent: false,
        events: Vec::new(),
        truncated: false,
        account,
    }
}
