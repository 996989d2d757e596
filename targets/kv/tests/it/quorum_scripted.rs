//! Scripted tests of a quorum replica's safety rules.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{ClientId, Op, Request};
use duress_kv::quorum::{Answer, Ask, Config, Message, Quorum, Record, RoundId, Tag, Tick};
use duress_target_api::{Effect, Input, NodeId, RequestId};

use crate::stepper::{FuzzNumbers, Stepper, sent};

const LEASE: Duration = Duration::from_millis(500);

fn replica() -> Stepper<Quorum> {
    Stepper::new(Config::new(3, 2, 2, Seed(1)), 0)
}

fn round(number: u64) -> RoundId {
    RoundId { node: NodeId(1), life: 1, number }
}

fn send_request(stepper: &mut Stepper<Quorum>, number: u64, ask: Ask) -> Vec<Answer> {
    let effects = stepper.message(1, Message::Ask { round: round(number), ask });
    responses(&effects)
}

fn responses(effects: &[Effect<Quorum>]) -> Vec<Answer> {
    let answer = |(_, message)| if let Message::Answer { answer, .. } = message { Some(answer) } else { None };
    sent(effects).into_iter().filter_map(answer).collect()
}

/// Sends a request, completes the sync and returns the response.
fn ask(stepper: &mut Stepper<Quorum>, number: u64, ask: Ask) -> Answer {
    let mut answers = send_request(stepper, number, ask);
    answers.extend(responses(&stepper.durable()));
    assert_eq!(answers.len(), 1);
    answers.remove(0)
}

fn grant(token: u64, client: u64) -> Ask {
    Ask::Grant { lock: "l".into(), token, client: ClientId(client), lease: LEASE }
}

const GRANTED: Answer = Answer::Lease { granted: true };
const REFUSED: Answer = Answer::Lease { granted: false };

#[test]
fn value_is_not_exposed_before_it_is_durable() {
    let mut stepper = replica();
    let tag = Tag { time: 1, round: round(1) };
    let store = Ask::Store { key: "k".into(), tag, value: "v".into() };
    assert_eq!(send_request(&mut stepper, 1, store.clone()), []);
    assert_eq!(send_request(&mut stepper, 2, Ask::Query { key: "k".into() }), [], "a crash could lose the value");
    assert_eq!(send_request(&mut stepper, 3, Ask::Query { key: "other".into() }), [Answer::Value(None)]);
    assert_eq!(send_request(&mut stepper, 4, store), [], "known, but not durable either");
    let value = Answer::Value(Some((tag, "v".into())));
    assert_eq!(responses(&stepper.durable()), [Answer::Stored, value, Answer::Stored]);
}

#[test]
fn the_greatest_tag_stays() {
    let mut stepper = replica();
    let store =
        |time, value: &str| Ask::Store { key: "k".into(), tag: Tag { time, round: round(time) }, value: value.into() };
    assert_eq!(ask(&mut stepper, 1, store(2, "new")), Answer::Stored);
    assert_eq!(ask(&mut stepper, 2, store(1, "old")), Answer::Stored);
    stepper.restart();
    let Answer::Value(Some((tag, value))) = ask(&mut stepper, 3, Ask::Query { key: "k".into() }) else {
        panic!("the value is lost")
    };
    assert_eq!((tag.time, value.as_str()), (2, "new"));
}

#[test]
fn a_token_is_used_once() {
    let mut stepper = replica();
    assert_eq!(ask(&mut stepper, 1, grant(1, 1)), GRANTED);
    assert_eq!(ask(&mut stepper, 1, grant(1, 1)), GRANTED, "a duplicate request");
    assert_eq!(ask(&mut stepper, 2, grant(2, 2)), REFUSED, "the lock is held");
    stepper.advance(LEASE, Tick);
    assert_eq!(ask(&mut stepper, 2, grant(2, 2)), REFUSED, "a delayed duplicate of a rejected request");
    assert_eq!(ask(&mut stepper, 3, grant(1, 3)), REFUSED, "an old token");
    assert_eq!(ask(&mut stepper, 1, grant(1, 1)), REFUSED, "the lease has expired");
    assert_eq!(ask(&mut stepper, 4, grant(3, 3)), GRANTED);
    stepper.restart();
    let token = Ask::Token { lock: "l".into() };
    assert_eq!(ask(&mut stepper, 5, token), Answer::Token { highest: 3, held: true });
}

#[test]
fn only_the_holder_extends_and_ends_a_lease() {
    let mut stepper = replica();
    let extend = |token, client| Ask::Extend { lock: "l".into(), token, client: ClientId(client), lease: LEASE };
    let free = |token, client| Ask::Free { lock: "l".into(), token, client: ClientId(client) };
    assert_eq!(ask(&mut stepper, 1, grant(7, 1)), GRANTED);
    assert_eq!(ask(&mut stepper, 2, extend(7, 2)), REFUSED);
    assert_eq!(ask(&mut stepper, 3, extend(6, 1)), REFUSED);
    assert_eq!(ask(&mut stepper, 4, free(7, 2)), REFUSED);
    stepper.advance(Duration::from_millis(300), Tick);
    assert_eq!(ask(&mut stepper, 5, extend(7, 1)), GRANTED);
    stepper.advance(Duration::from_millis(300), Tick);
    assert_eq!(ask(&mut stepper, 6, grant(8, 2)), REFUSED, "extended");
    assert_eq!(ask(&mut stepper, 7, free(7, 1)), GRANTED);
    assert_eq!(ask(&mut stepper, 7, free(7, 1)), GRANTED, "a duplicate request");
    assert_eq!(ask(&mut stepper, 8, free(7, 1)), REFUSED, "a different request");
    assert_eq!(ask(&mut stepper, 9, extend(7, 1)), REFUSED);
    assert_eq!(ask(&mut stepper, 10, grant(9, 2)), GRANTED);
    let abandon = |granted| Ask::Abandon { lock: "l".into(), granted };
    assert_eq!(ask(&mut stepper, 11, abandon(round(1))), REFUSED, "another's grant");
    assert_eq!(ask(&mut stepper, 12, abandon(round(10))), GRANTED);
    assert_eq!(ask(&mut stepper, 13, grant(10, 3)), GRANTED);
}

#[test]
fn restarted_coordinator_ignores_stale_responses() {
    let mut stepper = replica();
    let read = |stepper: &mut Stepper<Quorum>| {
        let request = Request { client: ClientId(1), sequence: 1, op: Op::Read { key: "k".into() } };
        let effects = stepper.input(Input::Request { id: RequestId(1), request });
        sent(&effects)
            .into_iter()
            .find_map(|(_, m)| if let Message::Ask { round, .. } = m { Some(round) } else { None })
            .expect("a read queries other replicas")
    };
    let before = read(&mut stepper);
    stepper.restart();
    let after = read(&mut stepper);
    assert_ne!(before, after);
    let late = stepper.message(1, Message::Answer { round: before, answer: Answer::Value(None) });
    assert!(!late.iter().any(|effect| matches!(effect, Effect::Respond { .. })));
    let fresh = stepper.message(1, Message::Answer { round: after, answer: Answer::Value(None) });
    assert!(fresh.iter().any(|effect| matches!(effect, Effect::Respond { .. })));
}

#[test]
fn arbitrary_messages_never_panic() {
    for seed in 0..400 {
        let n = &mut FuzzNumbers::new(seed);
        let config = Config { request_timeout: Duration::from_millis(100), ..Config::new(3, 2, 2, Seed(seed)) };
        let mut stepper = Stepper::<Quorum>::new(config, 0);
        for _ in 0..60 {
            let from = n.below(4) as u16;
            match n.below(8) {
                0 => drop(stepper.advance(Duration::from_millis(50), Tick)),
                1 => drop(stepper.durable()),
                2 => drop(stepper.restart()),
                3 => {
                    let request = Request { client: ClientId(1), sequence: n.any(), op: arbitrary_op(n) };
                    drop(stepper.input(Input::Request { id: RequestId(seed), request }));
                }
                _ => {
                    let message = arbitrary_message(n);
                    drop(stepper.message(from, message));
                }
            }
        }
    }
}

fn arbitrary_op(n: &mut FuzzNumbers) -> Op {
    let lock = "l".into();
    let token = duress_kv::api::Token(n.any());
    let lease = Duration::from_nanos(n.any());
    match n.below(6) {
        0 => Op::Read { key: "k".into() },
        1 => Op::Write { key: "k".into(), value: "v".into() },
        2 => Op::Scan { prefix: "".into() },
        3 => Op::Acquire { lock, lease: Duration::MAX },
        4 => Op::Renew { lock, token, lease },
        _ => Op::Release { lock, token },
    }
}

fn arbitrary_message(n: &mut FuzzNumbers) -> Message {
    let round = |n: &mut FuzzNumbers| RoundId { node: NodeId(n.below(4) as u16), life: n.any(), number: n.any() };
    let tag = |n: &mut FuzzNumbers| Tag { time: n.any(), round: round(n) };
    let lock = "l".into();
    let token = n.any();
    let client = ClientId(n.below(3));
    let lease = if n.flag() { Duration::MAX } else { Duration::from_millis(n.below(100)) };
    let ask = match n.below(8) {
        0 => Ask::Query { key: "k".into() },
        1 => Ask::Store { key: "k".into(), tag: tag(n), value: "w".into() },
        2 => Ask::Scan { prefix: "".into(), after: n.flag().then(|| "k".into()) },
        3 => Ask::Token { lock },
        4 => Ask::Grant { lock, token, client, lease },
        5 => Ask::Extend { lock, token, client, lease },
        6 => Ask::Free { lock, token, client },
        _ => Ask::Abandon { lock, granted: round(n) },
    };
    let answer = match n.below(5) {
        0 => Answer::Value(n.flag().then(|| (tag(n), "x".into()))),
        1 => Answer::Stored,
        2 => Answer::Page { entries: vec![("k".into(), tag(n), "y".into())], more: n.flag() },
        3 => Answer::Token { highest: n.any(), held: n.flag() },
        _ => Answer::Lease { granted: n.flag() },
    };
    let number = n.below(20);
    match n.below(5) {
        0 | 1 => Message::Ask { round: round(n), ask },
        2 | 3 => Message::Answer { round: RoundId { node: NodeId(0), life: 1 + n.below(4), number }, answer },
        _ => Message::Repair { key: "k".into(), tag: tag(n), value: "z".into() },
    }
}

#[test]
fn recovers_records_in_any_order() {
    let mut stepper = replica();
    let tag = |time| Tag { time, round: round(time) };
    let records =
        [2, 1].map(|time| Record::Register { key: "k".into(), tag: tag(time), value: format!("{time}").into() });
    stepper.input(Input::Started { recovered: records.to_vec() });
    let Answer::Value(Some((found, _))) = ask(&mut stepper, 1, Ask::Query { key: "k".into() }) else {
        panic!("the value is lost")
    };
    assert_eq!(found, tag(2));
}
