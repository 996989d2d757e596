//! Message counts and decisions on a lossless network.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_target_api::Input;
use duress_target_api::client::Disposition;
use duress_textbook_algorithms::consensus::ben_or::{BenOr, Vote};
use duress_textbook_algorithms::consensus::{generals::Generals, pbft::Pbft, synod::Synod, two_generals::TwoGenerals};
use duress_textbook_common::System;

use super::proposal;
use crate::cluster::{Cluster, ms};

const ROUND: Duration = ms(100);

impl<S: System> Cluster<S> {
    /// Forgets the earlier responses, and submits concurrent (node, value) proposals.
    fn propose(&mut self, instance: &str, proposals: impl IntoIterator<Item = (usize, i64)>) {
        self.responses.clear();
        proposals.into_iter().for_each(|(node, value)| _ = self.submit(node, proposal(instance, value)));
        self.settle();
    }

    fn advance(&mut self, time: Duration) {
        self.tick(time, 0..self.nodes.len());
    }

    /// The decisions returned to clients, sorted by node.
    fn decisions(&self) -> Vec<(usize, Option<i64>)> {
        let decided = self.responses.iter().filter(|response| response.reply.disposition == Disposition::Ok);
        let mut decisions: Vec<_> = decided.map(|response| (response.node, response.reply.result.as_int())).collect();
        decisions.sort_unstable();
        decisions
    }
}

fn generals(nodes: usize, traitors: usize, signed: bool, rounds: usize) -> Cluster<Generals> {
    Cluster::new(&format!("nodes={nodes} traitors={traitors} signed={signed} rounds={rounds} round=100ms"))
}

/// The loyal nodes' decisions for one instance per commander.
fn loyal_decisions(nodes: usize, traitors: usize, signed: bool, rounds: usize) -> Vec<Vec<Option<i64>>> {
    let mut cluster = generals(nodes, traitors, signed, rounds);
    let loyal = nodes - traitors;
    let run_instance = |number| {
        cluster.propose(&format!("d{number}"), (0..loyal).map(|node| (node, 7)));
        cluster.advance(ROUND * (rounds as u32 + 1));
        let decisions = cluster.decisions();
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
        let mut cluster = generals(nodes, 0, false, rounds);
        cluster.propose("d0", [(0, 7)]);
        assert_eq!(cluster.sent.len(), messages, "{nodes} nodes, {rounds} rounds");
    }
}

#[test]
fn loyal_generals_obey_one_order_if_more_than_two_thirds_are_loyal() {
    for (nodes, traitors) in [(4, 0), (4, 1), (5, 1), (7, 2)] {
        let decisions = loyal_decisions(nodes, traitors, false, traitors + 1);
        assert!(agree(&decisions), "{nodes} with {traitors}: {decisions:?}");
        // A loyal commander is obeyed.
        for orders in &decisions[..nodes - traitors] {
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
    cluster.syncs = false;
    cluster.propose("d0", [(0, 7)]);
    cluster.advance(ROUND * 10);
    assert!(cluster.sent.is_empty());
    cluster.syncs = true;
    cluster.step(0, Input::Durable { through: 1 });
    cluster.propose("d0", [(1, 8), (2, 9)]);
    cluster.advance(ROUND * 3);
    assert_eq!(cluster.decisions(), [0, 1, 2].map(|node| (node, Some(7))));
}

fn pbft(nodes: usize, traitors: usize, seed: u64) -> Cluster<Pbft> {
    Cluster::seeded(&format!("nodes={nodes} traitors={traitors} retry_after=100ms"), seed)
}

/// Submits a distinct proposal to each loyal node, and returns their decisions once all have decided or time runs out.
fn run_to_decision(cluster: &mut Cluster<Pbft>, instance: &str, loyal: &[usize]) -> Vec<Option<i64>> {
    cluster.propose(instance, loyal.iter().map(|node| (*node, *node as i64)));
    for _ in 0..200 {
        if cluster.decisions().len() == loyal.len() {
            break;
        }
        cluster.advance(ROUND / 4);
    }
    cluster.decisions().into_iter().map(|(_, order)| order).collect()
}

#[test]
fn pbft_message_count_matches_paper() {
    // Pre-prepares from the primary, prepares from each backup, and commits from every node.
    for nodes in [4, 7] {
        let mut cluster = pbft(nodes, 0, 1);
        let others = nodes - 1;
        cluster.propose("d0", [(0, 7)]);
        assert_eq!(cluster.decisions(), [(0, Some(7))]);
        assert_eq!(cluster.sent.len(), others + others * others + others * (others + 1), "{nodes} nodes");
    }
}

#[test]
fn a_silent_primary_is_replaced() {
    let mut cluster = pbft(4, 0, 1);
    cluster.dead = [0].into();
    assert_eq!(run_to_decision(&mut cluster, "d0", &[2, 3]), [Some(2), Some(2)]);
    // The old primary learns the decision when it returns, and its own proposal loses.
    cluster.dead.clear();
    assert_eq!(run_to_decision(&mut cluster, "d0", &[0, 1, 2, 3]), [Some(2); 4]);
}

#[test]
fn pbft_disagrees_only_with_a_third_traitors() {
    let decisions = |nodes: usize, traitors, seed| -> Vec<Vec<Option<i64>>> {
        let mut cluster = pbft(nodes, traitors, seed);
        let loyal = Vec::from_iter(0..nodes - traitors);
        (0..nodes).map(|n| run_to_decision(&mut cluster, &format!("d{n}"), &loyal)).collect()
    };
    for (nodes, traitors) in [(4, 1), (5, 1), (7, 2)] {
        for seed in 0..50 {
            let decisions = decisions(nodes, traitors, seed);
            let all = decisions.iter().all(|decisions| decisions.len() == nodes - traitors);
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
    let mut cluster = Cluster::<BenOr>::new("nodes=4 coin=false");
    cluster.propose("d0", [(0, 1), (1, 1), (2, 1), (3, 1)]);
    assert_eq!(cluster.decisions(), [0, 1, 2, 3].map(|node| (node, Some(1))));
    let votes = cluster.sent.iter().filter(|message| message.is_current && !matches!(message.vote, Vote::Decided(_)));
    assert_eq!(votes.count(), 4 * 3 * 2);
}

#[test]
fn a_split_vote_is_decided_by_coins_and_never_without() {
    for coin in [true, false] {
        let mut cluster = Cluster::<BenOr>::new(&format!("nodes=4 coin={coin} retry_after=100ms"));
        // The delivery order is deterministic.
        cluster.propose("d0", [(0, 0), (1, 1), (2, 0), (3, 1)]);
        for _ in 0..100 {
            if cluster.decisions().len() == 4 || cluster.sent.len() > 20_000 {
                break;
            }
            cluster.advance(ROUND);
        }
        let decisions = cluster.decisions();
        assert_eq!(decisions.len(), if coin { 4 } else { 0 }, "{decisions:?}");
        assert!(decisions.windows(2).all(|pair| pair[0].1 == pair[1].1), "{decisions:?}");
    }
}

#[test]
fn proposers_agree_on_what_was_accepted_first() {
    let mut cluster = Cluster::<Synod>::new("nodes=2 acceptors=3 learners=1");
    cluster.propose("d0", [(0, 5)]);
    assert_eq!(cluster.decisions(), [(0, Some(5))]);
    // Three each of prepare, promise, accept and accepted. The second and third acceptances each notify both proposers.
    assert_eq!(cluster.sent.len(), 3 + 3 + 3 + 3 + 2 * 2);
    // The second proposer later proposes a different value.
    cluster.propose("d0", [(1, 6)]);
    assert_eq!(cluster.decisions(), [(1, Some(5))]);
}

#[test]
fn two_generals_go_together_unless_the_last_message_is_lost() {
    for acknowledgements in 0..=10 {
        let mut cluster = Cluster::<TwoGenerals>::new(&format!("acknowledgements={acknowledgements}"));
        cluster.propose("d0", [(0, 7), (1, 7)]);
        assert_eq!(cluster.decisions(), [(0, Some(7)), (1, Some(7))], "{acknowledgements}");
        assert_eq!(cluster.sent.len(), acknowledgements + 1);
    }
}

/// One general attacks alone if only the last message is lost. Copies make that less likely.
#[test]
fn copies_reduce_but_do_not_eliminate_disagreement() {
    const TRIES: u64 = 4_000;
    const LOST: f64 = 0.5;
    for (acknowledgements, copies) in [(0, 1), (0, 2), (0, 4), (1, 2), (2, 1), (2, 3)] {
        let alone = |seed: &u64| {
            let mut cluster =
                Cluster::<TwoGenerals>::new(&format!("acknowledgements={acknowledgements} copies={copies}"));
            // Time stands still, so a delayed message is lost.
            let seed = Seed(*seed);
            cluster.delays = Box::new((0..).map(move |number| seed.decide(&[number]).chance(LOST).into()));
            cluster.propose("d0", [(0, 7), (1, 7)]);
            cluster.decisions().len() == 1
        };
        let share = (0..TRIES).filter(alone).count() as f64 / TRIES as f64;
        // All copies of one message are lost.
        let lost = LOST.powi(copies);
        let expected = (1.0 - lost).powi(acknowledgements) * lost;
        let error = (expected * (1.0 - expected) / TRIES as f64).sqrt();
        assert!((share - expected).abs() < 4.0 * error, "{acknowledgements}, {copies} copies: {share}, not {expected}");
    }
}
