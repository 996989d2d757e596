//! Rewinding a generator, which need not be `Clone`, by repeating its calls on a new one.

use std::time::Duration;

use duress_core::history::Completion;
use duress_workload_api::{FinalOp, Generator, Next, Slot};

pub(crate) struct RewindableGenerator<'a> {
    create: &'a (dyn Fn() -> Box<dyn Generator + 'a> + Sync),
    inner: Box<dyn Generator + 'a>,
    /// The calls up to the saved point.
    calls: Vec<Call>,
    recording: bool,
}

enum Call {
    Next(Slot, Duration),
    Completed(Slot, Box<Completion>, Duration),
}

impl<'a> RewindableGenerator<'a> {
    pub(crate) fn new(create: &'a (dyn Fn() -> Box<dyn Generator + 'a> + Sync)) -> Self {
        RewindableGenerator { create, inner: create(), calls: Vec::new(), recording: true }
    }

    /// Saves the current state. It can be saved only once.
    pub(crate) fn save(&mut self) {
        assert!(std::mem::take(&mut self.recording), "an execution has one saved point");
    }

    pub(crate) fn restart(&mut self) {
        self.inner = (self.create)();
        if self.recording {
            self.calls.clear();
        }
    }

    pub(crate) fn rewind(&mut self) {
        self.inner = (self.create)();
        for call in &self.calls {
            match call {
                Call::Next(slot, now) => drop(self.inner.next(*slot, *now)),
                Call::Completed(slot, completion, now) => self.inner.completed(*slot, completion, *now),
            }
        }
    }
}

impl Generator for RewindableGenerator<'_> {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        if self.recording {
            self.calls.push(Call::Next(slot, now));
        }
        self.inner.next(slot, now)
    }

    /// No point is saved after the main phase.
    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        self.inner.next_for_self_test(slot, now)
    }

    fn route(&self, slot: Slot) -> Option<(usize, usize)> {
        self.inner.route(slot)
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        if self.recording {
            self.calls.push(Call::Completed(slot, Box::new(completion.clone()), now));
        }
        self.inner.completed(slot, completion, now);
    }

    fn finale(&self) -> Vec<FinalOp> {
        self.inner.finale()
    }
}
