//! The client-side logic of workloads.

use std::time::Duration;

use duress_checker_api::LockOp;
use duress_core::history::{Op, Outcome, Value};
use duress_workload_api::client::*;
use smol_str::SmolStr;

const MS: Duration = Duration::from_millis(1);

fn lock() -> SmolStr {
    "l0".into()
}

fn elements() -> Op {
    Op::new(duress_core::history::Function::Read, Value::Nil)
}

fn access(token: u64) -> Op {
    LockOp::Access { token, work_ms: 60 }.on(lock())
}

fn acquired(token: u64, at: Duration) -> Leases {
    let mut leases = Leases::default();
    leases.learn(&LockOp::Acquire { lease_ms: 100 }.on(lock()), Outcome::Ok, &token.into(), at);
    leases
}

#[test]
fn a_lease_is_timed_from_its_request() {
    let mut leases = acquired(7, 50 * MS);
    assert_eq!(leases.begin(&access(7), 149 * MS), ClientAction::Work(60 * MS));
    assert_eq!(leases.begin(&access(7), 150 * MS), ClientAction::Refuse("lease-expired"));
    assert_eq!(leases.begin(&access(8), 60 * MS), ClientAction::Refuse("lease-expired"), "another client's token");
    assert_eq!(leases.begin(&elements(), 60 * MS), ClientAction::Ask);
    assert_eq!(leases.worked(&access(7)), Some(ResourceWrite { lock: lock(), token: 7 }));
    assert_eq!(leases.worked(&elements()), None);
}

#[test]
fn only_acknowledged_renewals_extend_a_lease() {
    let renew = |lease_ms| LockOp::Renew { token: 7, lease_ms }.on(lock());
    let release = LockOp::Release { token: 7 }.on(lock());
    for (op, outcome, runs_at, ends_at) in [
        (renew(100), Outcome::Ok, 149, 150),
        (renew(100), Outcome::Fail, 99, 100),
        (renew(100), Outcome::Info, 99, 100),
        // The renewal may have shortened the lease.
        (renew(10), Outcome::Info, 59, 60),
        (renew(10), Outcome::Fail, 99, 100),
        (release.clone(), Outcome::Ok, 0, 1),
        (release.clone(), Outcome::Info, 0, 1),
        (release, Outcome::Fail, 0, 1),
    ] {
        let mut leases = acquired(7, Duration::ZERO);
        leases.learn(&op, outcome, &Value::Nil, 50 * MS);
        let runs = runs_at > 0;
        assert_eq!(leases.begin(&access(7), runs_at * MS) == ClientAction::Work(60 * MS), runs, "{op:?} {outcome:?}");
        assert_eq!(leases.begin(&access(7), ends_at * MS), ClientAction::Refuse("lease-expired"), "{op:?} {outcome:?}");
    }
}

#[test]
fn the_lease_table_is_bounded() {
    const MAX_LEASES: u64 = 16 << 10;
    let mut leases = Leases::default();
    for token in 0..=MAX_LEASES {
        let acquire = LockOp::Acquire { lease_ms: 1000 + token }.on(lock());
        leases.learn(&acquire, Outcome::Ok, &token.into(), Duration::ZERO);
    }
    assert_eq!(leases.begin(&access(0), MS), ClientAction::Refuse("lease-expired"));
    assert!((1..=MAX_LEASES).all(|token| leases.begin(&access(token), MS) == ClientAction::Work(60 * MS)));
}

#[test]
fn only_a_fencing_resource_refuses_old_tokens() {
    for (fencing, old) in [(true, Err("fenced")), (false, Ok(()))] {
        let mut resource = Resource::new(fencing);
        let mut write = |lock: &str, token| resource.write(ResourceWrite { lock: lock.into(), token });
        assert_eq!([write("a", 3), write("b", 2), write("a", 3), write("a", 4)], [Ok(()); 4]);
        assert_eq!(write("a", 3), old);
        assert_eq!(write("b", 2), Ok(()));
    }
}

#[test]
fn a_holder_counts_from_soon_after_its_start_to_long_before_its_end() {
    let left = |since: u32| remaining_work(&access(1), since * MS);
    assert_eq!([19, 20, 40, 41].map(left), [None, Some(40 * MS), Some(20 * MS), None]);
    assert_eq!(remaining_work(&elements(), 30 * MS), None);
}
