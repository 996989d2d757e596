//! Election winners and message counts on a lossless network, compared with the published values.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_target_api::Role;
use duress_textbook_algorithms::election::{Election, Message};

use crate::cluster::ms;

type Cluster = crate::cluster::Cluster<Election>;

const TIMEOUT: Duration = ms(300);

impl Cluster {
    fn of(nodes: usize, by: &str, votes: bool) -> Cluster {
        Cluster::new(&format!("nodes={nodes} by={by} votes={votes} order=falling timeout=300ms"))
    }

    /// The number of election messages, excluding acknowledgements.
    fn cost(&self) -> usize {
        self.sent.iter().filter(|sent| !matches!(sent, Message::CandidateAck | Message::HeartbeatAck { .. })).count()
    }

    fn request_number(&mut self, node: usize) {
        self.call(node, Op::new(Function::Generate, Value::Nil));
    }

    fn issued(&self) -> Vec<u64> {
        self.responses.iter().filter_map(|response| response.reply.result.as_u64()).collect()
    }

    fn leaders(&self) -> Vec<usize> {
        (0..self.nodes.len())
            .filter(|node| !self.dead.contains(node) && self.status(*node).role == Role::Leader)
            .collect()
    }
}

#[test]
fn bully_message_count_matches_paper() {
    for n in 3..=9_usize {
        let mut cluster = Cluster::of(n, "bully", false);
        cluster.dead = [n - 1].into();
        cluster.tick(TIMEOUT * 2, [0]);
        // Only the highest surviving node has received no response.
        cluster.tick(TIMEOUT * 2, 0..n - 1);
        assert_eq!((cluster.leaders(), cluster.cost()), (vec![n - 2], n * n - n - 1), "{n} nodes");
    }
}

#[test]
fn ring_message_count_matches_paper() {
    for n in 3..=9_usize {
        // In the worst case all nodes start at once. The winner then announces itself.
        let mut cluster = Cluster::of(n, "ring", false);
        cluster.tick(TIMEOUT * 2, 0..n);
        assert_eq!((cluster.leaders(), cluster.cost()), (vec![n - 1], n * (n + 1) / 2 + n - 1), "{n} nodes at once");
        // One node starts, at the maximum distance from the highest id.
        let mut cluster = Cluster::of(n, "ring", false);
        cluster.tick(TIMEOUT * 2, [n - 2]);
        assert_eq!((cluster.leaders(), cluster.cost()), (vec![n - 1], 3 * n - 2), "one of {n} nodes");
    }
}

#[test]
fn random_ring_mean_message_count_matches_paper() {
    const RINGS: u64 = 1_000;
    for n in [4_u16, 8, 16] {
        let cost = |ring| {
            let mut cluster =
                Cluster::seeded(&format!("nodes={n} by=ring votes=false order=random timeout=300ms"), ring);
            cluster.tick(TIMEOUT * 2, 0..n.into());
            assert_eq!(cluster.leaders(), [usize::from(n) - 1]);
            // Exclude the winner's announcement.
            cluster.cost() as f64 - f64::from(n - 1)
        };
        let costs: Vec<f64> = (0..RINGS).map(cost).collect();
        let mean = costs.iter().sum::<f64>() / RINGS as f64;
        let variance = costs.iter().map(|cost| (cost - mean).powi(2)).sum::<f64>() / RINGS as f64;
        // N times the N-th harmonic number.
        let expected = f64::from(n) * (1..=n).map(|k| 1.0 / f64::from(k)).sum::<f64>();
        let error = (variance / RINGS as f64).sqrt();
        assert!((mean - expected).abs() <= 4.0 * error, "{n} nodes: {mean} messages, and not {expected} ± {error}");
    }
}

#[test]
fn numbers_are_unique_across_leaders() {
    for (by, votes) in [("bully", false), ("bully", true), ("ring", false), ("ring", true)] {
        let mut cluster = Cluster::of(5, by, votes);
        let all = [0, 1, 2, 3, 4];
        for dead in [None, Some(4), Some(3), None] {
            cluster.dead = dead.into_iter().collect();
            for _ in 0..20 {
                cluster.tick(TIMEOUT / 2, all);
            }
            let leaders = cluster.leaders();
            assert_eq!(leaders.len(), 1, "{by:?}, votes: {votes}, without {dead:?}");
            for _ in 0..3 {
                cluster.request_number(leaders[0]);
            }
        }
        let mut numbers = cluster.issued();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!((numbers.len(), cluster.issued().len()), (12, 12), "{by:?}, votes: {votes}");
    }
}

#[test]
fn leader_without_majority_issues_no_numbers() {
    let mut cluster = Cluster::of(5, "bully", true);
    for _ in 0..10 {
        cluster.tick(TIMEOUT / 2, [0, 1, 2, 3, 4]);
    }
    assert_eq!(cluster.leaders(), [4]);
    cluster.dead = [0, 1, 2].into();
    cluster.request_number(4);
    assert!(cluster.issued().is_empty());
    cluster.dead.clear();
    cluster.tick(TIMEOUT / 5, [4]);
    assert_eq!(cluster.issued().len(), 1);
}
