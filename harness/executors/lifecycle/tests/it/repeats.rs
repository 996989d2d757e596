//! The schedule of repeated final reads.

use std::time::Duration;

use duress_core::history::{EventKind, Function, Host, Op, Value};
use duress_lifecycle::{Repeats, WriteTracker};
use duress_scheduler::RunConfig;

use crate::{course, secs};

/// The nodes whose reads are stale, and the backlog.
struct StaleOn(Vec<Host>, u64);

impl WriteTracker for StaleOn {
    fn record(&mut self, _event: &EventKind) {}

    fn backlog(&self) -> u64 {
        self.1
    }

    fn stale_reads(&self) -> Vec<(Host, Op)> {
        self.0.iter().map(|node| (node.clone(), Op::new(Function::Read, Value::Nil))).collect()
    }
}

#[test]
fn the_last_round_starts_when_the_recovery_limit_has_passed() {
    let config = RunConfig { recovery: secs(20), ..course() };
    let tracker = StaleOn(vec![config.nodes[1].clone()], 1);
    for round_takes in [Duration::ZERO, secs(3), secs(60)] {
        let mut repeats = Repeats::new(secs(100));
        let mut now = secs(100) + round_takes;
        let mut starts = Vec::new();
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
    assert_eq!(Repeats::new(secs(1)).next_round(&StaleOn(Vec::new(), 0), &course(), secs(2)), None);
}

#[test]
fn reads_are_repeated_while_the_backlog_shrinks_and_up_to_a_bound() {
    let config = RunConfig { recovery: secs(10), ..course() };
    // One update takes effect each second, until the worker stops.
    for (stops_at, ends, is_draining) in [(0, 10..=10, false), (40, 50..=60, false), (900, 100..=110, true)] {
        let mut repeats = Repeats::new(secs(0));
        let mut now = secs(0);
        let at = |now: Duration| StaleOn(vec![config.nodes[0].clone()], 1_000 - now.as_secs().min(stops_at));
        while let Some((pause, _)) = repeats.next_round(&at(now), &config, now) {
            now += pause;
        }
        assert!(ends.contains(&now.as_secs()), "{stops_at}: {now:?}");
        assert_eq!(repeats.backlog().map(|backlog| backlog.remaining), is_draining.then_some(at(now).1));
    }
}
