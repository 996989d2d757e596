//! The schedule of repeated final reads.

use std::time::Duration;

use duress_core::history::{EventKind, Function, Host, Op, Value};
use duress_lifecycle::{Repeats, WriteTracker};
use duress_scheduler::RunConfig;

use crate::{course, secs};

struct StaleOn(Vec<Host>);

impl WriteTracker for StaleOn {
    fn record(&mut self, _event: &EventKind) {}

    fn stale_reads(&self) -> Vec<(Host, Op)> {
        self.0.iter().map(|node| (node.clone(), Op::new(Function::Read, Value::Nil))).collect()
    }
}

#[test]
fn the_last_round_starts_when_the_recovery_limit_has_passed() {
    let config = RunConfig { recovery: secs(20), ..course() };
    let tracker = StaleOn(vec![config.nodes[1].clone()]);
    for round_takes in [Duration::ZERO, secs(3), secs(60)] {
        let (mut repeats, mut now, mut starts) = (Repeats::new(secs(100)), secs(100) + round_takes, Vec::new());
        while let Some((pause, reads)) = repeats.next_round(&tracker, &config, now) {
            assert_eq!(reads.iter().map(|read| read.node).collect::<Vec<_>>(), [1]);
            starts.push(now + pause);
            now += pause + round_takes;
        }
        let (last, earlier) = starts.split_last().unwrap();
        assert!(*last >= secs(120) && earlier.iter().all(|start| *start < secs(120)), "{starts:?}");
        assert!(starts.len() <= 10, "{starts:?}");
    }
}

#[test]
fn complete_reads_are_not_repeated() {
    assert_eq!(Repeats::new(secs(1)).next_round(&StaleOn(Vec::new()), &course(), secs(2)), None);
}
