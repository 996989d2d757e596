//! The acknowledged updates of one stored object, and whether a final read shows them.
//!
//! Nothing here assumes an isolation level or a consistency model. An indeterminate update may take effect at any time
//! or never, and a failed one never does.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::mem::discriminant;

use duress_core::history::{Host, Process, Value};

use super::WriteOrder;

/// Why a final read does not show that the acknowledged updates survived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// No order of the updates explains the result.
    Missing,
    /// The result is an older write, which a weak model may have ordered last.
    OlderWrite,
    /// The balance is wrong, unless the target acknowledges transfers that it declines.
    MaybeDeclined,
    /// The result is not of the kind that was written, so it proves nothing.
    Unreadable,
}

/// A final read that does not show some acknowledged updates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Miss {
    pub(super) cause: Cause,
    /// The operations whose updates are missing, in ascending order. Empty if they cannot be told apart.
    pub(super) updates: Vec<usize>,
    /// How far the read is behind: the number of missing updates, or the distance from the nearest possible sum.
    pub(super) distance: u64,
}

impl Miss {
    fn of(cause: Cause, updates: impl Iterator<Item = usize>) -> Option<Miss> {
        let mut updates: Vec<usize> = updates.collect();
        updates.sort_unstable();
        (!updates.is_empty()).then_some(Miss { cause, distance: updates.len() as u64, updates })
    }

    fn unattributed(cause: Cause) -> Option<Miss> {
        Some(Miss { cause, updates: Vec::new(), distance: 1 })
    }

    fn outside(cause: Cause, sum: i128, (low, high): (i128, i128)) -> Option<Miss> {
        let distance = sum.abs_diff(low).min(sum.abs_diff(high));
        Some(Miss { cause, updates: Vec::new(), distance: distance.try_into().unwrap_or(u64::MAX) })
    }
}

/// An operation that did not fail.
#[derive(Clone, Debug)]
pub(super) struct Update {
    /// The index of the operation. Operations are numbered in the order of their invocations.
    pub(super) operation: usize,
    /// The number of operations that were invoked before the acknowledgement. `None` if there was none.
    pub(super) acknowledged: Option<usize>,
    pub(super) session: (Process, Host),
}

impl Update {
    fn precedes(&self, later: &Update) -> bool {
        self.acknowledged.is_some_and(|invoked| invoked <= later.operation)
    }
}

#[derive(Debug)]
pub(super) struct Write {
    pub(super) update: Update,
    pub(super) value: Value,
    /// The value that a cas expected, or that a transaction read before it wrote.
    pub(super) replaces: Option<Value>,
}

/// The sum of the additions to a counter or an account.
#[derive(Debug, Default)]
pub(super) struct Sum {
    /// The lowest and the highest sum of all acknowledged and any indeterminate additions.
    range: (i128, i128),
    has_decrease: bool,
    /// The lowest and the highest sum of any additions that were invoked so far.
    attempted: (i128, i128),
    /// The bounds on the initial balance that follow from the first read.
    initial: Option<(i128, i128)>,
}

impl Sum {
    pub(super) fn attempt(&mut self, amount: i128) {
        self.attempted = (self.attempted.0 + amount.min(0), self.attempted.1 + amount.max(0));
    }

    pub(super) fn add(&mut self, amount: i128, is_acknowledged: bool) {
        let (low, high) = if is_acknowledged { (amount, amount) } else { (amount.min(0), amount.max(0)) };
        self.range = (self.range.0 + low, self.range.1 + high);
        self.has_decrease |= is_acknowledged && amount < 0;
    }

    /// Records a read before the final phase. However stale it is, it shows some of the additions invoked so far.
    pub(super) fn observe(&mut self, balance: i128) {
        self.initial.get_or_insert((balance - self.attempted.1, balance - self.attempted.0));
    }
}

/// The updates of one object.
#[derive(Debug)]
pub(super) enum Object {
    /// A register that starts as nil. A deletion writes nil.
    Register(Vec<Write>),
    /// The acknowledged elements of a list or set that only grows, each with its operation.
    Collection(Vec<(Value, usize)>),
    /// A counter that starts at zero.
    Counter(Sum),
    /// An account with any initial balance.
    Account(Sum),
    Queue {
        /// The acknowledged elements, each with its operation.
        enqueued: BTreeMap<Value, usize>,
        dequeued: HashSet<Value>,
        /// Each may have removed one element.
        indeterminate_dequeues: usize,
    },
}

/// The facts about a run on which the meaning of a result depends.
#[derive(Clone, Copy)]
pub(super) struct Context {
    pub(super) write_order: WriteOrder,
    /// Whether any read showed a negative balance.
    pub(super) has_overdraft: bool,
}

impl Object {
    /// Compares the result of a final read with the updates. Linear in both.
    pub(super) fn miss(&self, result: &Value, context: Context) -> Option<Miss> {
        match self {
            Object::Register(writes) => register_miss(writes, result, context.write_order),
            Object::Collection(added) => collection_miss(added, result),
            Object::Counter(sum) => match number(result) {
                None => Miss::unattributed(Cause::Unreadable),
                // Without decrements, a count that is too high has lost nothing.
                Some(count) if count < sum.range.0 || (count > sum.range.1 && sum.has_decrease) => {
                    Miss::outside(Cause::Missing, count, sum.range)
                }
                Some(_) => None,
            },
            Object::Account(sum) => {
                let Some(balance) = number(result) else { return Miss::unattributed(Cause::Unreadable) };
                let (low, high) = sum.initial.unwrap_or_default();
                if (low + sum.range.0..=high + sum.range.1).contains(&balance) {
                    return None;
                }
                let is_certain = context.has_overdraft && sum.initial.is_some();
                let cause = if is_certain { Cause::Missing } else { Cause::MaybeDeclined };
                Miss::outside(cause, balance, (low + sum.range.0, high + sum.range.1))
            }
            Object::Queue { enqueued, dequeued, indeterminate_dequeues } => {
                let missing = enqueued.iter().filter(|(element, _)| !dequeued.contains(element));
                // Only an empty reply shows that the queue has nothing left.
                let cause = if result.is_nil() { Cause::Missing } else { Cause::Unreadable };
                Miss::of(cause, missing.map(|(_, operation)| *operation))
                    .filter(|miss| miss.updates.len() > *indeterminate_dequeues)
            }
        }
    }
}

/// A count or a balance. An object that does not exist holds zero.
pub(super) fn number(result: &Value) -> Option<i128> {
    if result.is_nil() { Some(0) } else { result.as_int().map(i128::from) }
}

fn collection_miss(added: &[(Value, usize)], result: &Value) -> Option<Miss> {
    let elements = if result.is_nil() { Some(&[][..]) } else { result.as_elements() };
    let present: HashSet<&Value> = elements.unwrap_or_default().iter().collect();
    let kind = discriminant(&added.first()?.0);
    let is_readable = elements.is_some_and(|all| all.iter().all(|element| discriminant(element) == kind));
    let missing = added.iter().filter(|(element, _)| !present.contains(element)).map(|(_, operation)| *operation);
    Miss::of(if is_readable { Cause::Missing } else { Cause::Unreadable }, missing)
}

/// The register is intact if the write that produced `result` can be the last one.
fn register_miss(writes: &[Write], result: &Value, order: WriteOrder) -> Option<Miss> {
    let acknowledged = || writes.iter().filter(|write| write.update.acknowledged.is_some());
    let operation = |write: &Write| write.update.operation;
    let sources: Vec<&Write> = writes.iter().filter(|write| write.value == *result).collect();
    if sources.is_empty() {
        // The initial state precedes every write in every model.
        let cause = if result.is_nil() { Cause::Missing } else { Cause::Unreadable };
        return Miss::of(cause, acknowledged().map(operation));
    }
    // A write follows the version that it read, if only one write can have produced that.
    let is_unique = sources.len() == 1 && !result.is_nil();
    let has_read = |write: &Write| is_unique && write.value != *result && write.replaces.as_ref() == Some(result);
    let last_source = sources.iter().max_by_key(|source| source.update.acknowledged.unwrap_or(usize::MAX))?;
    let later = || acknowledged().filter(|write| last_source.update.precedes(&write.update));

    let mut last_of_session: HashMap<&(Process, Host), &Write> = HashMap::new();
    last_of_session.extend(acknowledged().map(|write| (&write.update.session, write)));
    let is_superseded = |source: &&Write| {
        last_of_session.get(&source.update.session).is_some_and(|last| source.update.precedes(&last.update))
    };
    let is_ordered = match order {
        WriteOrder::RealTime => true,
        WriteOrder::Unknown => sources.iter().all(is_superseded),
        WriteOrder::Any => false,
    };
    Miss::of(Cause::Missing, later().filter(|_| is_ordered).map(operation))
        .or_else(|| Miss::of(Cause::Missing, acknowledged().filter(|write| has_read(write)).map(operation)))
        .or_else(|| Miss::of(Cause::OlderWrite, later().filter(|_| order != WriteOrder::Any).map(operation)))
}
