//! The map from a key and a value to a version number.
//!
//! Workloads make values unique with a counter, either one per key or one for the whole history. In both cases a
//! table indexed by value replaces hashing. Anything else goes into a hash map.

use std::collections::HashMap;

use duress_core::history::transactions::{History, NIL, Step, StepAction};

use crate::history::NONE;
use crate::prefetch::prefetch;
use crate::read::SeededHashBuilder;

/// The table has at most this many slots per micro-operation.
const MAX_SLOTS_PER_STEP: u64 = 2;

pub(super) struct Versions {
    /// Per key: the offset from a value to its slot, modulo 2^32.
    offsets: Vec<u32>,
    /// The key and version that occupy each slot; the key is [`NONE`] in a free slot.
    slots: Vec<(u32, u32)>,
    /// Versions whose slot is outside the table or taken by another key.
    overflow: HashMap<u64, u32, SeededHashBuilder>,
}

impl Versions {
    /// An empty map, laid out for the values that the history writes.
    pub(super) fn new(history: &History) -> Versions {
        let mut ranges = vec![(u32::MAX, NIL); history.keys.len()];
        for step in &history.steps {
            if let StepAction::Write(value) | StepAction::Append(value) = step.what {
                let (min, max) = &mut ranges[step.key as usize];
                (*min, *max) = (value.min(*min), value.max(*max));
            }
        }
        let width = |(min, max): (u32, u32)| (u64::from(max) + 1).saturating_sub(min.into());
        let whole = ranges.iter().fold((u32::MAX, NIL), |all, range| (all.0.min(range.0), all.1.max(range.1)));
        let max_slots = (history.steps.len() as u64 * MAX_SLOTS_PER_STEP).min(u32::MAX.into());
        let mut offsets = vec![whole.0.wrapping_neg(); ranges.len()];
        let mut slots = 0;
        if ranges.iter().copied().map(width).sum::<u64>() <= max_slots {
            for (offset, range) in offsets.iter_mut().zip(ranges) {
                *offset = (slots as u32).wrapping_sub(range.0);
                slots += width(range);
            }
        } else if width(whole) <= max_slots {
            slots = width(whole);
        }
        let expected = if slots == 0 { history.steps.len() / 2 } else { 0 };
        let overflow = HashMap::with_capacity_and_hasher(expected, SeededHashBuilder::new());
        Versions { offsets, slots: vec![(NONE, NONE); slots as usize], overflow }
    }

    /// Brings the slots of some steps into the cache.
    pub(super) fn prefetch(&self, steps: &[Step]) {
        prefetch(steps.iter().map(|step| {
            let (StepAction::Write(value) | StepAction::Append(value) | StepAction::Read(value)) = step.what else {
                return 0;
            };
            self.slots.get(value.wrapping_add(self.offsets[step.key as usize]) as usize).map_or(0, |slot| slot.0)
        }));
    }

    /// The version of a value of a key; `new` allocates it on first use.
    #[inline]
    pub(super) fn get_or_insert(&mut self, key: u32, value: u32, new: impl FnOnce() -> u32) -> u32 {
        match self.slots.get_mut(value.wrapping_add(self.offsets[key as usize]) as usize) {
            Some((owner, version)) if *owner == key => *version,
            Some(slot) if slot.0 == NONE => {
                *slot = (key, new());
                slot.1
            }
            _ => *self.overflow.entry(u64::from(key) << 32 | u64::from(value)).or_insert_with(new),
        }
    }
}
