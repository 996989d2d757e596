//! The `kafka` model: each anomaly of `jepsen.tests.kafka`, and the similar histories that it allows.

use duress_checker_api::Verdict::{self, Invalid, Unknown, Valid};
use duress_checker_api::{Run, Settings};
use duress_formats::{Options, read};
use duress_invariants::named;

/// Checks entries such as `0 ok send [[:send :x [0 :a]]]`, separated by `;`. An entry `0 send REQUEST -> ok RESULT` is an
/// invocation and its completion. `anomalies` are all that the report must count, in alphabetical order.
#[track_caller]
fn check(entries: &str, verdict: Verdict, anomalies: &[&str]) {
    let line = |process: &str, kind: &str, function: &str, value: &str| {
        format!("{{:process {process}, :type :{kind}, :f :{function}, :value {value}}}\n")
    };
    let entry = |entry: &str| {
        let (process, rest) = entry.trim().split_once(' ').unwrap();
        let (word, rest) = rest.split_once(' ').unwrap();
        match rest.split_once(" -> ") {
            Some((request, completion)) => {
                let (kind, result) = completion.split_once(' ').unwrap_or((completion, request));
                line(process, "invoke", word, request) + &line(process, kind, word, result)
            }
            None => rest.split_once(' ').map(|(function, value)| line(process, word, function, value)).unwrap(),
        }
    };
    let history = read(entries.split(';').map(entry).collect::<String>().as_bytes(), &Options::default()).unwrap();
    let report = named("kafka").unwrap().check(&Run::imported(&history), &Settings::default());
    let is_anomaly = |name: &str| !["sent", "polled", "violations"].contains(&name) && !name.starts_with("coverage");
    let found = report.metrics.iter().filter(|(name, count)| is_anomaly(name) && **count > 0.0);
    let found: Vec<&str> = found.map(|(name, _)| name.as_str()).collect();
    assert_eq!((report.verdict, &found[..]), (verdict, anomalies), "{}", report.summary);
}

/// Process 9 sends 10, 11 and 12 to `:x`, with a gap in the offsets, and process 8 polls them all.
const LOG: &str =
    "9 send [[:send :x 10] [:send :x 11] [:send :x 12]] -> ok [[:send :x [0 10]] [:send :x [1 11]] [:send :x [3 12]]];
    8 poll [[:poll]] -> ok [[:poll {:x [[0 10] [1 11] [3 12]]}]]";

const FIRST: &str = "0 poll [[:poll]] -> ok [[:poll {:x [[0 10]]}]]";
const THIRD: &str = "0 poll [[:poll]] -> ok [[:poll {:x [[3 12]]}]]";

#[test]
fn a_consumer_keeps_its_position_while_the_key_stays_assigned() {
    check(LOG, Valid, &[]);
    for (second, anomaly) in [(FIRST, "nonmonotonic-poll"), (THIRD, "poll-skip")] {
        let with = |between: &str| format!("{LOG}; {FIRST}; {between}; {second}");
        check(&with("0 assign [:x :y] -> ok"), Invalid, &[anomaly]);
        check(&with("0 assign [:y] -> fail"), Invalid, &[anomaly]);
        check(&with("0 assign [:y] -> ok; 0 assign [:x] -> ok"), Valid, &[]);
        check(&with("0 subscribe [:x] -> ok"), Valid, &[anomaly]);
    }
}

#[test]
fn an_aborted_transaction_rewinds_its_consumer() {
    let aborted = "0 txn [[:poll]] -> fail [[:poll {:x [[1 11]]}]]";
    check(&format!("{LOG}; {FIRST}; {aborted}; 0 txn [[:poll]] -> ok [[:poll {{:x [[1 11] [3 12]]}}]]"), Valid, &[]);
    check(&format!("{LOG}; {FIRST}; {aborted}; {THIRD}"), Invalid, &["poll-skip"]);
    for outcome in ["fail", "info"] {
        check(
            &format!("{LOG}; {FIRST}; 0 txn [[:poll]] -> {outcome} [[:poll {{:x [[3 12]]}}]]"),
            Invalid,
            &["poll-skip"],
        );
    }
}

#[test]
fn polls_of_one_operation_are_contiguous() {
    let polled = |result: &str| format!("{LOG}; 0 poll [[:poll] [:poll]] -> ok {result}");
    check(&polled("[[:poll {:x [[1 11]]}] [:poll {:x [[3 12]]}]]"), Valid, &[]);
    check(&polled("[[:poll {:x [[0 10]]}] [:poll {:x [[3 12]]}]]"), Invalid, &["int-poll-skip"]);
    check(&polled("[[:poll {:x [[1 11] [0 10]]}] [:poll {}]]"), Invalid, &["int-nonmonotonic-poll"]);
}

#[test]
fn sends_of_one_process_ascend_and_may_interleave_with_others() {
    let poll = "2 poll [[:poll]] -> ok [[:poll {:x [[0 :a] [1 :b] [2 :c]]}]]";
    let sends = |first: &str, rest: &str| format!("0 send {first}; {rest}; {poll}");
    let b = "send [[:send :x :b]] -> ok [[:send :x [1 :b]]]";
    let c = "send [[:send :x :c]] -> ok [[:send :x [2 :c]]]";
    check(&sends("[[:send :x :a] [:send :x :c]] -> info", &format!("1 {b}")), Valid, &["int-send-skip"]);
    check(&sends("[[:send :x :b] [:send :x :a]] -> info", &format!("1 {c}")), Invalid, &["int-nonmonotonic-send"]);
    check(
        &sends("[[:send :x :a]] -> ok [[:send :x [0 :a]]]", &format!("1 {c}; 1 {b}")),
        Invalid,
        &["nonmonotonic-send"],
    );
}

#[test]
fn offsets_of_indeterminate_sends_count_once_the_transaction_is_seen() {
    let conflict = "0 send [[:send :x :a] [:send :y :b]] -> info [[:send :x [0 :a]] [:send :y :b]];
        1 send [[:send :x :c]] -> ok [[:send :x [0 :c]]];
        2 poll [[:poll]] -> ok [[:poll {:x [[0 :c]]}]]";
    let gap = "0 send [[:send :x :a] [:send :y :b]] -> info [[:send :x [0 :a]] [:send :y :b]];
        1 send [[:send :x :c]] -> ok [[:send :x [1 :c]]];
        2 poll [[:poll]] -> ok [[:poll {:x [[1 :c]]}]]";
    let seen = "3 poll [[:poll]] -> ok [[:poll {:y [[0 :b]]}]]";
    check(conflict, Valid, &[]);
    check(&format!("{conflict}; {seen}"), Invalid, &["inconsistent-offsets", "lost-write"]);
    check(gap, Valid, &[]);
    check(&format!("{gap}; {seen}"), Invalid, &["lost-write"]);
}

#[test]
fn polls_return_committed_messages_at_one_offset() {
    check(&format!("{LOG}; 0 txn [[:poll]] -> fail [[:poll {{:x [[7 10]]}}]]"), Invalid, &["duplicate"]);
    let poll = "1 poll [[:poll]] -> ok [[:poll {:x [[0 :a]]}]]";
    check(&format!("0 send [[:send :x :a]] -> fail; {poll}"), Invalid, &["aborted-read"]);
    check(
        &format!("0 send [[:send :x :a]] -> fail; 0 send [[:send :x :a]] -> ok [[:send :x [0 :a]]]; {poll}"),
        Valid,
        &[],
    );
    check(
        "0 txn [[:send :x :a] [:poll]] -> ok [[:send :x [0 :a]] [:poll {:x [[0 :a]]}]]",
        Invalid,
        &["precommitted-read"],
    );
}

#[test]
fn unpolled_acknowledged_message_is_never_valid() {
    let tail = format!("{LOG}; 9 send [[:send :x 13]] -> ok [[:send :x [4 13]]]");
    check(&tail, Unknown, &["unseen"]);
    check(&format!("{tail}; 8 assign [:y] -> ok; 8 poll [[:poll]] -> ok [[:poll {{}}]]"), Unknown, &["unseen"]);
    check(&format!("{tail}; 8 assign [:x] -> ok; 8 poll [[:poll]] -> ok [[:poll {{}}]]"), Invalid, &["unseen"]);
    check(&format!("{LOG}; 9 send [[:send :x 13]] -> info; 8 poll [[:poll]] -> ok [[:poll {{}}]]"), Valid, &[]);
}

#[test]
fn information_flows_in_one_direction_but_writes_are_not_isolated() {
    check(
        "0 invoke txn [[:poll] [:send :x :a]]; 1 invoke txn [[:poll] [:send :y :b]];
        0 ok txn [[:poll {:y [[0 :b]]}] [:send :x [0 :a]]]; 1 ok txn [[:poll {:x [[0 :a]]}] [:send :y [0 :b]]]",
        Invalid,
        &["G1c"],
    );
    check(
        "0 poll [[:poll]] -> ok [[:poll {:x [[0 :a]]}]]; 1 send [[:send :x :a]] -> ok [[:send :x [0 :a]]]",
        Invalid,
        &["G1c-realtime"],
    );
    // A write cycle (G0).
    check(
        "0 invoke send [[:send :x :a] [:send :y :a]]; 1 invoke send [[:send :x :b] [:send :y :b]];
        0 ok send [[:send :x [0 :a]] [:send :y [1 :a]]]; 1 ok send [[:send :x [1 :b]] [:send :y [0 :b]]];
        2 poll [[:poll]] -> ok [[:poll {:x [[0 :a] [1 :b]], :y [[0 :b] [1 :a]]}]]",
        Valid,
        &[],
    );
}
