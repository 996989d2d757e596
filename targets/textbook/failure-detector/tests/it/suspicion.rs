//! The timing of suspicions on a lossless network.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_failure_detector::{Config, Detector, Tick};
use duress_target_api::{Effect, Input, Network, RequestId};

const HEARTBEAT: Duration = Duration::from_millis(50);

fn cluster(learns: bool) -> Network<Detector> {
    let mut network = Network::new(&Config { nodes: 3, heartbeat: HEARTBEAT, timeout: HEARTBEAT * 4, learns }, 3);
    network.step((0..3).map(|node| (node, Input::Started { recovered: Vec::new() })));
    network
}

/// Advances time by `heartbeats` intervals.
fn pass(network: &mut Network<Detector>, heartbeats: u32) {
    for _ in 0..heartbeats {
        network.at += HEARTBEAT;
        network.step((0..3).map(|node| (node, Input::Timer(Tick))).collect::<Vec<_>>());
    }
}

/// The first node's suspects.
fn suspects(network: &mut Network<Detector>) -> Vec<String> {
    let request = Op::new(Function::named("suspects"), Value::Nil);
    let done = network.step([(0, Input::Request { id: RequestId(0), request })]);
    let told = done.into_iter().find_map(|(_, effect)| match effect {
        Effect::Respond { response, .. } => Some(response.result),
        _ => None,
    });
    let told = told.unwrap();
    told.as_sequence().unwrap().iter().map(|name| name.as_text().unwrap().to_string()).collect()
}

#[test]
fn the_dead_are_suspected_after_the_timeout_until_they_are_back() {
    let mut network = cluster(false);
    pass(&mut network, 10);
    assert_eq!(suspects(&mut network), [""; 0]);
    network.dead = [2].into();
    pass(&mut network, 4);
    assert_eq!(suspects(&mut network), [""; 0]);
    pass(&mut network, 1);
    assert_eq!(suspects(&mut network), ["n3"]);
    network.dead.clear();
    pass(&mut network, 1);
    assert_eq!(suspects(&mut network), [""; 0]);
}

#[test]
fn one_that_learns_makes_the_same_mistake_once() {
    for (learns, again) in [(false, vec!["n2"]), (true, vec![])] {
        let mut network = cluster(learns);
        for expected in [vec!["n2"], again] {
            network.dead = [1].into();
            pass(&mut network, 6);
            assert_eq!(suspects(&mut network), expected, "learns: {learns}");
            network.dead.clear();
            pass(&mut network, 2);
        }
    }
}

#[test]
fn who_stood_still_suspects_nobody() {
    let mut network = cluster(false);
    network.at += HEARTBEAT * 20;
    network.step([(0, Input::Timer(Tick))]);
    assert_eq!(suspects(&mut network), [""; 0]);
}
