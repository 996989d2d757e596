//! Centralized mutual exclusion: message count and coordinator restart.

use std::time::Duration;

use duress_mutex::api::{Granted, Request, RequestKind, Response};
use duress_mutex::coordinator::{Config, Coordinator, Record};
use duress_target_api::{Effect, Input, RequestId, RequestOrigin, TestNetwork};

/// Processes an input to quiescence. Returns the message count and the granted tokens.
fn step(nodes: &mut TestNetwork<Coordinator>, node: usize, input: Input<Coordinator>) -> (usize, Vec<u64>) {
    let done = nodes.step([(node, input)]);
    let sent = done.iter().filter(|(_, effect)| matches!(effect, Effect::Send { .. })).count();
    let token = |(_, effect)| match effect {
        Effect::Respond { response: Response { result: Ok(Granted::Token(token)), .. }, .. } => Some(token),
        _ => None,
    };
    (sent, done.into_iter().filter_map(token).collect())
}

fn request(client: u64, ask: RequestKind) -> Input<Coordinator> {
    Input::Request { id: RequestId(client), request: Request { who: RequestOrigin { client, sequence: 1 }, ask } }
}

fn acquire(client: u64) -> Input<Coordinator> {
    request(client, RequestKind::Acquire { lock: "l".into(), lease: Duration::from_secs(1) })
}

fn cluster(durable: bool) -> TestNetwork<Coordinator> {
    let config = Config { durable, retry_after: Duration::from_secs(1), wait: Duration::from_secs(1) };
    let mut nodes = TestNetwork::new(&config, 3);
    nodes.at = Duration::from_millis(5);
    for node in 0..3 {
        step(&mut nodes, node, Input::Started { recovered: Vec::new() });
    }
    nodes
}

#[test]
fn acquire_and_release_take_three_messages() {
    let mut nodes = cluster(true);
    let (sent, tokens) = step(&mut nodes, 1, acquire(1));
    assert_eq!((sent, tokens.len()), (2, 1));
    assert!(step(&mut nodes, 2, acquire(2)).1.is_empty(), "the lock is held");
    let out = request(1, RequestKind::Release { lock: "l".into(), token: tokens[0] });
    let (sent, next) = step(&mut nodes, 1, out);
    assert_eq!(sent, 2, "one release and one grant");
    assert!(next[0] > tokens[0]);
}

#[test]
fn restarted_coordinator_honours_persisted_lease() {
    let restart = |durable, recovered| {
        let mut nodes = cluster(durable);
        assert_eq!(step(&mut nodes, 1, acquire(1)).1.len(), 1);
        nodes.nodes[0] = cluster(durable).nodes.remove(0);
        step(&mut nodes, 0, Input::Started { recovered });
        step(&mut nodes, 2, acquire(2)).1.len()
    };
    assert_eq!(restart(true, vec![Record { token: 1, lease: Duration::from_secs(1) }]), 0);
    assert_eq!(restart(false, Vec::new()), 1, "the coordinator lost the current grant");
}
