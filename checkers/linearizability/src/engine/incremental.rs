//! [`Frontier`] methods for online checking, where the outcomes of in-flight operations are unknown.

use super::antichain::Configuration;
use super::certificate::Trail;
use super::frontier::{self, Frontier, InFlightSlot};

/// A restorable frontier state. Pending classes are never dropped while it exists, so its multiset IDs stay valid.
#[derive(Clone)]
pub(super) struct FrontierSnapshot<const N: usize> {
    configurations: Box<[Configuration<N>]>,
    slots: Box<[(u16, InFlightSlot<N>)]>,
    /// How many operations of each class had been called.
    called: Box<[u16]>,
}

impl<const N: usize> FrontierSnapshot<N> {
    /// The register values in the saved configurations, excluding those of operations.
    pub(super) fn values(&self) -> impl Iterator<Item = u32> + '_ {
        self.configurations.iter().map(|configuration| configuration.value)
    }

    /// Bytes in use.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.configurations) + size_of_val(&*self.slots) + size_of_val(&*self.called)
    }
}

impl<const N: usize> Frontier<N> {
    /// From now on operations in progress may also fail or become pending.
    pub(super) fn enable_online(&mut self) {
        self.online = true;
    }

    /// Makes room for more values.
    pub(super) fn reserve_values(&mut self, values: usize) {
        self.by_value.resize(self.by_value.len().max(values), frontier::ValueSlots::EMPTY);
    }

    /// Starts with several possible register values.
    pub(super) fn set_possible_values(&mut self, values: &[u32]) {
        self.configurations.clear();
        self.configurations.extend(values.iter().map(|value| Configuration::new(*value, Trail::START)));
    }

    /// The values referenced by configurations and by pending or in-flight operations.
    pub(super) fn values(&self) -> impl Iterator<Item = u32> + '_ {
        let actions = self.pending.classes.iter().flatten().map(|class| class.action);
        let actions = actions.chain(self.occupied.slots().map(|slot| self.slots[slot].action));
        let action_values = actions.flat_map(|action| {
            let mut values = Vec::new();
            action.map(|value| {
                values.push(value);
                value
            });
            values
        });
        self.configurations.iter().map(|configuration| configuration.value).chain(action_values)
    }

    pub(super) fn snapshot(&self) -> FrontierSnapshot<N> {
        FrontierSnapshot {
            configurations: self.configurations.as_slice().into(),
            slots: self.occupied.slots().map(|slot| (slot as u16, self.slots[slot])).collect(),
            called: self.pending.classes.iter().map(|class| class.map_or(0, |class| class.called)).collect(),
        }
    }

    /// Restores a snapshot.
    pub(super) fn restore(&mut self, snapshot: &FrontierSnapshot<N>) {
        for slot in self.occupied.slots() {
            self.free(slot);
        }
        for (slot, entry) in &snapshot.slots {
            self.occupy((*slot).into(), *entry);
        }
        self.configurations.clear();
        self.configurations.extend_from_slice(&snapshot.configurations);
        for (class, known) in self.pending.classes.iter_mut().enumerate() {
            if let Some(known) = known {
                known.called = snapshot.called.get(class).copied().unwrap_or(0);
            }
        }
    }

    /// Records that the operation in `slot` had no effect.
    pub(super) fn on_fail(&mut self, slot: usize) {
        let is_read = self.kinds.reads.contains(slot);
        self.free(slot);
        let configurations = std::mem::take(&mut self.configurations);
        for mut configuration in configurations.into_iter().filter(|c| is_read || !c.done.contains(slot)) {
            configuration.done.clear(slot);
            configuration.absorbed.clear(slot);
            self.next.add(configuration, &self.kinds, &self.pending);
        }
        self.next.take_into(&mut self.configurations);
    }

    /// Records that the operation in `slot` is indeterminate.
    pub(super) fn on_indeterminate(&mut self, slot: usize) {
        if self.kinds.reads.contains(slot) {
            return self.on_fail(slot);
        }
        let action = self.slots[slot].action;
        self.free(slot);
        let serial = self.pending.call(action, u32::MAX);
        let class = self.pending.classes.iter().position(|class| class.is_some_and(|class| class.serial == serial));
        let configurations = std::mem::take(&mut self.configurations);
        for mut configuration in configurations {
            if configuration.done.contains(slot)
                && let Some(class) = class
            {
                configuration.used = self.pending.consume(configuration.used, class);
            }
            configuration.done.clear(slot);
            configuration.absorbed.clear(slot);
            self.next.add(configuration, &self.kinds, &self.pending);
        }
        self.next.take_into(&mut self.configurations);
    }
}
