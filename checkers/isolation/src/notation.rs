//! A text notation for small histories, used by tests and planted anomalies.
//!
//! Each line is a transaction: session, start and end times, and steps. `x+1` appends or writes 1 to x. `x=[1 2]` reads
//! a list; for a register, the last element is the value read. After the end time, `!` means aborted and `?`
//! indeterminate.
//!
//! ```text
//! a 0-2: x=[] y+1
//! b 1-3: y=[] x+1
//! ```

use std::collections::BTreeMap;

use crate::history::{
    NONE, Reused, StepOp, Transaction, TransactionHistory, TransactionHistoryBuilder, TransactionKind,
    TransactionOutcome,
};

/// A parsed micro-operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParsedStep {
    /// Writes, or appends, a value to a key.
    Write(String, i64),
    /// Reads these values of a key.
    Read(String, Vec<i64>),
}

/// A parsed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParsedTransaction {
    pub session: String,
    /// The invocation time.
    pub begin: u32,
    /// The completion time.
    pub end: u32,
    pub outcome: TransactionOutcome,
    /// The micro-operations.
    pub steps: Vec<ParsedStep>,
}

/// A line that is not a transaction.
#[derive(Debug, thiserror::Error)]
#[error("{line}: {reason}")]
pub struct NotationError {
    line: String,
    reason: String,
}

/// Reads transactions, and sorts them by their start.
pub fn parse(text: &str) -> Result<Vec<ParsedTransaction>, NotationError> {
    let mut parsed = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        parsed.push(transaction(line).map_err(|reason| NotationError { line: line.into(), reason })?);
    }
    parsed.sort_by_key(|transaction| transaction.begin);
    Ok(parsed)
}

fn transaction(line: &str) -> Result<ParsedTransaction, String> {
    let (head, steps) = line.split_once(':').ok_or("expected a colon")?;
    let (session, times) = head.trim().split_once(' ').ok_or("the times are missing")?;
    let (begin, end) = times.trim().split_once('-').ok_or("expected times as begin-end")?;
    let (end, outcome) = match end.chars().last() {
        Some('!') => (&end[..end.len() - 1], TransactionOutcome::Aborted),
        Some('?') => (&end[..end.len() - 1], TransactionOutcome::Unknown),
        _ => (end, TransactionOutcome::Committed),
    };
    let number = |text: &str| text.trim().parse::<u32>().map_err(|_| format!("{text} is not a time"));
    let value = |text: &str| text.trim().parse::<i64>().map_err(|_| format!("{text} is not a value"));
    let mut parsed = Vec::new();
    let mut rest = steps.trim();
    while !rest.is_empty() {
        let operator = rest.find(['+', '=']).ok_or("expected a step such as x+1 or x=[1 2]")?;
        let key = rest[..operator].trim().to_string();
        let after = &rest[operator + 1..];
        if rest[operator..].starts_with('+') {
            let length = after.find(' ').unwrap_or(after.len());
            parsed.push(ParsedStep::Write(key, value(&after[..length])?));
            rest = after[length..].trim_start();
        } else {
            let inside = after.strip_prefix('[').ok_or("expected a read such as x=[1 2]")?;
            let length = inside.find(']').ok_or("unterminated read")?;
            let values: Result<Vec<i64>, String> = inside[..length].split_whitespace().map(value).collect();
            parsed.push(ParsedStep::Read(key, values?));
            rest = inside[length + 1..].trim_start();
        }
    }
    Ok(ParsedTransaction {
        session: session.to_string(),
        begin: number(begin)?,
        end: number(end)?,
        outcome,
        steps: parsed,
    })
}

/// Interns key names and values as ids.
#[derive(Clone, Debug, Default)]
pub struct NotationInterner {
    keys: BTreeMap<String, u32>,
    versions: BTreeMap<(u32, i64), u32>,
}

impl NotationInterner {
    /// Adds a transaction's steps to a history.
    pub fn steps(
        &mut self,
        builder: &mut TransactionHistoryBuilder,
        kind: TransactionKind,
        transaction: &ParsedTransaction,
    ) {
        for step in &transaction.steps {
            let (ParsedStep::Write(key, _) | ParsedStep::Read(key, _)) = step;
            let key = *self.keys.entry(key.clone()).or_insert_with(|| builder.key());
            let mut version = |builder: &mut TransactionHistoryBuilder, value: i64| {
                *self.versions.entry((key, value)).or_insert_with(|| builder.version(key))
            };
            match (step, kind) {
                (ParsedStep::Write(_, value), _) => {
                    let version = version(builder, *value);
                    builder.step(key, StepOp::Write(version));
                }
                (ParsedStep::Read(..), _) if transaction.outcome != TransactionOutcome::Committed => {
                    builder.step(key, StepOp::Unseen)
                }
                (ParsedStep::Read(_, values), TransactionKind::ListAppend) => {
                    let versions: Vec<u32> = values.iter().map(|value| version(builder, *value)).collect();
                    builder.list(key, &versions);
                }
                (ParsedStep::Read(_, values), TransactionKind::Register) => {
                    let version = values.last().map_or(NONE, |value| version(builder, *value));
                    builder.step(key, StepOp::Read(version));
                }
            }
        }
    }
}

/// The history of some transactions. The error says which value was written twice.
pub fn history(kind: TransactionKind, transaction: &[ParsedTransaction]) -> Result<TransactionHistory, Reused> {
    let mut builder = TransactionHistoryBuilder::new(kind, true);
    let mut names = NotationInterner::default();
    let mut sessions: Vec<&str> = Vec::new();
    for transaction in transaction {
        names.steps(&mut builder, kind, transaction);
        let session = sessions.iter().position(|other| *other == transaction.session).unwrap_or_else(|| {
            sessions.push(&transaction.session);
            sessions.len() - 1
        });
        let completed = if transaction.outcome == TransactionOutcome::Committed { transaction.end } else { NONE };
        builder.end(Transaction {
            session: session as u32,
            end: transaction.outcome,
            invoked: transaction.begin,
            completed,
        });
    }
    builder.finish()
}
