//! The kafka generator against an in-memory broker.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::plugin::Value::Integer;

use super::*;

/// Returns at most two messages per log and poll, and reports offset 0 of log 0 as committed.
#[derive(Default)]
struct Broker {
    logs: BTreeMap<i64, Vec<Value>>,
    polled: Vec<(i64, i64)>,
}

impl Broker {
    fn serve(&mut self, op: Op) -> Completion {
        let wrap = |step: Vec<Value>| Value::Vector(vec![step.into()]);
        let result = match (op.name(), micro_op(&op.value)) {
            ("send", [f, Value::Int(key), message]) => {
                let log = self.logs.entry(*key).or_default();
                log.push(vec![Value::Int(log.len() as i64), message.clone()].into());
                wrap(vec![f.clone(), (*key).into(), log[log.len() - 1].clone()])
            }
            ("poll", [f, _]) => {
                let batch = |(key, from): (i64, &Value)| {
                    let log = self.logs.get(&key).into_iter().flatten();
                    let batch: Vec<Value> = log.skip(from.as_int().unwrap() as usize).take(2).cloned().collect();
                    self.polled.extend(batch.iter().map(|entry| (key, offset_of(entry).unwrap())));
                    (key.into(), batch.into())
                };
                wrap(vec![f.clone(), Value::Map(poll_entries(&op.value).map(batch).collect())])
            }
            _ => Value::Map(vec![(0.into(), 0.into())]),
        };
        Completion { process: Process(0), op, outcome: Outcome::Ok, result, error: None, node: None, term: None }
    }
}

fn next(kafka: &mut dyn Generator, process: u64) -> Op {
    let Next::Op(op) = kafka.next(Slot { index: 0, process: Process(process) }, Duration::ZERO) else { panic!() };
    op
}

/// A generator and a broker after 600 operations of one process.
fn after_main_phase() -> (Box<dyn Generator>, Broker) {
    let options = Opts::with(OPTIONS, &[("keys", Integer(2)), ("writes_per_key", Integer(7))]);
    let mut kafka =
        KafkaWorkload.generator(&options, &WorkloadSize { nodes: 1, concurrency: 1, time: Duration::MAX }, Seed(1));
    let mut broker = Broker::default();
    for _ in 0..600 {
        let completion = broker.serve(next(&mut kafka, 0));
        kafka.completed(Slot { index: 0, process: Process(0) }, &completion, Duration::ZERO);
    }
    (kafka, broker)
}

/// Runs the final phase, and returns the number of polls.
fn final_phase(kafka: &mut dyn Generator, broker: &mut Broker) -> usize {
    let polls = kafka.finale();
    let chain = |FinalOp { node, op }| {
        std::iter::successors(Some(op), |op| kafka.follow_up(node, &broker.serve(op.clone()))).take(100_000).count()
    };
    polls.into_iter().map(chain).sum()
}

#[test]
fn a_consumer_starts_after_the_committed_offset_and_polls_each_message_once() {
    let (mut kafka, broker) = after_main_phase();
    assert_eq!(broker.polled.iter().find(|(key, _)| *key == 0), Some(&(0, 1)));
    assert_eq!(broker.polled.iter().collect::<BTreeSet<_>>().len(), broker.polled.len());
    assert_eq!(next(&mut kafka, 1).name(), "assign", "a new process has no offsets");
}

#[test]
fn logs_are_replaced_when_full_and_all_are_read_back() {
    let (mut kafka, mut broker) = after_main_phase();
    assert!(broker.logs.len() > LOGS_PER_FINAL_POLL);
    assert_eq!(broker.logs.values().map(Vec::len).max(), Some(7));
    broker.polled.clear();
    final_phase(&mut kafka, &mut broker);
    assert_eq!(broker.polled.len(), broker.logs.values().map(Vec::len).sum::<usize>());
}

#[test]
fn final_polls_give_up_on_a_broker_that_lost_everything() {
    let (mut kafka, _) = after_main_phase();
    let chains = kafka.finale().len();
    assert_eq!(final_phase(&mut kafka, &mut Broker::default()), chains * MAX_EMPTY_POLLS as usize);
}
