//! Drives the [`ClosingTest`] in virtual time.
//!
//! The run's history, hash and statistics end where the test begins, unless a node panics. Nodes would otherwise report
//! facts about operations that no checker knows.

use std::time::Duration;

use duress_core::history::{Completion, TypedFact};
use duress_lifecycle::{ClosingTest, Milestone, Request};

use crate::event::Event;
use crate::plan::nanos;
use crate::slot::SlotPurpose;
use crate::state::{ActiveRun, Closing};

impl ActiveRun<'_> {
    pub(crate) fn start_self_test(&mut self) {
        if let Some(backlog) = self.s.repeats.backlog() {
            self.record(backlog.about(&self.plan.config.clients[0]));
        }
        self.s.final_hash.get_or_insert(self.s.digest.value());
        self.watch = None;
        let working = std::mem::take(&mut self.s.working);
        let now = Duration::from_nanos(self.s.now);
        let test = ClosingTest::new(working, self.s.repeats.is_current(), &self.plan.config, &mut self.sessions, now);
        // The workload has ended, so its first slot is free.
        self.s.slots[0].purpose = SlotPurpose::SelfTest;
        self.s.closing = Some(Closing { test, began: self.s.now, stats: self.s.stats });
        self.continue_self_test();
    }

    pub(crate) fn continue_self_test(&mut self) {
        let Some(closing) = &mut self.s.closing else { return };
        match closing.test.next(self.generator, Duration::from_nanos(self.s.now)) {
            Some(Request { session, op }) => {
                self.s.slots[0].session = session;
                self.perform_op(0, op);
            }
            None => self.finish_self_test(),
        }
    }

    pub(crate) fn self_test_answered(&mut self, completion: &Completion) {
        let Some(closing) = &mut self.s.closing else { return };
        let session = self.s.slots[0].session;
        let now = Duration::from_nanos(self.s.now);
        let pause = closing.test.completed(session, completion, self.generator, now);
        self.after(nanos(pause), Event::SelfTest);
    }

    fn finish_self_test(&mut self) {
        let Some(Closing { test, began, stats }) = self.s.closing.take() else { return };
        (self.s.now, self.s.stats) = (began, stats);
        for unproven in test.finish() {
            self.record(unproven.about(&self.plan.config.clients[0]));
        }
        self.advance(Milestone::ReadBackOver);
    }
}
