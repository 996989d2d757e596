//! Fairness of the Ricart-Agrawala algorithm under arbitrary message interleavings.
//!
//! Requests are granted in *happened-before* order (L. Lamport, 1978), so a node that has received a request overtakes
//! it at most once. The algorithm does not guarantee wall-clock order.

use std::time::Duration;

use duress_mutex::ricart_agrawala::{Config, RicartAgrawala};
use proptest::prelude::*;

use crate::support::Cluster;

const NODES: usize = 4;

/// A node's outstanding lock request.
#[derive(Clone, Default)]
struct Wish {
    /// The number of messages sent before the request.
    since: usize,
    /// The nodes that have received the request.
    heard: [bool; NODES],
    /// The nodes whose requests happened before this one.
    after: [bool; NODES],
    /// The number of times that each node entered after receiving this request.
    overtaken: [usize; NODES],
}

/// The fairness properties observed in one run.
#[derive(Debug, Default, PartialEq)]
struct Seen {
    /// A grant violated happened-before order.
    unordered: bool,
    /// The maximum number of times that one node overtook a request that it had received.
    bypassed: usize,
    /// A grant violated wall-clock order.
    later_first: bool,
}

/// Runs a schedule of acquisitions, releases and deliveries.
fn run(merge_clocks: bool, steps: &[(u8, usize)]) -> Seen {
    let second = Duration::from_secs(1);
    let config = Config { nodes: NODES as u16, merge_clocks, retry_after: second, wait: second };
    let mut cluster: Cluster<RicartAgrawala> = Cluster::new(&config, NODES as u16);
    let mut wishes: [Option<Wish>; NODES] = Default::default();
    let mut seen = Seen::default();
    for (what, which) in steps {
        let inside = cluster.inside.len();
        match what {
            0 | 1 => {
                let node = which % NODES;
                if wishes[node].is_none() && cluster.inside.iter().all(|(other, _)| *other != node) {
                    let after =
                        std::array::from_fn(|other| wishes[other].as_ref().is_some_and(|wish| wish.heard[node]));
                    wishes[node] = Some(Wish { since: cluster.sent, after, ..Wish::default() });
                    cluster.acquire(node);
                }
            }
            2 => {
                if !merge_clocks {
                    // Tokens go backwards, too.
                    cluster.last = 0;
                }
                cluster.release();
            }
            _ => {
                if let Some((from, to, sent)) = cluster.delivered(*which)
                    && let Some(wish) = &mut wishes[from]
                {
                    // The request is the node's first message after `since`, and links are FIFO.
                    wish.heard[to] |= sent > wish.since;
                }
            }
        }
        if cluster.inside.len() <= inside {
            continue;
        }
        let (node, _) = cluster.inside[inside];
        let Some(own) = wishes[node].take() else { continue };
        for (other, wish) in wishes.iter_mut().enumerate() {
            let Some(wish) = wish else { continue };
            wish.after[node] = false;
            seen.unordered |= own.after[other];
            seen.later_first |= wish.since < own.since;
            if wish.heard[node] {
                wish.overtaken[node] += 1;
                seen.bypassed = seen.bypassed.max(wish.overtaken[node]);
            }
        }
    }
    seen
}

fn steps() -> impl Strategy<Value = Vec<(u8, usize)>> {
    prop::collection::vec((0u8..12, 0usize..64), 0..400)
}

proptest! {
    #[test]
    fn who_had_heard_of_another_comes_after_it(steps in steps()) {
        let seen = run(true, &steps);
        prop_assert!(!seen.unordered && seen.bypassed <= 1, "{seen:?}");
    }
}

/// A wall-clock fairness check would reject the correct algorithm. The happened-before check rejects only the broken
/// one.
#[test]
fn the_clock_on_the_wall_says_nothing() {
    let many = |merge_clocks| {
        let step = |run: u64, step: u64| {
            let lot = duress_core::seed::Seed(run).decide(&[step]);
            (lot.below(12) as u8, (lot.bits() >> 40) as usize % 64)
        };
        (0..300).map(move |number| run(merge_clocks, &(0..400).map(|at| step(number, at)).collect::<Vec<_>>()))
    };
    assert!(many(true).any(|seen| seen.later_first));
    assert!(many(true).all(|seen| !seen.unordered && seen.bypassed <= 1));
    assert!(many(false).any(|seen| seen.unordered));
}
