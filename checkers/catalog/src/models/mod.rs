//! What any history can be judged against, by name.
//!
//! A model is a [`Judge`] of histories whoever made them, values as they were written.
//! `duress check PATH --model NAME` finds it in [`all`]; adding one means a module here and a line
//! there. [`crate::all`] has the judges of whole runs besides. Operations that a model has no meaning for make the report unknown, with the
//! line of the first of them: they are never passed over in silence.
//!
//! Linearizable objects are [`object::Object`]s: a sequential specification, and how operations of
//! histories are read as calls of it.

pub mod containers;
mod core;
pub mod counter;
mod etcd;
mod excerpt;
pub mod forward;
mod judgements;
pub mod kv;
pub mod locks;
pub mod log;
mod monitor;
pub mod multi_register;
mod object;
mod proofs;
pub mod registers;
pub mod set;
pub mod transactions;
mod values;
pub mod versioned;

use duress_core::history::{Operation, Value};

use self::containers::Containers;
use self::locks::Locks;
use self::object::Linearizable;
use self::transactions::Transactions;
use crate::{Judge, Report, Run};

/// Every model, in the order in which they are listed.
#[inline(never)]
pub fn all() -> &'static [&'static dyn Judge] {
    ALL
}

// No static: all that one leads to would be compiled once more for this crate's unit tests, which takes minutes.
const ALL: &[&dyn Judge] = &[
    &registers::Judged(registers::Registers { cas: false }),
    &registers::Judged(registers::Registers { cas: true }),
    &Linearizable(versioned::VersionedRegisters),
    &Linearizable(multi_register::MultiRegisters),
    &Linearizable(Locks(locks::Discipline::Anyone)),
    &Linearizable(Locks(locks::Discipline::Holder)),
    &Linearizable(Locks(locks::Discipline::Reentrant)),
    &Linearizable(Locks(locks::Discipline::Fenced)),
    &Linearizable(counter::Counters),
    &Linearizable(set::Sets),
    &Linearizable(Containers(containers::Discipline::Queue)),
    &Linearizable(Containers(containers::Discipline::Stack)),
    &Linearizable(Containers(containers::Discipline::Priority)),
    &Linearizable(Containers(containers::Discipline::Greatest)),
    &Linearizable(Containers(containers::Discipline::Deque)),
    &Linearizable(Containers(containers::Discipline::Bag)),
    &Linearizable(log::Logs),
    &Linearizable(kv::KeyValue),
    &etcd::Etcd,
    &Transactions { kind: duress_isolation::Kind::ListAppend, level: None },
    &Transactions { kind: duress_isolation::Kind::Register, level: None },
    &transactions::Sets,
    &judgements::SET_FINAL,
    &judgements::SET_FULL,
    &judgements::COUNTER_BOUNDS,
    &judgements::PN_COUNTER,
    &judgements::TOTAL_QUEUE,
    &judgements::EXACTLY_ONCE_QUEUE,
    &judgements::UNIQUE_IDS,
    &judgements::ECHO,
    &judgements::CONSENSUS,
    &judgements::KAFKA,
    &judgements::BANK,
    &judgements::BANK_OVERDRAFT,
    &judgements::BANK_BOUNDS,
    &judgements::LONG_FORK,
    &judgements::COMMENTS,
    &judgements::G2,
    &judgements::SEMAPHORE,
    &judgements::RW_LOCK,
    &judgements::MUTEX_FAIR,
    &judgements::READ_YOUR_WRITES,
    &judgements::MONOTONIC_READS,
    &judgements::MONOTONIC_WRITES,
    &judgements::WRITES_FOLLOW_READS,
    &judgements::SESSION,
    &judgements::CAUSAL_REGISTER,
    &judgements::CAUSAL,
    &judgements::CAUSAL_PER_KEY,
    &judgements::SEQUENTIAL,
    &judgements::SEQUENTIAL_PER_KEY,
    &judgements::STALENESS,
    &judgements::EXCEPTIONS,
];

/// Judges what a workload asked, without what the harness asked by itself.
fn of_the_workload(history: &Run<'_>, judge: impl FnOnce(&Run<'_>) -> Report) -> Report {
    let without_probes = history.without_probes();
    let own = without_probes.as_ref().map_or(history, |(own, _)| own);
    let mut report = judge(own);
    crate::nil_reads::account(own, &mut report);
    report.cover_operations(own.operations.len());
    if let Some((_, numbers)) = &without_probes {
        report.renumber(numbers);
    }
    report
}

/// The model of a name.
pub fn named(name: &str) -> Option<&'static dyn Judge> {
    all().iter().copied().find(|model| model.name() == name)
}

/// Whether a model has an independent verifier. The linearizability and transaction models do; except for `etcd`,
/// they have an `initial` or `isolation` option.
pub(crate) fn certifies(name: &str) -> bool {
    let verified = [crate::check::INITIAL.name, transactions::ISOLATION.name];
    name == "etcd"
        || named(name).is_some_and(|model| model.options().iter().any(|option| verified.contains(&option.name)))
}

/// An operation that a model doesn't have.
fn cannot<T>(operation: &Operation, known: &str) -> Result<T, String> {
    Err(format!("it is a {}, and only {known} are known", operation.op.f))
}

/// The two values of a cas.
fn pair(operation: &Operation) -> Result<(&Value, &Value), String> {
    match operation.op.value.as_sequence() {
        Some([from, to]) => Ok((from, to)),
        _ => Err(format!("the value of a {}, {}, is not [from to]", operation.op.f, operation.op.value)),
    }
}
