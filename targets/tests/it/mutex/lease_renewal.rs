//! A short renewal must not shorten a longer persisted lease, because the client may never receive the renewal's
//! response.

use duress_core::history::Value;
use duress_textbook_algorithms::mutex::{coordinator::Coordinator, maekawa::Maekawa, ricart_agrawala::RicartAgrawala};
use duress_textbook_common::System;

use super::support::{acquire, renew};
use crate::cluster::{Cluster, ms};

/// Grants a ten-second lease, renews it for one second and restarts the node. Returns the second at which another
/// client enters.
fn seconds_until_next_grant<S: System>() -> u32 {
    let mut cluster = Cluster::<S>::new("nodes=2 attempt_timeout=60000ms");
    let token = cluster.call(0, acquire(10_000)).unwrap().unwrap().as_u64().unwrap();
    assert_eq!(cluster.call(0, renew(token, 1_000)), Some(Ok(Value::Nil)));
    cluster.restart(0);
    let request = cluster.submit(1, acquire(1_000));
    let has_entered = |_: &u32| {
        cluster.run(ms(1_000));
        matches!(cluster.result(request), Some(Ok(_)))
    };
    (1..30).find(has_entered).expect("the second client eventually acquires the lock")
}

#[test]
fn short_renewal_does_not_shorten_lease() {
    let entered = [
        seconds_until_next_grant::<Coordinator>(),
        seconds_until_next_grant::<RicartAgrawala>(),
        seconds_until_next_grant::<Maekawa>(),
    ];
    assert!(entered.iter().all(|seconds| (10..20).contains(seconds)), "{entered:?}");
}
