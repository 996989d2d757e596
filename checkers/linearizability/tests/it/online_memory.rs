//! Online checking of a register that is never idle, with enough values to recycle their IDs.

use duress_checker_api::{Budget, RegisterOp};
use duress_linearizability::engine::online::{Online, State};

#[test]
fn values_stay_distinct_after_id_reuse() {
    let mut online = Online::new(0, Budget::default());
    // This write stays in flight, so that the key's state is never reset.
    online.invoke(0, 0, RegisterOp::Write(1_000_000));
    for value in 1..8_000 {
        online.invoke(1, 0, RegisterOp::Write(value));
        assert_eq!(online.ok(1, None), None, "{value}");
        online.invoke(2, 0, RegisterOp::Read);
        assert_eq!(online.ok(2, Some(value)), None, "{value} is the latest write");
    }
    online.invoke(2, 0, RegisterOp::Read);
    assert_eq!(online.ok(2, Some(1_000_000)), None, "the write in progress may take effect");
    assert_eq!(online.state(0), State::Valid);
    online.invoke(2, 0, RegisterOp::Read);
    assert!(online.ok(2, Some(7_999)).is_some(), "a stale read must be rejected");
    assert!(matches!(online.state(0), State::Invalid(_)));
}
