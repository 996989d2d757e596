//! Paxos Commit on a lossless network: message counts, and progress despite crashes.

use duress_core::history::Value;
use duress_textbook_algorithms::commit::PaxosCommit;

use super::{read, transfer};
use crate::cluster::{Cluster, ms};

fn cluster(nodes: u64, acceptors: u64) -> Cluster<PaxosCommit> {
    Cluster::new(&format!("nodes={nodes} acceptors={acceptors} retry_after=100ms"))
}

#[test]
fn message_count_matches_paper() {
    for (parts, faulty) in [(1, 0), (2, 0), (2, 1), (3, 1), (5, 1), (5, 2), (8, 3)] {
        // Every node except the coordinator participates. Client requests do not count as messages.
        let mut cluster = cluster(parts + 1, 2 * faulty + 1);
        assert_eq!(read(&mut cluster, 0, &Vec::from_iter(1..=parts)), Ok(vec![0; parts as usize]));
        let expected = (parts + 1) * (faulty + 3) - 2;
        assert_eq!(cluster.sent.len() as u64, expected, "{parts} participants, {faulty} tolerated failures");
    }
}

/// n1 coordinates a transfer from n2 to n3, and crashes after `Prepare` has reached only `prepared`. Returns the final
/// balances.
fn without_coordinator(prepared: &[u64]) -> Result<Vec<i64>, String> {
    let mut cluster = cluster(3, 3);
    cluster.submit(0, transfer(1, 2));
    cluster.dead = [0].into();
    cluster.in_flight.retain(|message| prepared.contains(&(message.to as u64)));
    cluster.settle();
    assert_eq!(read(&mut cluster, 2, prepared), Err("locked".into()), "the participants are prepared");
    cluster.run(ms(600));
    read(&mut cluster, 2, &[1, 2])
}

#[test]
fn crashed_coordinator_does_not_block() {
    // All participants voted yes, and the acceptors have the votes.
    assert_eq!(without_coordinator(&[1, 2]), Ok(vec![-5, 5]));
    // One participant never received `Prepare`.
    assert_eq!(without_coordinator(&[1]), Ok(vec![0, 0]));
}

#[test]
fn a_majority_of_acceptors_is_enough() {
    for dead in [3, 4, 5] {
        let mut cluster = cluster(3, 3);
        cluster.dead = [dead].into();
        let id = cluster.submit(0, transfer(1, 2));
        cluster.run(ms(130));
        assert_eq!(cluster.result(id), Some(Ok(Value::Nil)), "without node {dead}");
    }
}
