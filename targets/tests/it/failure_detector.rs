//! The timing of suspicions on a lossless network.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_failure_detector::{Config, Detector, Tick};
use duress_target_api::{Effect, Input, RequestId, TestNetwork};

const HEARTBEAT: Duration = Duration::from_millis(50);

fn cluster(learns: bool) -> TestNetwork<Detector> {
    let mut network = TestNetwork::new(&Config { nodes: 3, heartbeat: HEARTBEAT, timeout: HEARTBEAT * 4, learns }, 3);
    network.step((0..3).map(|node| (node, Input::Started { recovered: Vec::new() })));
    network
}

/// Advances time by `heartbeats` intervals.
fn advance(network: &mut TestNetwork<Detector>, heartbeats: u32) {
    for _ in 0..heartbeats {
        network.at += HEARTBEAT;
        network.step((0..3).map(|node| (node, Input::Timer(Tick))).collect::<Vec<_>>());
    }
}

/// The first node's suspects.
fn suspects(network: &mut TestNetwork<Detector>) -> Vec<String> {
    let request = Op::new(Function::named("suspects"), Value::Nil);
    let done = network.step([(0, Input::Request { id: RequestId(0), request })]);
    let result = done.into_iter().find_map(|(_, effect)| match effect {
        Effect::Respond { response, .. } => Some(response.result),
        _ => None,
    });
    let result = result.unwrap();
    result.as_sequence().unwrap().iter().map(|name| name.as_text().unwrap().to_string()).collect()
}

#[test]
fn crashed_node_is_suspected_from_timeout_until_recovery() {
    let mut network = cluster(false);
    advance(&mut network, 10);
    assert_eq!(suspects(&mut network), [""; 0]);
    network.dead = [2].into();
    advance(&mut network, 4);
    assert_eq!(suspects(&mut network), [""; 0]);
    advance(&mut network, 1);
    assert_eq!(suspects(&mut network), ["n3"]);
    network.dead.clear();
    advance(&mut network, 1);
    assert_eq!(suspects(&mut network), [""; 0]);
}

#[test]
fn adaptive_timeout_avoids_repeated_false_suspicion() {
    for (learns, again) in [(false, vec!["n2"]), (true, vec![])] {
        let mut network = cluster(learns);
        for expected in [vec!["n2"], again] {
            network.dead = [1].into();
            advance(&mut network, 6);
            assert_eq!(suspects(&mut network), expected, "learns: {learns}");
            network.dead.clear();
            advance(&mut network, 2);
        }
    }
}

#[test]
fn paused_node_suspects_no_peers() {
    let mut network = cluster(false);
    network.at += HEARTBEAT * 20;
    network.step([(0, Input::Timer(Tick))]);
    assert_eq!(suspects(&mut network), [""; 0]);
}
