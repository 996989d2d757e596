//! Election winners and message counts on a lossless network, compared with the published values.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_election::{Config, Election, ElectionAlgorithm, Message, Request, RequestKind, Tick, random_ring};
use duress_target_api::{Effect, Input, Machine, NodeId, RequestId, Role, TestNetwork};

struct Cluster {
    network: TestNetwork<Election>,
    /// The number of election messages, excluding acknowledgements.
    sent: usize,
    issued: Vec<u64>,
}

const TIMEOUT: Duration = Duration::from_millis(300);

impl Cluster {
    fn new(nodes: u16, by: ElectionAlgorithm, votes: bool) -> Cluster {
        Cluster::on_ring(nodes, by, votes, Vec::new())
    }

    fn on_ring(nodes: u16, by: ElectionAlgorithm, votes: bool, ring: Vec<NodeId>) -> Cluster {
        let config = Config { nodes, by, ring, votes, timeout: TIMEOUT, wait: TIMEOUT };
        let mut cluster = Cluster { network: TestNetwork::new(&config, nodes), sent: 0, issued: Vec::new() };
        for node in 0..nodes.into() {
            cluster.step([(node, Input::Started { recovered: Vec::new() })]);
        }
        cluster
    }

    fn step(&mut self, inputs: impl IntoIterator<Item = (usize, Input<Election>)>) {
        for (_, effect) in self.network.step(inputs) {
            match effect {
                Effect::Send { message, .. } => {
                    self.sent += usize::from(!matches!(message, Message::Got | Message::Heard { .. }));
                }
                Effect::Respond { response, .. } => self.issued.extend(response.result.ok().flatten()),
                _ => {}
            }
        }
    }

    fn ask(&mut self, node: usize, id: u64) {
        self.step([(node, Input::Request { id: RequestId(id), request: Request(RequestKind::Number) })]);
    }

    /// Advances time and ticks `nodes`.
    fn advance(&mut self, time: Duration, nodes: &[usize]) {
        self.network.at += time;
        self.step(nodes.iter().map(|node| (*node, Input::Timer(Tick))));
    }

    fn leaders(&self) -> Vec<usize> {
        let leads = |node: &usize| self.network.nodes[*node].status(self.network.now()).role == Role::Leader;
        (0..self.network.nodes.len()).filter(|node| !self.network.dead.contains(node)).filter(leads).collect()
    }
}

#[test]
fn bully_message_count_matches_paper() {
    for n in 3..=9_usize {
        let mut cluster = Cluster::new(n as u16, ElectionAlgorithm::Bully, false);
        cluster.network.dead = [n - 1].into();
        cluster.advance(TIMEOUT * 2, &[0]);
        // Only the highest surviving node has received no response.
        cluster.advance(TIMEOUT * 2, &(0..n - 1).collect::<Vec<_>>());
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 2], n * n - n - 1), "{n} nodes");
    }
}

#[test]
fn ring_message_count_matches_paper() {
    for n in 3..=9_usize {
        // In the worst case all nodes start at once. The winner then announces itself.
        let mut cluster = Cluster::new(n as u16, ElectionAlgorithm::Ring, false);
        cluster.advance(TIMEOUT * 2, &(0..n).collect::<Vec<_>>());
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 1], n * (n + 1) / 2 + n - 1), "{n} nodes at once");
        // One node starts, at the maximum distance from the highest id.
        let mut cluster = Cluster::new(n as u16, ElectionAlgorithm::Ring, false);
        cluster.advance(TIMEOUT * 2, &[n - 2]);
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 1], 3 * n - 2), "one of {n} nodes");
    }
}

#[test]
fn random_ring_mean_message_count_matches_paper() {
    const RINGS: u64 = 1_000;
    for n in [4_u16, 8, 16] {
        let cost = |ring| {
            let mut cluster = Cluster::on_ring(n, ElectionAlgorithm::Ring, false, random_ring(n, Seed(ring)));
            cluster.advance(TIMEOUT * 2, &(0..n.into()).collect::<Vec<_>>());
            assert_eq!(cluster.leaders(), [usize::from(n) - 1]);
            // Exclude the winner's announcement.
            cluster.sent as f64 - f64::from(n - 1)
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
    for (by, votes) in [
        (ElectionAlgorithm::Bully, false),
        (ElectionAlgorithm::Bully, true),
        (ElectionAlgorithm::Ring, false),
        (ElectionAlgorithm::Ring, true),
    ] {
        let mut cluster = Cluster::new(5, by, votes);
        let all = [0, 1, 2, 3, 4];
        for dead in [None, Some(4), Some(3), None] {
            cluster.network.dead = dead.into_iter().collect();
            for _ in 0..20 {
                cluster.advance(TIMEOUT / 2, &all);
            }
            let leaders = cluster.leaders();
            assert_eq!(leaders.len(), 1, "{by:?}, votes: {votes}, without {dead:?}");
            for id in 0..3 {
                cluster.ask(leaders[0], id);
            }
        }
        let mut numbers = cluster.issued.clone();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!((numbers.len(), cluster.issued.len()), (12, 12), "{by:?}, votes: {votes}");
    }
}

#[test]
fn leader_without_majority_issues_no_numbers() {
    let mut cluster = Cluster::new(5, ElectionAlgorithm::Bully, true);
    for _ in 0..10 {
        cluster.advance(TIMEOUT / 2, &[0, 1, 2, 3, 4]);
    }
    assert_eq!(cluster.leaders(), [4]);
    cluster.network.dead = [0, 1, 2].into();
    cluster.ask(4, 1);
    assert!(cluster.issued.is_empty());
    cluster.network.dead.clear();
    cluster.advance(TIMEOUT / 5, &[4]);
    assert_eq!(cluster.issued.len(), 1);
}
