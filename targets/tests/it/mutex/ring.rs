//! Scripted and randomized tests of the token ring.

use duress_core::history::Value;
use duress_target_api::NodeId;
use duress_target_api::client::Disposition;
use duress_textbook_algorithms::mutex::ring::Ring;
use proptest::prelude::*;

use super::support::{acquire, release, renew};
use crate::cluster::{Cluster, ms};

const LEASE: u64 = 100;

/// A ring that has had `warm_up` milliseconds to make its token. Messages take the `delays` in turn.
fn ring(options: &str, delays: Vec<u64>, warm_up: u64) -> Cluster<Ring> {
    let mut ring = Cluster::new(options);
    ring.delays = Box::new(delays.into_iter().cycle());
    ring.run(ms(warm_up));
    ring
}

fn quick(options: &str) -> Cluster<Ring> {
    ring(options, vec![1], 300)
}

/// Requests the lock, waits, and returns the token.
fn token_within(ring: &mut Cluster<Ring>, node: usize, lease: u64, wait: u64) -> Result<u64, String> {
    let id = ring.submit(node, acquire(lease));
    ring.run(ms(wait));
    Ok(ring.result(id).ok_or("no reply")??.as_u64().unwrap())
}

#[test]
fn nodes_acquire_in_turn() {
    let mut ring = quick("nodes=3");
    let mut last = 0;
    for turn in 0..9 {
        let token = token_within(&mut ring, turn % 3, LEASE, 200).unwrap();
        assert!(token > last, "{token} after {last}");
        last = token;
    }
    assert_eq!(last >> 32, 3, "one token all the time");
}

#[test]
fn lock_is_held_until_release_or_expiry() {
    let mut ring = quick("nodes=3");
    let token = token_within(&mut ring, 0, LEASE, 60).unwrap();
    assert_eq!(ring.call(0, acquire(LEASE)), Some(Err("lock-held".into())));
    assert_eq!(ring.call(0, renew(token + 1, LEASE)), Some(Err("not-holder".into())));
    assert_eq!(ring.call(0, renew(token, LEASE)), Some(Ok(Value::Nil)));
    let elsewhere = ring.submit(1, release(token));
    assert_eq!(ring.reply(elsewhere).unwrap().disposition, Disposition::Redirect(NodeId(0)));
    assert_eq!(ring.call(0, release(token)), Some(Ok(Value::Nil)));
    let second = token_within(&mut ring, 2, LEASE, 100 + LEASE).unwrap();
    assert!(token < second && second < token_within(&mut ring, 1, LEASE, 100).unwrap());
}

#[test]
fn a_dead_successor_is_skipped() {
    let mut ring = quick("nodes=3");
    ring.paused.insert(1);
    ring.run(ms(1500));
    for node in [2, 0] {
        assert!(token_within(&mut ring, node, LEASE, 240 + LEASE).is_ok());
    }
}

/// Without a witness, neither of two nodes can regenerate the token alone.
#[test]
fn witness_lets_one_of_two_nodes_continue() {
    for (witnesses, serves) in [(0, false), (1, true)] {
        let mut ring = quick(&format!("nodes=2 witnesses={witnesses}"));
        ring.paused.insert(0);
        ring.run(ms(1500));
        assert_eq!(token_within(&mut ring, 1, LEASE, 240).is_ok(), serves, "{witnesses}");
    }
}

#[test]
fn a_witness_never_has_the_token() {
    let mut ring = quick("nodes=2 witnesses=1");
    for turn in 0..6 {
        ring.paused = [turn % 2].into();
        ring.run(ms(1500));
        assert_eq!(token_within(&mut ring, 2, LEASE, 500), Err("unavailable".into()));
    }
}

/// The flaw shown by examples/ring-pause.yaml: two concurrent holders, distinguished by their fencing tokens.
#[test]
fn paused_holder_is_superseded() {
    let mut ring = quick("nodes=3");
    let old = token_within(&mut ring, 0, 60_000, 60).unwrap();
    ring.paused.insert(0);
    ring.run(ms(1000));
    assert!(token_within(&mut ring, 1, LEASE, 200).unwrap() >> 32 > old >> 32);
    ring.paused.clear();
    ring.run(ms(200));
    assert_eq!(ring.call(0, release(old)), Some(Err("not-holder".into())));
}

/// The grants as (request, time in milliseconds, token), in the order of their times.
fn grants(ring: &Cluster<Ring>) -> Vec<(u64, u64, u64)> {
    ring.responses
        .iter()
        .filter_map(|one| Some((one.id, one.at.as_millis() as u64, one.reply.result.as_u64()?)))
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Without pauses or long delays, leases do not overlap and fencing tokens increase.
    #[test]
    fn leases_do_not_overlap_without_pauses(
        nodes in 2..6usize,
        delays in prop::collection::vec(1..12u64, 50..200),
        requests in prop::collection::vec((0..6usize, 1..60u64), 10..60),
    ) {
        let mut ring = ring(&format!("nodes={nodes}"), delays, 500);
        for (node, after) in requests {
            ring.submit(node % nodes, acquire(LEASE));
            ring.run(ms(after));
        }
        ring.run(ms(600));
        let grants = grants(&ring);
        prop_assert!(!grants.is_empty());
        for pair in grants.windows(2) {
            prop_assert!(pair[1].2 > pair[0].2 && pair[1].1 >= pair[0].1 + LEASE, "{pair:?}");
        }
    }

    /// Under arbitrary pauses, a grant's token exceeds those of all grants completed before its request.
    #[test]
    fn tokens_increase_despite_pauses(
        delays in prop::collection::vec(1..80u64, 50..200),
        steps in prop::collection::vec((0..3usize, 1..300u64, any::<bool>()), 10..60),
    ) {
        let mut ring = ring("nodes=3", delays, 500);
        let mut requested_at = std::collections::BTreeMap::new();
        for (node, after, pause) in steps {
            if pause {
                ring.paused = [(node + 1) % 3].into();
            }
            let node = if ring.paused.contains(&node) { (node + 1) % 3 } else { node };
            requested_at.insert(ring.submit(node, acquire(LEASE)), ring.now.as_millis() as u64);
            ring.run(ms(after));
        }
        let grants = grants(&ring);
        for earlier in &grants {
            for later in grants.iter().filter(|later| requested_at[&later.0] > earlier.1) {
                prop_assert!(later.2 > earlier.2, "{later:?} after {earlier:?}");
            }
        }
    }
}
