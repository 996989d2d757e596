//! The retry logic of clients.

use std::time::Duration;

use duress_target_api::NodeId;
use duress_target_api::client::*;
use proptest::prelude::*;

#[derive(Clone, Debug, PartialEq, Eq)]
struct TestResponse(Disposition);
impl Answer for TestResponse {
    fn disposition(&self) -> Disposition {
        self.0
    }
}

fn policy() -> RetryPolicy {
    RetryPolicy {
        timeout: Duration::from_secs(1),
        attempt_timeout: Duration::from_millis(400),
        max_attempts: 6,
        backoff: Duration::from_millis(10),
        exactly_once: false,
        roam: true,
    }
}

#[test]
fn a_redirect_is_followed_at_once() {
    let (mut call, first) = Call::start::<TestResponse>(policy(), 3, NodeId(2), Duration::ZERO);
    assert_eq!(first, Action::Send { to: NodeId(2), within: Duration::from_millis(400) });
    let next = call.on(Event::Answered(TestResponse(Disposition::Redirect(NodeId(0)))), Duration::from_millis(700));
    assert_eq!(next, Action::Send { to: NodeId(0), within: Duration::from_millis(300) });
}

#[test]
fn lost_then_refused_is_unknown() {
    let (mut call, _) =
        Call::start::<TestResponse>(RetryPolicy { exactly_once: true, ..policy() }, 3, NodeId(0), Duration::ZERO);
    assert!(matches!(call.on(Event::<TestResponse>::Lost, Duration::from_millis(1)), Action::Pause(_)));
    assert!(matches!(
        call.on(Event::<TestResponse>::Paused, Duration::from_millis(11)),
        Action::Send { to: NodeId(1), .. }
    ));
    let end = call.on(Event::Answered(TestResponse(Disposition::Fail)), Duration::from_millis(12));
    assert_eq!(end, Action::Done(Outcome::Unknown { answer: Some(TestResponse(Disposition::Fail)) }));
}

fn dispositions() -> impl Strategy<Value = Event<TestResponse>> {
    prop_oneof![
        Just(Event::NotSent),
        Just(Event::Lost),
        Just(Event::Answered(TestResponse(Disposition::Retry))),
        Just(Event::Answered(TestResponse(Disposition::Unknown))),
        Just(Event::Answered(TestResponse(Disposition::Fail))),
        (0u16..4).prop_map(|n| Event::Answered(TestResponse(Disposition::Redirect(NodeId(n))))),
    ]
}

proptest! {
    #[test]
    fn calls_end_and_unknown_never_becomes_failed(
        script in prop::collection::vec((dispositions(), 0u64..300), 30),
        exactly_once: bool,
        roam: bool,
    ) {
        let policy = RetryPolicy { exactly_once, roam, ..policy() };
        let mut now = Duration::ZERO;
        let (mut call, mut action) = Call::start::<TestResponse>(policy, 3, NodeId(1), now);
        let mut unknown = false;
        for (event, millis) in script {
            match action {
                Action::Done(Outcome::Failed { .. }) => { prop_assert!(!unknown); return Ok(()); }
                Action::Done(_) => { prop_assert!(unknown); return Ok(()); }
                Action::Pause(pause) => { now += pause; action = call.on(Event::Paused, now); }
                Action::Send { to, within } => {
                    prop_assert!(to.0 < 3);
                    now += Duration::from_millis(millis).min(within);
                    unknown |= matches!(event, Event::Lost | Event::Answered(TestResponse(Disposition::Unknown)));
                    action = call.on(event, now);
                }
            }
        }
        prop_assert!(matches!(action, Action::Done(_)), "30 events did not end the call: {:?}", action);
    }
}
