//! Two-phase commit on a lossless network: message counts, and blocking after a coordinator crash.

use duress_core::history::Value;
use duress_textbook_algorithms::commit::TwoPhaseCommit;

use super::{read, transfer};
use crate::cluster::{Cluster, ms};

fn cluster(unilateral: bool) -> Cluster<TwoPhaseCommit> {
    Cluster::new(&format!("nodes=3 unilateral={unilateral} retry_after=100ms"))
}

#[test]
fn transfer_costs_four_messages_per_participant() {
    let mut cluster = cluster(false);
    assert_eq!(cluster.call(0, transfer(1, 2)), Some(Ok(Value::Nil)));
    let sent: Vec<String> = cluster.sent.iter().map(|message| format!("{message:?}")).collect();
    for kind in ["Prepare", "Yes", "Decide", "Done"] {
        assert_eq!(sent.iter().filter(|text| text.contains(&format!("kind: {kind}"))).count(), 2, "{kind}: {sent:?}");
    }
    assert_eq!((sent.len(), read(&mut cluster, 2, &[0, 1, 2])), (8, Ok(vec![0, -5, 5])));
}

#[test]
fn nothing_is_lost_when_votes_are_late() {
    let mut cluster = cluster(false);
    // n3 coordinates, and n2 misses the first `Prepare`.
    cluster.dead = [1].into();
    assert_eq!(cluster.call(2, transfer(1, 2)), None);
    cluster.dead.clear();
    for time in [130, 500] {
        cluster.run(ms(time));
        assert_eq!(read(&mut cluster, 0, &[0, 1, 2]), Ok(vec![0, -5, 5]));
    }
}

#[test]
fn crashed_coordinator_blocks_unless_participant_aborts() {
    for (unilateral, balances) in [(false, [5, -5, 0]), (true, [5, 0, 0])] {
        let mut cluster = cluster(unilateral);
        // n1 coordinates and owns account 0. Both nodes vote, and n1 crashes after deciding but before notifying n2.
        cluster.submit(0, transfer(1, 0));
        cluster.deliver(0, false);
        cluster.deliver(0, false);
        cluster.in_flight.clear();
        cluster.dead = [0].into();
        assert_eq!(read(&mut cluster, 2, &[1]), Err("locked".into()), "n2 is prepared");
        cluster.run(ms(600));
        assert_eq!(read(&mut cluster, 2, &[1]).is_ok(), unilateral, "n2 stays prepared unless it aborts unilaterally");
        cluster.restart(0);
        cluster.run(ms(400));
        assert_eq!(read(&mut cluster, 2, &[0, 1, 2]), Ok(balances.into()), "unilateral: {unilateral}");
    }
}
