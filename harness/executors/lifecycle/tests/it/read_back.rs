//! The schedule, budget and retries of final reads.

use std::time::Duration;

use duress_core::history::Outcome::{Fail, Info, Ok};
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_lifecycle::{Done, FinalRead, Lifecycle, Milestone, Profile, ReadStep, Sessions, logs_agree};
use duress_workload_api::{FinalOp, Generator, Next, Slot};

use crate::{course, secs};

fn keyed_read() -> Op {
    Op::on(Function::Read, "k", Value::Nil)
}

#[test]
fn the_budget_bounds_only_real_runs() {
    let course = course();
    // Two reads run at a time and one ends each second, so t + 2 have started at second t.
    for (profile, main_phase, outcome, timed_out_after) in [
        (Profile::REAL, 5, Ok, Some(42)),
        (Profile::REAL, 60, Ok, Some(62)),
        (Profile::REAL, 200, Ok, None),
        (Profile::REAL, 200, Fail, Some(12)),
        (Profile::SIMULATED, 5, Fail, None),
    ] {
        let mut lifecycle = Lifecycle::new(&course, profile);
        let mut now = secs(main_phase);
        lifecycle.advance(Milestone::Serving, secs(0));
        lifecycle.advance(Milestone::MainOver, now);
        let mut read_back = lifecycle.read_back(vec![FinalOp { node: 0, op: keyed_read() }; 100], now);
        let mut started = 0;
        while !read_back.is_over() {
            started += std::iter::from_fn(|| read_back.start_next(now)).count();
            now += secs(1);
            read_back.finished(outcome, now);
        }
        assert_eq!((read_back.timed_out_after(), started), (timed_out_after, timed_out_after.unwrap_or(100)));
    }
}

/// A generator that continues a final read at most once.
struct FollowUp(Option<Op>);

impl Generator for FollowUp {
    fn next(&mut self, _: Slot, _: Duration) -> Next {
        Next::Done
    }

    fn completed(&mut self, _: Slot, _: &Completion, _: Duration) {}

    fn follow_up(&mut self, _: usize, _: &Completion) -> Option<Op> {
        self.0.take()
    }

    fn is_repeatable(&self, op: &Op) -> bool {
        op.name() == "inspect"
    }
}

/// The nodes that a final read contacts if every attempt has the same outcome.
fn contacted(mut op: Op, outcome: Outcome, follow_up: Option<Op>) -> Vec<usize> {
    let mut session = Sessions::new(&course()).open(0, 1);
    let mut read = FinalRead::new(1, 3);
    let mut generator = FollowUp(follow_up);
    let mut nodes = Vec::new();
    while nodes.len() < 20 {
        nodes.push(session.contact);
        let completion = session.complete(op.clone(), Done { outcome, ..Done::client_timeout() }, false, &[]);
        match read.completed(&completion, &mut session, &mut generator) {
            ReadStep::Retry(_) => {}
            ReadStep::Perform(next) => op = next,
            ReadStep::Done => break,
        }
    }
    nodes
}

#[test]
fn reads_are_retried_and_keyed_reads_fail_over() {
    let write = || Op::on(Function::Write, "k", 1);
    assert_eq!(contacted(keyed_read(), Ok, None), [1]);
    assert_eq!(contacted(keyed_read(), Fail, None), [1, 1, 1, 2, 0]);
    assert_eq!(contacted(keyed_read(), Info, None), [1, 1, 1]);
    assert_eq!(contacted(Op::new(Function::Read, Value::Nil), Fail, None), [1, 1, 1]);
    assert_eq!(contacted(write(), Fail, None), [1]);
    assert_eq!(contacted(Op::new(Function::other("inspect"), Value::Nil), Info, None), [1, 1, 1]);
    assert_eq!(contacted(Op::new(Function::other("insert"), Value::Nil), Info, None), [1]);
    assert_eq!(contacted(write(), Info, Some(keyed_read())), [1, 1, 1, 1]);
}

#[test]
fn logs_agree_only_if_every_node_reports_the_same_position() {
    let cases = [[Some(1), Some(1)], [Some(1), Some(2)], [Some(1), None], [None, None]];
    assert_eq!(cases.map(|positions| logs_agree(positions.into_iter())), [true, false, false, false]);
}
