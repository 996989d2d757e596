//! Runs several workloads at once, each on its own client slots.

use std::time::Duration;

use duress_core::history::{Completion, Op, Value};
use duress_core::plugin::WorkloadScope;

use crate::{FinalOp, Generator, Next, Slot};

/// A generator that assigns consecutive slots to other generators. Each of them numbers its slots from zero.
#[derive(Default)]
pub struct CombinedGenerator {
    parts: Vec<Part>,
}

struct Part {
    generator: Box<dyn Generator>,
    slots: usize,
    scope: WorkloadScope,
}

impl CombinedGenerator {
    /// Assigns the next `slots` slots to a generator whose operations lie in `scope`.
    pub fn push(&mut self, generator: Box<dyn Generator>, slots: usize, scope: WorkloadScope) {
        self.parts.push(Part { generator, slots, scope });
    }

    fn owner(&mut self, mut slot: Slot) -> Option<(&mut Box<dyn Generator>, Slot)> {
        for part in &mut self.parts {
            if slot.index < part.slots {
                return Some((&mut part.generator, slot));
            }
            slot.index -= part.slots;
        }
        None
    }
}

impl Generator for CombinedGenerator {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        self.owner(slot).map_or(Next::Done, |(generator, slot)| generator.next(slot, now))
    }

    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        self.owner(slot).map_or(Next::Done, |(generator, slot)| generator.next_for_self_test(slot, now))
    }

    fn reply_fields(&mut self, slot: Slot, fields: &Value) {
        if let Some((generator, slot)) = self.owner(slot) {
            generator.reply_fields(slot, fields);
        }
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        if let Some((generator, slot)) = self.owner(slot) {
            generator.completed(slot, completion, now);
        }
    }

    /// Alternates between the workloads, so that each has a share if the read-back runs out of time.
    fn finale(&self) -> Vec<FinalOp> {
        let mut all: Vec<_> =
            self.parts.iter().flat_map(|part| part.generator.finale().into_iter().enumerate()).collect();
        all.sort_by_key(|(position, _)| *position);
        all.into_iter().map(|(_, operation)| operation).collect()
    }

    fn round_reads(&self) -> Vec<FinalOp> {
        self.parts.iter().flat_map(|part| part.generator.round_reads()).collect()
    }

    fn follow_up(&mut self, node: usize, completion: &Completion) -> Option<Op> {
        self.parts.iter_mut().find(|part| part.scope.contains(&completion.op))?.generator.follow_up(node, completion)
    }

    fn is_repeatable(&self, op: &Op) -> bool {
        self.parts.iter().any(|part| part.scope.contains(op) && part.generator.is_repeatable(op))
    }

    fn failure(&self) -> Option<String> {
        self.parts.iter().find_map(|part| part.generator.failure())
    }
}
