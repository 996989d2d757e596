//! The Maelstrom checkers on small histories.

use duress_checker_api::{Run, Verdict};
use duress_checker_fixtures::History;
use duress_core::history::{EventKind, Sample};
use duress_health::maelstrom::{Availability, Protocol, messages_per_operation};

#[test]
fn availability_is_ok_divided_by_invoked() {
    for (least, final_reads, verdict) in [
        (1.0, false, Verdict::Invalid),
        (0.51, false, Verdict::Invalid),
        (0.5, false, Verdict::Valid),
        (0.5, true, Verdict::Invalid),
    ] {
        let history = History::new().op("n1", "read", "nil", Ok("1")).op("n1", "read", "nil", Err("error-11"));
        let history = history.final_phase().op("n1", "read", "nil", Err("error-11"));
        let checker = Availability { min_ok_fraction: Some(least), every_function: true, final_reads };
        assert_eq!(history.check(&checker).verdict, verdict, "{checker:?}");
    }
}

#[test]
fn every_function_must_succeed_once() {
    for (error, attempts, verdict) in
        [("error-10", 1, Verdict::Invalid), ("error-22", 3, Verdict::Valid), ("error-22", 11, Verdict::Invalid)]
    {
        let written = History::new().op("n1", "write", "1", Ok("nil"));
        let history = (0..attempts).fold(written, |history, _| history.op("n1", "cas", "[1 2]", Err(error)));
        let checker = Availability { every_function: true, ..Availability::default() };
        assert_eq!(history.check(&checker).verdict, verdict, "{attempts} times {error}");
    }
}

#[test]
fn protocol_violations_are_invalid_and_harness_overload_is_unknown() {
    let echo = |error| History::new().op("n1", "echo", "1", Err(error));
    for (history, verdict) in [
        (echo("error-11"), Verdict::Valid),
        (echo("malformed-reply: `echo_ok` lacks the field `echo`"), Verdict::Invalid),
        (History::new().fact("protocol-violation", "text on stdout"), Verdict::Invalid),
        (History::new().fact("messages-dropped", 3), Verdict::Unknown),
    ] {
        assert_eq!(history.check(&Protocol).verdict, verdict);
    }
}

#[test]
fn messages_are_summed_over_incarnations_and_divided_by_invocations() {
    let sent = |value| EventKind::Sample(Sample { host: "n1".into(), what: "messages".into(), value });
    let history = History::new().fact("maelstrom-init", "n0").with(sent(2.0)).with(sent(4.0));
    let history = history.op("n1", "read", "nil", Ok("1")).op("n1", "read", "nil", Err("error-11"));
    let history = history.fact("maelstrom-init", "n0").final_phase().with(sent(6.0));
    assert_eq!(messages_per_operation(&(&Run::new(&history.0, false).unwrap()).into()), Some(5.0));
}
