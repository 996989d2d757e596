//! Message counts and decisions on a lossless network.

use std::time::Duration;

use duress_consensus::api::{Request, Response};
use duress_consensus::{ben_or, generals, pbft, synod, two_generals};
use duress_core::seed::Seed;
use duress_target_api::{ClockReading, Effect, Effects, Input, Machine, NodeId, RequestId, TestNetwork};

/// A started test cluster.
struct Cluster<M: Machine>(TestNetwork<M>);

impl<M: Machine<Request = Request, Response = Response>> Cluster<M> {
    fn new(config: &M::Config, nodes: u16) -> Cluster<M> {
        let mut network = TestNetwork::new(config, nodes);
        network.step((0..nodes.into()).map(|node| (node, Input::Started { recovered: Vec::new() })));
        Cluster(network)
    }

    /// Submits concurrent (node, value) proposals and returns the resulting effects.
    fn propose(&mut self, instance: &str, proposals: &[(usize, i64)]) -> Vec<(usize, Effect<M>)> {
        let input = |(node, value): &(usize, i64)| {
            let request = Request::Propose { thing: instance.into(), value: *value };
            (*node, Input::Request { id: RequestId(*node as u64), request })
        };
        self.0.step(proposals.iter().map(input).collect::<Vec<_>>())
    }

    /// Advances time and fires `timer` on all nodes.
    fn advance(&mut self, time: Duration, timer: M::Timer) -> Vec<(usize, Effect<M>)> {
        self.0.at += time;
        self.0.step((0..self.0.nodes.len()).map(|node| (node, Input::Timer(timer))).collect::<Vec<_>>())
    }
}

/// The decisions returned to clients, sorted by node.
fn decisions<M: Machine<Response = Response>>(done: &[(usize, Effect<M>)]) -> Vec<(usize, Option<i64>)> {
    let answer = |(node, effect): &(usize, Effect<M>)| match effect {
        Effect::Respond { response, .. } => response.result.ok().map(|order| (*node, order)),
        _ => None,
    };
    let mut decisions: Vec<_> = done.iter().filter_map(answer).collect();
    decisions.sort_unstable();
    decisions
}

fn sent<M: Machine>(done: &[(usize, Effect<M>)]) -> usize {
    done.iter().filter(|(_, effect)| matches!(effect, Effect::Send { .. })).count()
}

const ROUND: Duration = Duration::from_millis(100);

fn generals(nodes: u16, traitors: u16, signed: bool, rounds: u16) -> Cluster<generals::Generals> {
    Cluster::new(&generals::Config { nodes, traitors, signed, rounds, round: ROUND, wait: ROUND * 100 }, nodes)
}

/// The loyal nodes' decisions for one instance per commander.
fn loyal_decisions(nodes: u16, traitors: u16, signed: bool, rounds: u16) -> Vec<Vec<Option<i64>>> {
    let mut cluster = generals(nodes, traitors, signed, rounds);
    let loyal = usize::from(nodes - traitors);
    let run_instance = |number| {
        let mut done = cluster.propose(&format!("d{number}"), &(0..loyal).map(|node| (node, 7)).collect::<Vec<_>>());
        done.extend(cluster.advance(ROUND * u32::from(rounds + 1), generals::Tick));
        let decisions = decisions(&done);
        assert_eq!(decisions.len(), loyal, "{decisions:?} of d{number}");
        decisions.into_iter().map(|(_, order)| order).collect()
    };
    (0..nodes).map(run_instance).collect()
}

fn agree(decisions: &[Vec<Option<i64>>]) -> bool {
    decisions.iter().all(|orders| orders.windows(2).all(|pair| pair[0] == pair[1]))
}

#[test]
fn oral_message_count_matches_paper() {
    // With m = 0 each node receives one message. Each further round relays every order to the nodes that are not on its
    // path.
    for (nodes, rounds, messages) in [(4, 1, 3), (4, 2, 9), (7, 3, 156)] {
        let done = generals(nodes, 0, false, rounds).propose("d0", &[(0, 7)]);
        assert_eq!(sent(&done), messages, "{nodes} nodes, {rounds} rounds");
    }
}

#[test]
fn loyal_generals_obey_one_order_if_more_than_two_thirds_are_loyal() {
    for (nodes, traitors) in [(4, 0), (4, 1), (5, 1), (7, 2)] {
        let decisions = loyal_decisions(nodes, traitors, false, traitors + 1);
        assert!(agree(&decisions), "{nodes} with {traitors}: {decisions:?}");
        // A loyal commander is obeyed.
        for orders in &decisions[..usize::from(nodes - traitors)] {
            assert!(orders.iter().all(|order| *order == Some(7)), "{nodes} with {traitors}: {decisions:?}");
        }
    }
    assert!(!agree(&loyal_decisions(3, 1, false, 2)));
    assert!(!agree(&loyal_decisions(6, 2, false, 3)));
}

#[test]
fn with_signatures_one_round_more_than_liars_is_enough_and_needed() {
    for (nodes, traitors) in [(3, 1), (4, 2), (6, 3)] {
        let decisions = loyal_decisions(nodes, traitors, true, traitors + 1);
        assert!(agree(&decisions), "{nodes} with {traitors}: {decisions:?}");
    }
    assert!(!agree(&loyal_decisions(3, 1, true, 1)));
}

/// If the first round started before the commander's sync completed, only the commander would obey the order.
#[test]
fn a_slow_disk_takes_no_time_from_a_round() {
    let mut cluster = generals(4, 1, false, 2);
    let mut effects = Effects::default();
    let (now, request) = (cluster.0.now(), Request::Propose { thing: "d0".into(), value: 7 });
    cluster.0.nodes[0].step(Input::Request { id: RequestId(0), request }, now, &mut effects);
    assert!(effects.drain().all(|effect| matches!(effect, Effect::Append { .. } | Effect::Sync)));
    let mut done = cluster.advance(ROUND * 10, generals::Tick);
    done.extend(cluster.0.step([(0, Input::Durable { through: 1 })]));
    done.extend(cluster.propose("d0", &[(1, 8), (2, 9)]));
    done.extend(cluster.advance(ROUND * 3, generals::Tick));
    assert_eq!(decisions(&done), [0, 1, 2].map(|node| (node, Some(7))));
}

fn pbft(nodes: u16, traitors: u16, seed: u64) -> Cluster<pbft::Pbft> {
    let config = pbft::Config { nodes, traitors, commit: true, seed, retry_after: ROUND, wait: ROUND * 10_000 };
    Cluster::new(&config, nodes)
}

/// Submits a distinct proposal to each loyal node, and returns their decisions once all have decided or time runs out.
fn run_to_decision(cluster: &mut Cluster<pbft::Pbft>, instance: &str, loyal: &[usize]) -> Vec<Option<i64>> {
    let proposals: Vec<(usize, i64)> = loyal.iter().map(|node| (*node, *node as i64)).collect();
    let mut done = cluster.propose(instance, &proposals);
    for _ in 0..200 {
        if decisions(&done).len() == loyal.len() {
            break;
        }
        done.extend(cluster.advance(ROUND / 4, pbft::Tick));
    }
    decisions(&done).into_iter().map(|(_, order)| order).collect()
}

#[test]
fn pbft_message_count_matches_paper() {
    // Pre-prepares from the primary, prepares from each backup, and commits from every node.
    for nodes in [4, 7] {
        let done = pbft(nodes, 0, 1).propose("d0", &[(0, 7)]);
        assert_eq!(decisions(&done), [(0, Some(7))]);
        let others = usize::from(nodes - 1);
        assert_eq!(sent(&done), others + others * others + others * (others + 1), "{nodes} nodes");
    }
}

#[test]
fn a_silent_primary_is_replaced() {
    let mut cluster = pbft(4, 0, 1);
    cluster.0.dead = [0].into();
    assert_eq!(run_to_decision(&mut cluster, "d0", &[2, 3]), [Some(2), Some(2)]);
    // The old primary learns the decision when it returns, and its own proposal loses.
    cluster.0.dead.clear();
    assert_eq!(run_to_decision(&mut cluster, "d0", &[0, 1, 2, 3]), [Some(2); 4]);
}

#[test]
fn pbft_disagrees_only_with_a_third_traitors() {
    let decisions = |nodes: u16, traitors, seed| -> Vec<Vec<Option<i64>>> {
        let loyal: Vec<usize> = (0..usize::from(nodes - traitors)).collect();
        let mut cluster = pbft(nodes, traitors, seed);
        (0..nodes).map(|n| run_to_decision(&mut cluster, &format!("d{n}"), &loyal)).collect()
    };
    for (nodes, traitors) in [(4, 1), (5, 1), (7, 2)] {
        for seed in 0..50 {
            let decisions = decisions(nodes, traitors, seed);
            let all = decisions.iter().all(|decisions| decisions.len() == usize::from(nodes - traitors));
            assert!(all && agree(&decisions), "{nodes} with {traitors}, seed {seed}: {decisions:?}");
        }
    }
    for (nodes, traitors) in [(3, 1), (4, 2), (7, 3)] {
        let split = (0..50).filter(|seed| !agree(&decisions(nodes, traitors, *seed))).count();
        assert!(split > 5, "{nodes} with {traitors}: {split} of 50");
    }
}

#[test]
fn ben_or_round_takes_two_broadcasts() {
    let config = ben_or::Config { nodes: 4, coin: false, seed: 1, retry_after: ROUND, wait: ROUND * 100 };
    let mut cluster: Cluster<ben_or::BenOr> = Cluster::new(&config, 4);
    let done = cluster.propose("d0", &[(0, 1), (1, 1), (2, 1), (3, 1)]);
    assert_eq!(decisions(&done), [0, 1, 2, 3].map(|node| (node, Some(1))));
    let votes = |(_, effect): &&(usize, Effect<ben_or::BenOr>)| match effect {
        Effect::Send { message, .. } => message.asks && !matches!(message.say, ben_or::Payload::Decided(_)),
        _ => false,
    };
    assert_eq!(done.iter().filter(votes).count(), 4 * 3 * 2);
}

#[test]
fn a_split_vote_is_decided_by_coins_and_never_without() {
    for coin in [true, false] {
        let config = ben_or::Config { nodes: 4, coin, seed: 1, retry_after: ROUND, wait: ROUND * 1000 };
        let mut cluster: Cluster<ben_or::BenOr> = Cluster::new(&config, 4);
        // Lost messages are retransmitted, and the delivery order is deterministic.
        let mut done = cluster.propose("d0", &[(0, 0), (1, 1), (2, 0), (3, 1)]);
        for _ in 0..100 {
            if decisions(&done).len() == 4 || sent(&done) > 20_000 {
                break;
            }
            done.extend(cluster.advance(ROUND, ben_or::Tick));
        }
        let decisions = decisions(&done);
        assert_eq!(decisions.len(), if coin { 4 } else { 0 }, "{decisions:?}");
        assert!(decisions.windows(2).all(|pair| pair[0].1 == pair[1].1), "{decisions:?}");
    }
}

#[test]
fn proposers_agree_on_what_was_accepted_first() {
    let config = synod::Config {
        proposers: 2,
        acceptors: 3,
        learners: 1,
        durable: true,
        back_off: true,
        retry_after: ROUND,
        wait: ROUND * 100,
    };
    let mut cluster: Cluster<synod::Synod> = Cluster::new(&config, 6);
    let done = cluster.propose("d0", &[(0, 5)]);
    assert_eq!(decisions(&done), [(0, Some(5))]);
    // Three each of prepare, promise, accept and accepted. The second and third acceptances each notify both proposers.
    assert_eq!(sent(&done), 3 + 3 + 3 + 3 + 2 * 2);
    // The second proposer later proposes a different value.
    assert_eq!(decisions(&cluster.propose("d0", &[(1, 6)])), [(1, Some(5))]);
}

#[test]
fn two_generals_go_together_unless_the_last_message_is_lost() {
    for acknowledgements in 0..=10 {
        let config = two_generals::Config { acknowledgements, copies: 1, timeout: ROUND };
        let mut cluster: Cluster<two_generals::TwoGenerals> = Cluster::new(&config, 2);
        let done = cluster.propose("d0", &[(0, 7), (1, 7)]);
        assert_eq!(decisions(&done), [(0, Some(7)), (1, Some(7))], "{acknowledgements}");
        assert_eq!(sent(&done), acknowledgements as usize + 1);
    }
}

/// One general attacks alone if only the last message is lost. Copies make that less likely.
#[test]
fn copies_reduce_but_do_not_eliminate_disagreement() {
    const TRIES: u64 = 4_000;
    const LOST: f64 = 0.5;
    for (acknowledgements, copies) in [(0, 1), (0, 2), (0, 4), (1, 2), (2, 1), (2, 3)] {
        let config = two_generals::Config { acknowledgements, copies, timeout: ROUND };
        let alone = |seed: &u64| {
            let mut nodes = [0, 1].map(|node| two_generals::TwoGenerals::new(&config, NodeId(node)));
            let mut attacks = [false; 2];
            let ask = |_| Request::Propose { thing: "d0".into(), value: 7 };
            let mut todo: Vec<(usize, Input<two_generals::TwoGenerals>)> =
                [1, 0].map(|node| (node, Input::Request { id: RequestId(0), request: ask(node) })).into();
            let mut sent = 0;
            while let Some((node, input)) = todo.pop() {
                let mut effects = Effects::default();
                let now = ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO };
                nodes[node].step(input, now, &mut effects);
                for effect in effects.drain() {
                    match effect {
                        Effect::Send { to, message } => {
                            sent += 1;
                            if !Seed(*seed).decide(&[sent]).chance(LOST) {
                                todo.push((to.0.into(), Input::Message { from: NodeId(node as u16), message }));
                            }
                        }
                        Effect::Respond { .. } => attacks[node] = true,
                        _ => {}
                    }
                }
            }
            attacks[0] != attacks[1]
        };
        let share = (0..TRIES).filter(alone).count() as f64 / TRIES as f64;
        // All copies of one message are lost.
        let lost = LOST.powi(copies as i32);
        let expected = (1.0 - lost).powi(acknowledgements as i32) * lost;
        let error = (expected * (1.0 - expected) / TRIES as f64).sqrt();
        assert!((share - expected).abs() < 4.0 * error, "{acknowledgements}, {copies} copies: {share}, not {expected}");
    }
}
