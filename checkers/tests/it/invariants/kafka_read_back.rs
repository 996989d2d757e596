//! The final polls of the kafka workload.

use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
use duress_checker_fixtures::History;
use duress_invariants::kafka::KafkaReadBack;

#[test]
fn a_missing_tail_is_lost_only_if_the_final_polls_reached_the_end() {
    let [nothing, first, second] = [Ok("[[:poll {}]]"), Ok("[[:poll {1 [[0 7]]}]]"), Ok("[[:poll {1 [[1 8]]}]]")];
    for (earlier_poll, final_polls, retain, verdict) in [
        (nothing, [first, second], true, Valid),
        (nothing, [first, nothing], false, Invalid),
        (nothing, [first, Err("timeout")], true, Unknown),
        (second, [first, nothing], true, Invalid),
        (second, [first, nothing], false, Valid),
    ] {
        let history = History::new()
            .op("n1", "send", "[[:send 1 7]]", Ok("[[:send 1 [0 7]]]"))
            .op("n1", "send", "[[:send 1 8]]", Ok("[[:send 1 [1 8]]]"))
            .op("n1", "poll", "[[:poll {1 1}]]", earlier_poll)
            .final_phase()
            .op("n1", "poll", "[[:poll {1 0}]]", final_polls[0])
            .op("n1", "poll", "[[:poll {1 1}]]", final_polls[1]);
        assert_eq!(history.check(&KafkaReadBack { retain }).verdict, verdict, "{final_polls:?} {retain}");
    }
}
