//! The timing of suspicions on a lossless network.

use duress_core::history::{Function, Op, Value};
use duress_textbook_algorithms::failure_detector::Detector;

use crate::cluster::{Cluster, ms};

fn cluster(learns: bool) -> Cluster<Detector> {
    Cluster::new(&format!("nodes=3 heartbeat=50ms timeout=200ms adaptive={learns}"))
}

fn advance(network: &mut Cluster<Detector>, heartbeats: u32) {
    (0..heartbeats).for_each(|_| network.tick(ms(50), 0..3));
}

/// The first node's suspects.
fn suspects(network: &mut Cluster<Detector>) -> Vec<String> {
    let result = network.call(0, Op::new(Function::named("suspects"), Value::Nil)).unwrap().unwrap();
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
    network.tick(ms(1_000), [0]);
    assert_eq!(suspects(&mut network), [""; 0]);
}
