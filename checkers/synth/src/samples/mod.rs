//! The operations and anomalies of each model.

mod containers;
mod counter;
mod kv;
mod locks;
mod log;
mod registers;
mod set;

use duress_core::history::{Function, Value};
use duress_linearizability::models;

use self::containers::Containers;
use self::counter::Counters;
use self::kv::KeyValue;
use self::locks::Locks;
use self::log::Logs;
use self::registers::{MultiRegisters, Registers};
use self::set::Sets;
use crate::AnomalyInfo;
use crate::client::ErasedSampler;

/// Every sample, in the order of [`duress_linearizability::all`].
pub(crate) const ALL: &[&dyn ErasedSampler] = &[
    &Registers { cas: false },
    &Registers { cas: true },
    &MultiRegisters,
    &Locks(models::locks::Discipline::Anyone),
    &Locks(models::locks::Discipline::Holder),
    &Locks(models::locks::Discipline::Reentrant),
    &Locks(models::locks::Discipline::Fenced),
    &Counters,
    &Sets,
    &Containers(models::containers::Discipline::Queue),
    &Containers(models::containers::Discipline::Stack),
    &Containers(models::containers::Discipline::Priority),
    &Logs,
    &KeyValue,
];

fn other(name: &str) -> Function {
    Function::Other(name.into())
}

/// A register's value; zero is nil.
fn value(number: u32) -> Value {
    if number == 0 { Value::Nil } else { Value::Int(number.into()) }
}

/// [`PHANTOM_VALUE`](crate::client::PHANTOM_VALUE) as a number of the size that most objects hold.
const PHANTOM_NUMBER: u32 = u32::MAX - 1;

const STALE: AnomalyInfo = ("stale-read", "a read returns an overwritten value");
const LOST_WRITE: AnomalyInfo = ("lost-write", "an acknowledged write is lost");
const PHANTOM: AnomalyInfo = ("phantom", "a read returns a value that was never written");
