//! Process numbering and the choice of a node.

use duress_core::history::Outcome::{Fail, Info, Ok};
use duress_lifecycle::{Done, Sessions};

use crate::course;

#[test]
fn process_numbers_are_unique_and_placement_wraps_around() {
    let mut sessions = Sessions::new(&course());
    let all = [sessions.slot(0), sessions.slot(1), sessions.open(2, 2), sessions.unrecorded(0), sessions.open(3, 3)];
    let placed = all.map(|session| (session.process.0, session.client, session.node));
    assert_eq!(placed, [(0, 0, 0), (1, 1, 1), (2, 0, 2), (1 << 30, 0, 0), (3, 1, 0)]);
}

#[test]
fn only_an_indeterminate_operation_retires_its_process() {
    let mut sessions = Sessions::new(&course());
    let mut session = sessions.slot(1);
    let states = [Ok, Fail, Info, Ok].map(|outcome| {
        session.begin();
        sessions.renew_if_indeterminate(&mut session, outcome);
        (session.process.0, session.sequence)
    });
    assert_eq!(states, [(1, 1), (1, 2), (2, 0), (2, 1)]);
}

#[test]
fn a_sticky_session_follows_the_node_that_served() {
    let mut sessions = Sessions::new(&course());
    let mut session = sessions.slot(1);
    for (outcome, sticky, contact) in [(Ok, true, 2), (Fail, true, 1), (Ok, false, 1)] {
        let done = Done { outcome, node: Some(2), ..Done::client_timeout() };
        let completion = session.complete(sessions.next_probe(), done, sticky, &course().nodes);
        assert_eq!((session.node, session.contact, completion.node.as_deref()), (1, contact, Some("n3")));
    }
}

#[test]
fn probes_use_fresh_keys() {
    let mut sessions = Sessions::new(&course());
    assert_ne!(sessions.next_probe().key, sessions.next_probe().key);
}
