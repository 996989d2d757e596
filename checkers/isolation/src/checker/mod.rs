//! Isolation checkers for transactions on lists, registers and sets.
//!
//! Converts the result of [`crate::decide()`] to a report. [`Settings::isolation`] gives the required levels; the
//! default is the strongest.

mod anomalies;
mod models;
mod report;

use std::borrow::Cow;
use std::time::Duration;

use duress_checker_api::isolation::{ISOLATION, Level, Levels};
use duress_checker_api::unclear::{Property, check_supported};
use duress_checker_api::{Budget, Checker, Deadline, Initial, Reads, Report, Run, Settings, Verdict, text};
use duress_core::history::packed::{NumericHistory, NumericOperations};
use duress_core::history::{Operation, Outcome, Value};
use duress_core::plugin::{Opt, Opts};

use crate::history::TransactionKind;
use crate::packed::read_numbers;
use crate::read::{InvalidTransaction, Read, read_any};
use crate::sets::sets;

pub use duress_checker_api::AnomalyRecord;

pub use self::models::at_level;

/// The checker for each kind of transaction, in listing order.
#[inline(never)]
pub fn all() -> &'static [&'static dyn Checker] {
    const ALL: &[&dyn Checker] = &[
        &TransactionChecker { kind: TransactionKind::ListAppend, level: None },
        &TransactionChecker { kind: TransactionKind::Register, level: None },
        &SetTransactionChecker,
    ];
    ALL
}

/// Checks list or register transactions.
pub struct TransactionChecker {
    /// The data type that the transactions access.
    pub kind: TransactionKind,
    /// The required level, unless the settings override it. `None` means the strongest.
    pub level: Option<Level>,
}

static OPTIONS: &[Opt] = &[ISOLATION];

impl TransactionChecker {
    /// Creates a checker with the level from the [`ISOLATION`] option.
    pub fn from_options(kind: TransactionKind, options: &Opts) -> TransactionChecker {
        TransactionChecker { kind, level: Level::named(options.choice(ISOLATION.name)) }
    }
}

/// Checks set transactions by treating each element as a register.
pub struct SetTransactionChecker;

impl Checker for SetTransactionChecker {
    fn name(&self) -> &'static str {
        "set-add"
    }

    fn about(&self) -> &'static str {
        "isolation (--level) of set transactions: txn [[:add k v] [:r k #{v ...}] ...], with unique elements"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        at_level(options.choice(ISOLATION.name), |level| Box::new(SetCheckerAtLevel(level)))
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        SetCheckerAtLevel(Level::StrictSerializable).check(run, settings)
    }
}

/// [`SetTransactionChecker`] at a level.
struct SetCheckerAtLevel(Level);

impl Checker for SetCheckerAtLevel {
    fn name(&self) -> &'static str {
        SetTransactionChecker.name()
    }

    fn about(&self) -> &'static str {
        SetTransactionChecker.about()
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        check_supported(run, settings, Property::Safety, &|run, settings| {
            let unsupported = |error: InvalidTransaction| unsupported(self.name(), run, &error);
            let deadline = Deadline::after(settings.budget.time);
            let registers = match sets(&run.operations) {
                Ok(registers) => registers,
                Err(error) => return unsupported(error),
            };
            let timed = run.operations.iter().any(ended);
            let read = match read_any(&registers, TransactionKind::Register, timed, &|_, _| None) {
                Ok(read) => read.of_sets(),
                Err(error) => return unsupported(error),
            };
            check(self.name(), read, run, settings.isolation.or_default(self.0), settings, deadline)
        })
    }
}

/// Whether an operation was committed at a known moment. Histories that know only sessions have none of these.
fn ended(operation: &Operation) -> bool {
    operation.outcome == Outcome::Ok && operation.completed.is_some()
}

impl Checker for TransactionChecker {
    fn name(&self) -> &'static str {
        match self.kind {
            TransactionKind::ListAppend => "list-append",
            TransactionKind::Register => "rw-register",
        }
    }

    fn about(&self) -> &'static str {
        match self.kind {
            TransactionKind::ListAppend => {
                "isolation (--level) of list transactions: txn [[:append k v] [:r k [v ...]] ...]"
            }
            TransactionKind::Register => "isolation (--level) of register transactions: txn [[:w k v] [:r k v] ...]",
        }
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        at_level(options.choice(ISOLATION.name), |level| Box::new(TransactionChecker { level: Some(level), ..*self }))
    }

    fn supports(&self, initial: &Initial) -> bool {
        match initial {
            Initial::Usual => true,
            Initial::Any => false,
            Initial::Given(_) => self.kind == TransactionKind::Register,
        }
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        check_supported(run, settings, Property::Safety, &|run, settings| self.report(run, settings))
    }
}

/// How long a history with repeated values is searched before the linearizability checker gets its turn.
const FIRST_ATTEMPT: Duration = Duration::from_secs(1);

impl TransactionChecker {
    fn request(&self, settings: &Settings) -> Levels {
        settings.isolation.or_default(self.level.unwrap_or(Level::StrictSerializable))
    }

    fn report(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        let timed = run.operations.iter().any(ended);
        let initial = |object: Option<&Value>, key: &Value| match (settings.initial.value_for(object)?, object) {
            (by_key @ Value::Map(_), Some(_)) => Initial::Given(by_key.clone()).value_for(Some(key)).cloned(),
            (value, Some(_)) => Some(value.clone()),
            (_, None) => settings.initial.value_for(Some(key)).cloned(),
        };
        let read = match read_any(&run.operations, self.kind, timed, &initial) {
            Ok(read) => read,
            Err(error) => return unsupported(self.name(), run, &error),
        };
        let attempt = |read, deadline| check(self.name(), read, run, self.request(settings), settings, deadline);
        if self.kind == TransactionKind::Register
            && read.has_repeats()
            && timed
            && run.operations.iter().all(is_linearizable_input)
        {
            let first = attempt(read.clone(), Deadline::after(FIRST_ATTEMPT.min(deadline.remaining() / 4)));
            if !first.is_out_of_time() {
                return first;
            }
            if let Some(report) = self.by_linearizability(run, settings, deadline.halfway()) {
                return report;
            }
        }
        attempt(read, deadline)
    }

    /// Strict serializability is linearizability of whole transactions, and that search does not need unique values.
    /// Returns its report if that settles the request.
    fn by_linearizability(&self, run: &Run<'_>, settings: &Settings, deadline: Deadline) -> Option<Report> {
        let budget = Budget { time: deadline.remaining(), ..settings.budget };
        let mut report =
            duress_linearizability::named("multi-register")?.check(run, &Settings { budget, ..settings.clone() });
        let is_exact = self.request(settings) == Levels::single(Level::StrictSerializable);
        let conclusion = match report.verdict {
            Verdict::Valid => "strict-serializable, which implies every other level",
            Verdict::Invalid if is_exact => "not strict-serializable",
            _ => return None,
        };
        let summary = std::mem::replace(&mut report.summary, format!("The transactions are {conclusion}."));
        report
            .explanation
            .insert(0, format!("Values repeat, so the history was checked for linearizability. {summary}"));
        Some(report.renamed(self.name()))
    }
}

/// Whether the `multi-register` model reads an operation as this one does. It has no commit timestamps, and takes
/// `[:read k nil]` for a read with an unknown result.
fn is_linearizable_input(operation: &Operation) -> bool {
    let steps = operation.result.as_ref().unwrap_or(&operation.op.value).as_sequence().unwrap_or_default();
    let is_ambiguous = |step: &Value| matches!(step.as_sequence(), Some([Value::Keyword(verb) | Value::Text(verb), _, Value::Nil]) if verb == "read");
    operation.committed.is_none() && !(operation.outcome == Outcome::Ok && steps.iter().any(is_ambiguous))
}

fn unsupported(name: &str, run: &Run<'_>, error: &InvalidTransaction) -> Report {
    Report::unsupported(name, &run.operations[error.operation].invoked.location(), &error.why)
}

/// Checks the transactions that were read from `run`.
fn check(
    name: &str,
    read: Read<'_>,
    run: &Run<'_>,
    request: Levels,
    settings: &Settings,
    deadline: Deadline,
) -> Report {
    let skipped = read.skipped().first().map(|first| {
        let count = text::count(read.skipped().len(), "operation");
        let first = &run.operations[*first];
        format!("Skipped {count} without micro-operations, such as the {} at {}.", first.op.f, first.invoked.location())
    });
    let operation = |transaction: u32| Cow::Borrowed(&run.operations[transaction as usize]);
    let mut report = report::check(name, read, &operation, request, settings, deadline);
    report.explanation.extend(skipped);
    report
}

/// Maps a transaction index to its operation.
type OperationLookup<'o> = dyn Fn(u32) -> Cow<'o, Operation> + 'o;

/// Examines a history from the fast-path reader, if `name` is the matching transaction checker.
pub fn examine_packed(name: &str, numeric: &NumericHistory, settings: &Settings) -> Option<Report> {
    let NumericOperations::Transactions(history) = &numeric.history else { return None };
    let mut steps = numeric.examples.operations.iter().filter_map(|example| example.op.value.as_sequence()).flatten();
    let is_append = |verb: &Value| matches!(verb, Value::Keyword(verb) | Value::Text(verb) if verb == "append");
    let appends = steps.any(|step| step.as_sequence().and_then(<[Value]>::first).is_some_and(is_append));
    let kind = if appends { TransactionKind::ListAppend } else { TransactionKind::Register };
    let checker = TransactionChecker { kind, level: None };
    if checker.name() != name || settings.initial != Initial::Usual {
        return None;
    }
    let deadline = Deadline::after(settings.budget.time);
    let read = read_numbers(history, kind).ok()?;
    let operation = |transaction: u32| Cow::Owned(history.operation(transaction as usize));
    Some(report::check(name, read, &operation, checker.request(settings), settings, deadline))
}

/// The report of [`examine_packed`], and the operations of the counterexample.
pub fn plain(name: &str, numeric: &NumericHistory, settings: &Settings) -> Option<(Report, Vec<Operation>)> {
    let NumericOperations::Transactions(history) = &numeric.history else { return None };
    let report = examine_packed(name, numeric, settings)?;
    let core = report.core.iter().map(|at| history.operation(*at)).collect();
    Some((report, core))
}
