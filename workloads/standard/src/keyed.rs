//! A generator over independent objects, such as registers, counters, queues or logs.
//!
//! A fixed number of objects is active. Each is replaced after a bounded number of operations, which keeps its history
//! cheap to check at constant contention. This is sound because linearizability is local (Herlihy and Wing,
//! "Linearizability", 1990, section 3.1).

use std::time::Duration;

use duress_core::history::{Completion, Op, Outcome};
use duress_core::plugin::{OptionError, OptionKind, Opts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{FinalOp, Generator, Next, Slot, WorkloadSize};

/// The operations on one kind of object.
pub(crate) trait ObjectKind: Send {
    /// The generator's state for one object.
    type Object: Send;

    /// A new object with this number.
    fn fresh(&self, number: u64) -> Self::Object;

    /// The next operation on an object. `decide` gives an independent decision for each key from [`FIRST_KEY`] on.
    fn next(&self, state: &mut Self::Object, decide: impl Fn(u64) -> Decision) -> Op;

    /// Like [`next`](Self::next), for kinds whose slots have different tasks.
    fn next_in_slot(&self, _slot: usize, state: &mut Self::Object, decide: impl Fn(u64) -> Decision) -> Op {
        self.next(state, decide)
    }

    /// Records a completion.
    fn on_completion(&self, _state: &mut Self::Object, _completion: &Completion) {}

    /// The object's operations in the final phase. Each read is sent to two nodes.
    fn final_ops(&self, state: &Self::Object) -> Vec<Op>;

    /// Whether a final operation that completed like this has to be repeated to see the rest of the object.
    fn has_more(&self, _completion: &Completion) -> bool {
        false
    }
}

/// The decision key that selects the object.
const OBJECT: u64 = 1;
/// The first decision key that a [`ObjectKind`] may use.
pub(crate) const FIRST_KEY: u64 = 2;

/// An object is retired early after this many indeterminate operations. Each stays concurrent with all later ones,
/// which makes checking expensive.
const MAX_INDETERMINATE: u32 = 12;

/// The final phase starts with this many of the newest objects, which the last faults are most likely to have hit.
const NEWEST: usize = 100;

struct InUse<T> {
    state: T,
    number: u64,
    used: u32,
    indeterminate: u32,
}

/// The state of one slot.
#[derive(Clone, Copy, Default)]
struct SlotState {
    /// The number of operations invoked.
    begun: u64,
    /// The index in `active` and the number of the object that the last operation used.
    last_object: (usize, u64),
}

/// The generator for one kind of object.
pub(crate) struct Keyed<T: ObjectKind> {
    kind: T,
    ops_per_key: u32,
    seed: Seed,
    nodes: usize,
    active: Vec<InUse<T::Object>>,
    /// Every retired object, oldest first. All of them are read back in the final phase.
    retired: Vec<InUse<T::Object>>,
    slots: Vec<SlotState>,
    /// How many final operations have been repeated. Invariant: at most as many as the slots have begun.
    repeated: u64,
}

impl<T: ObjectKind> Keyed<T> {
    /// A generator with `keys` active objects, at least one.
    pub(crate) fn new(kind: T, keys: usize, ops_per_key: u32, size: &WorkloadSize, seed: Seed) -> Keyed<T> {
        let active = (0..keys.max(1) as u64).map(|number| fresh(&kind, number)).collect();
        let slots = vec![SlotState::default(); size.concurrency];
        Keyed { kind, ops_per_key, seed, nodes: size.nodes, active, retired: Vec::new(), slots, repeated: 0 }
    }

    /// Replaces an object. The new number depends only on the index and generation, so one index's pace does not rename
    /// the objects of another.
    fn retire(&mut self, index: usize) {
        let number = self.active[index].number.saturating_add(self.active.len() as u64);
        let next = fresh(&self.kind, number);
        self.retired.push(std::mem::replace(&mut self.active[index], next));
    }

    fn final_operations<'a>(&'a self, objects: impl Iterator<Item = &'a InUse<T::Object>>) -> Vec<FinalOp> {
        let nodes = self.nodes.max(1);
        let mut operations = Vec::new();
        for op in objects.flat_map(|object| self.kind.final_ops(&object.state)) {
            let times = if op.f.is_read() { nodes.min(2) } else { 1 };
            for _ in 0..times {
                operations.push(FinalOp { node: operations.len() % nodes, op: op.clone() });
            }
        }
        operations
    }
}

fn fresh<T: ObjectKind>(kind: &T, number: u64) -> InUse<T::Object> {
    InUse { state: kind.fresh(number), number, used: 0, indeterminate: 0 }
}

impl<T: ObjectKind> Generator for Keyed<T> {
    fn next(&mut self, client: Slot, _now: Duration) -> Next {
        let Some(slot) = self.slots.get_mut(client.index) else { return Next::Done };
        let number = slot.begun;
        let decide = |topic| self.seed.decide(&[client.index as u64, number, topic]);
        let index = decide(OBJECT).below(self.active.len() as u64) as usize;
        let used = &mut self.active[index];
        *slot = SlotState { begun: number + 1, last_object: (index, used.number) };
        let op = self.kind.next_in_slot(client.index, &mut used.state, decide);
        used.used += 1;
        if used.used >= self.ops_per_key {
            self.retire(index);
        }
        Next::Op(op)
    }

    fn completed(&mut self, client: Slot, completion: &Completion, _now: Duration) {
        let Some((index, number)) = self.slots.get(client.index).map(|slot| slot.last_object) else { return };
        let used = &mut self.active[index];
        if used.number != number {
            if let Some(old) = self.retired.iter_mut().rev().find(|old| old.number == number) {
                self.kind.on_completion(&mut old.state, completion);
            }
            return;
        }
        self.kind.on_completion(&mut used.state, completion);
        // An indeterminate read has no effect, so it adds no checking cost.
        if completion.outcome == Outcome::Info && !completion.op.f.is_read() {
            used.indeterminate += 1;
            if used.indeterminate >= MAX_INDETERMINATE {
                self.retire(index);
            }
        }
    }

    /// Reads back every object that was used, rotating through the nodes. The newest come first. The others follow
    /// in an order of which every prefix covers all ages, in case the read-back runs out of time.
    fn finale(&self) -> Vec<FinalOp> {
        let mut by_age = self.active.iter().chain(self.retired.iter().rev());
        let newest: Vec<_> = by_age.by_ref().take(NEWEST).collect();
        let older: Vec<_> = by_age.filter(|object| object.used > 0).collect();
        self.final_operations(newest.into_iter().chain(spread(older.len()).map(|index| older[index])))
    }

    /// Nothing overwrites a retired object, so only the active ones are read.
    fn round_reads(&self) -> Vec<FinalOp> {
        let mut reads = self.final_operations(self.active.iter().filter(|object| object.used > 0));
        reads.retain(|read| read.op.f.is_read());
        reads
    }

    /// A final proposal only asks for the decision.
    fn is_repeatable(&self, op: &Op) -> bool {
        op.name() == "propose"
    }

    fn follow_up(&mut self, _node: usize, completion: &Completion) -> Option<Op> {
        let repeat = self.kind.has_more(completion) && self.repeated < self.slots.iter().map(|slot| slot.begun).sum();
        self.repeated += u64::from(repeat);
        repeat.then(|| completion.op.clone())
    }
}

/// The indices `0..count` in bit-reversed order, so that every prefix is an evenly spaced sample.
fn spread(count: usize) -> impl Iterator<Item = usize> {
    let size = count.next_power_of_two();
    let shift = usize::BITS - size.trailing_zeros();
    (0..size).map(move |index| index.reverse_bits().checked_shr(shift).unwrap_or(0)).filter(move |index| *index < count)
}

/// Picks an index by weight, or 0 if all weights are zero.
pub(crate) fn pick_weighted(weights: &[u64], decision: Decision) -> usize {
    let mut left = decision.below(weights.iter().sum());
    for (at, weight) in weights.iter().enumerate() {
        match left.checked_sub(*weight) {
            Some(less) => left = less,
            None => return at,
        }
    }
    0
}

/// The option that says how often each kind of operation is chosen.
pub(crate) const MIX: &str = "mix";

/// Refuses a mix whose weights are all zero.
pub(crate) fn check_mix(options: &Opts) -> Result<(), OptionError> {
    if options.weights(MIX).iter().any(|weight| *weight > 0) {
        return Ok(());
    }
    let problem = OptionError::new(&[MIX], "all weights in workload.mix are zero");
    let option = options.iter().find(|(option, _)| option.name == MIX);
    let Some(OptionKind::Weights { names: [first @ .., last], .. }) = option.map(|(option, _)| option.kind) else {
        return Err(problem);
    };
    Err(problem.suggest(format!("give one of {} and {last} a positive weight", first.join(", "))))
}

#[cfg(test)]
mod tests {
    use super::spread;

    #[test]
    fn spread_visits_every_index_once_and_samples_evenly() {
        for count in [0, 1, 2, 3, 100, 1024, 1025] {
            let mut visited: Vec<usize> = spread(count).collect();
            visited.sort_unstable();
            assert_eq!(visited, (0..count).collect::<Vec<_>>());
        }
        let sample: Vec<usize> = spread(1000).take(20).collect();
        for decile in 0..10 {
            assert!(sample.iter().any(|index| index / 100 == decile), "{sample:?}");
        }
    }
}
