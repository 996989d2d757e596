//! Demonstrates the result of M. J. Fischer, N. A. Lynch and M. S. Paterson (1985) on [`BenOr`]: an adversary that
//! controls delivery order can prevent a decision, unless nodes toss coins.
//!
//! Machines are pure, so the adversary tries each message on a copy of its receiver. It delays a message that would
//! advance a decision for as long as any other is in flight. Every message is eventually delivered.

use std::path::Path;

use duress_core::seed::Seed;
use duress_target_api::{Effect, Effects, Input, Machine, NodeId};
use duress_textbook_algorithms::consensus::ben_or::{BenOr, Vote};
use duress_textbook_common::Node;

use super::proposal;
use crate::cluster::{Cluster, InFlight};

/// The number of nodes. Three prefer 0, which is enough to decide in the first round.
const NODES: u16 = 4;
/// The round limit of a trial.
const MAX_ROUNDS: u32 = 12;
/// The number of trials per data point.
const RUNS: u64 = 400;

/// The policy that chooses the next message to deliver.
#[derive(Clone, Copy)]
enum Scheduler {
    Random,
    Adversary,
}

/// Whether a message would make its receiver advance a decision.
fn is_decisive(cluster: &Cluster<BenOr>, sent: &InFlight<BenOr>) -> bool {
    let mut node = cluster.nodes[sent.to].clone();
    let mut effects = Effects::default();
    let input = Input::Message { from: NodeId(sent.from as u16), message: sent.message.clone() };
    node.step(input, cluster.clock(), &mut effects);
    node.step(Input::Durable { through: u64::MAX }, cluster.clock(), &mut effects);
    effects.drain().any(|effect| matches!(&effect, Effect::Send { message, .. } if Node::<BenOr>::decides(message)))
}

/// The round of the first decision, if it is within the limit.
fn decided(coin: bool, order: Scheduler, seed: u64) -> Option<u32> {
    let mut cluster = Cluster::<BenOr>::seeded(&format!("nodes={NODES} coin={coin}"), seed);
    (0..NODES).for_each(|node| _ = cluster.submit(node.into(), proposal("d0", i64::from(node == NODES - 1))));
    for turn in 0.. {
        let any = Seed(seed).derive("order").decide(&[turn]).below(cluster.in_flight.len() as u64) as usize;
        let next = match order {
            Scheduler::Random => any,
            Scheduler::Adversary => {
                cluster.in_flight.iter().position(|sent| !is_decisive(&cluster, sent)).unwrap_or(any)
            }
        };
        cluster.deliver(next, false);
        for message in cluster.sent.drain(..) {
            match message.vote {
                Vote::Decided(_) => return Some(message.round),
                _ if message.round > MAX_ROUNDS => return None,
                _ => {}
            }
        }
    }
    None
}

/// The percentage of trials still undecided after each round.
fn undecided(coin: bool, order: Scheduler) -> Vec<f64> {
    let decided: Vec<Option<u32>> = (0..RUNS).map(|seed| decided(coin, order, seed)).collect();
    let undecided = |round| decided.iter().filter(|decided| decided.is_none_or(|when| when > round)).count();
    (1..=MAX_ROUNDS).map(|round| undecided(round) as f64 * 100.0 / RUNS as f64).collect()
}

#[test]
fn only_a_coin_beats_an_adversary() {
    let without_coin = undecided(false, Scheduler::Adversary);
    assert!(without_coin.iter().all(|undecided| *undecided == 100.0), "{without_coin:?}");
    let with_coin = undecided(true, Scheduler::Adversary);
    // All coins must agree. Otherwise the adversary can show every node a dissenting vote.
    for (round, undecided) in (1..).zip(&with_coin) {
        let expected = (1.0 - 0.5f64.powi(i32::from(NODES) - 1)).powi(round - 1) * 100.0;
        let error = (expected * (100.0 - expected) / RUNS as f64).sqrt();
        assert!((undecided - expected).abs() <= 4.0 * error, "round {round}: {undecided} %, and not {expected} %");
    }
    let fair = undecided(false, Scheduler::Random);

    let shown = [1, 2, 3, 4, 6, 8, 12];
    let row = |name: &str, undecided: &[f64]| {
        let cells: String = shown.iter().map(|round| format!(" {:.0} % |", undecided[round - 1])).collect();
        format!("| {name} |{cells}\n")
    };
    let head: String = shown.iter().map(|round| format!(" {round} |")).collect();
    let table = format!("| undecided after round |{head}\n|---|{}\n", "---|".repeat(shown.len()))
        + &row("no coin, random delivery", &fair)
        + &row("no coin, adversarial delivery", &without_coin)
        + &row("coin, adversarial delivery", &with_coin);
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/targets.md");
    let written = std::fs::read_to_string(&file).unwrap();
    let fresh =
        duress_core::plugin::docs::replace_generated(&written, "adversary", &table).expect("the marks of the table");
    if std::env::var_os("DURESS_WRITE_DOCS").is_some() {
        return std::fs::write(file, fresh).unwrap();
    }
    assert!(written == fresh, "{} is out of date: run this test with DURESS_WRITE_DOCS=1", file.display());
}
