//! Election winners and message counts on a lossless network, compared with the published values.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_election::{Ask, By, Config, Election, Message, Request, Tick, random_ring};
use duress_target_api::{Effect, Input, Machine, Network, NodeId, RequestId, Role};

struct Cluster {
    network: Network<Election>,
    /// The number of election messages, excluding acknowledgements.
    sent: usize,
    handed_out: Vec<u64>,
}

const TIMEOUT: Duration = Duration::from_millis(300);

impl Cluster {
    fn new(nodes: u16, by: By, votes: bool) -> Cluster {
        Cluster::on_ring(nodes, by, votes, Vec::new())
    }

    fn on_ring(nodes: u16, by: By, votes: bool, ring: Vec<NodeId>) -> Cluster {
        let config = Config { nodes, by, ring, votes, timeout: TIMEOUT, wait: TIMEOUT };
        let mut cluster = Cluster { network: Network::new(&config, nodes), sent: 0, handed_out: Vec::new() };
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
                Effect::Respond { response, .. } => self.handed_out.extend(response.result.ok().flatten()),
                _ => {}
            }
        }
    }

    fn ask(&mut self, node: usize, id: u64) {
        self.step([(node, Input::Request { id: RequestId(id), request: Request(Ask::Number) })]);
    }

    /// Advances time and ticks `nodes`.
    fn pass(&mut self, time: Duration, nodes: &[usize]) {
        self.network.at += time;
        self.step(nodes.iter().map(|node| (*node, Input::Timer(Tick))));
    }

    fn leaders(&self) -> Vec<usize> {
        let leads = |node: &usize| self.network.nodes[*node].status(self.network.now()).role == Role::Leader;
        (0..self.network.nodes.len()).filter(|node| !self.network.dead.contains(node)).filter(leads).collect()
    }
}

#[test]
fn the_bully_costs_what_it_should() {
    for n in 3..=9_usize {
        let mut cluster = Cluster::new(n as u16, By::Bully, false);
        cluster.network.dead = [n - 1].into();
        cluster.pass(TIMEOUT * 2, &[0]);
        // Only the highest surviving node has received no response.
        cluster.pass(TIMEOUT * 2, &(0..n - 1).collect::<Vec<_>>());
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 2], n * n - n - 1), "{n} nodes");
    }
}

#[test]
fn the_ring_costs_what_it_should() {
    for n in 3..=9_usize {
        // In the worst case all nodes start at once. The winner then announces itself.
        let mut cluster = Cluster::new(n as u16, By::Ring, false);
        cluster.pass(TIMEOUT * 2, &(0..n).collect::<Vec<_>>());
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 1], n * (n + 1) / 2 + n - 1), "{n} nodes at once");
        // One node starts, at the maximum distance from the highest id.
        let mut cluster = Cluster::new(n as u16, By::Ring, false);
        cluster.pass(TIMEOUT * 2, &[n - 2]);
        assert_eq!((cluster.leaders(), cluster.sent), (vec![n - 1], 3 * n - 2), "one of {n} nodes");
    }
}

#[test]
fn a_random_ring_costs_what_it_should_on_average() {
    const RINGS: u64 = 1_000;
    for n in [4_u16, 8, 16] {
        let cost = |ring| {
            let mut cluster = Cluster::on_ring(n, By::Ring, false, random_ring(n, Seed(ring)));
            cluster.pass(TIMEOUT * 2, &(0..n.into()).collect::<Vec<_>>());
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
fn numbers_are_handed_out_once_even_by_one_after_the_other() {
    for (by, votes) in [(By::Bully, false), (By::Bully, true), (By::Ring, false), (By::Ring, true)] {
        let mut cluster = Cluster::new(5, by, votes);
        let all = [0, 1, 2, 3, 4];
        for dead in [None, Some(4), Some(3), None] {
            cluster.network.dead = dead.into_iter().collect();
            for _ in 0..20 {
                cluster.pass(TIMEOUT / 2, &all);
            }
            let leaders = cluster.leaders();
            assert_eq!(leaders.len(), 1, "{by:?}, votes: {votes}, without {dead:?}");
            for id in 0..3 {
                cluster.ask(leaders[0], id);
            }
        }
        let mut numbers = cluster.handed_out.clone();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!((numbers.len(), cluster.handed_out.len()), (12, 12), "{by:?}, votes: {votes}");
    }
}

#[test]
fn a_leader_without_a_majority_hands_out_nothing() {
    let mut cluster = Cluster::new(5, By::Bully, true);
    for _ in 0..10 {
        cluster.pass(TIMEOUT / 2, &[0, 1, 2, 3, 4]);
    }
    assert_eq!(cluster.leaders(), [4]);
    cluster.network.dead = [0, 1, 2].into();
    cluster.ask(4, 1);
    assert!(cluster.handed_out.is_empty());
    cluster.network.dead.clear();
    cluster.pass(TIMEOUT / 5, &[4]);
    assert_eq!(cluster.handed_out.len(), 1);
}
