//! Report text and input line numbers for histories with one planted anomaly.

use duress_checker_api::{Report, Run, Settings, Verdict};
use duress_core::history::NilRead;
use duress_formats::{Options, read};
use duress_invariants::named;

/// Checks a history of lines such as `0 invoke write [x 1]`.
fn check(model: &str, lines: &str) -> Report {
    let entry = |line: &str| {
        let mut tokens = line.trim().splitn(4, ' ');
        let mut token = || tokens.next().unwrap_or("nil");
        let process = token();
        let kind = token();
        let function = token();
        format!("{{:process {process}, :type :{kind}, :f :{function}, :value {}}}\n", token())
    };
    let text: String = lines.trim().lines().map(entry).collect();
    let options = Options { nil_read: Some(NilRead::Unset), ..Options::default() };
    let history = read(text.as_bytes(), &options).expect("the history parses");
    named(model)
        .expect("the model exists")
        .check(&Run::imported(&history), &Settings { permits: Some(1), ..Settings::default() })
}

fn invalid(model: &str, lines: &str, core: &[usize], expected: &[&str]) {
    let report = check(model, lines);
    let output = format!("{}\n{}", report.summary, report.explanation.join("\n"));
    assert_eq!(report.verdict, Verdict::Invalid, "{output}");
    assert_eq!(report.core, core, "{output}");
    for fragment in expected {
        assert!(output.contains(fragment), "{fragment:?} is not in:\n{output}");
    }
}

/// Expands operations into a sequential history.
fn sequentially(operations: &str) -> String {
    let both = |line: &str| {
        let mut tokens = line.trim().splitn(3, ' ');
        let mut token = || tokens.next().unwrap_or("nil");
        let process = token();
        let function = token();
        let value = token();
        let argument = if function == "read" { "nil" } else { value };
        format!("{process} invoke {function} {argument}\n{process} ok {function} {value}\n")
    };
    operations.trim().lines().map(both).collect()
}

#[test]
fn reports_anomalies_with_line_numbers() {
    invalid(
        "set-full",
        &sequentially("0 add 1\n0 add 2\n1 read [1 2]\n1 read [2]"),
        &[0, 3],
        &["1 element lost", "process 0's add 1 (lines 1 to 2)", "(lines 7 to 8)"],
    );
    invalid("set-final", &sequentially("0 add 1\n0 add 2\n1 read [2 9]"), &[0, 2], &["lost: 1", "unexpected: 9"]);
    invalid("counter-bounds", &sequentially("0 add 5\n1 read 4"), &[1], &["too low", "expected 5 to 5"]);
    invalid("total-queue", &sequentially("0 enqueue 1\n0 enqueue 2\n1 drain [2]"), &[0, 2], &["lost: 1"]);
    invalid(
        "exactly-once-queue",
        "0 invoke enqueue 1\n0 ok enqueue 1\n1 invoke dequeue\n1 ok dequeue 1\n1 invoke dequeue\n1 ok dequeue 1",
        &[0, 1, 2],
        &["duplicated: 1"],
    );
    invalid("unique-ids", &sequentially("0 generate 7\n1 generate 8\n2 generate 7"), &[0, 2], &["ID 7"]);
    invalid(
        "bank",
        &sequentially("0 read {0 5, 1 5}\n0 read {0 5, 1 5}\n1 read {0 4, 1 5}"),
        &[0, 2],
        &["The total is 9", "but 10"],
    );
    invalid(
        "bank-bounds",
        &sequentially("0 read {0 5, 1 5}\n0 transfer {:from 0, :to 1, :amount 2}\n1 read {0 5, 1 5}"),
        &[0, 2],
        &["No combination of transfers explains the balance of account 0"],
    );
    invalid(
        "long-fork",
        &(sequentially("0 write [[:w 1 1]]\n1 write [[:w 2 1]]")
            + "2 invoke read [[:r 1 nil] [:r 2 nil]]\n2 ok read [[:r 1 1] [:r 2 nil]]\n3 invoke read [[:r 1 nil] [:r 2 nil]]\n3 ok read [[:r 1 nil] [:r 2 1]]"),
        &[0, 1, 2, 3],
        &["saw 1 but not 2", "saw 2 but not 1"],
    );
    invalid("comments", &sequentially("0 write 1\n0 write 2\n1 read [2]"), &[0, 1, 2], &["returned 2 but not 1"]);
    invalid(
        "semaphore",
        &sequentially("0 acquire\n1 acquire"),
        &[0, 1],
        &["2 permits were held at once, but the limit is 1"],
    );
    invalid("rw-lock", &sequentially("0 acquire :read\n1 acquire :write"), &[0, 1], &["Processes 0 and 1"]);
    invalid(
        "mutex-fair",
        "0 invoke acquire\n1 invoke acquire\n1 ok acquire\n1 invoke release\n1 ok release\n0 ok acquire",
        &[0, 1],
        &["bypassed 1 time", "process 0's acquire (lines 1 to 6)"],
    );
}

#[test]
fn reports_broken_guarantees_with_line_numbers() {
    let stale = sequentially("0 write 1\n0 write 2\n0 read 1");
    invalid("read-your-writes", &stale, &[0, 1, 2], &["Process 0 did not read its own write", "lines 5 to 6"]);
    let back = sequentially("0 write 1\n0 write 2\n1 read 2\n1 read 1");
    for model in ["monotonic-reads", "monotonic-writes", "session", "sequential", "causal"] {
        invalid(model, &back, &[0, 1, 2, 3], &["(lines 7 to 8)"]);
    }
    assert_eq!(check("read-your-writes", &back).verdict, Verdict::Valid);
    let before = sequentially("0 write 1\n1 read 1\n1 write 2\n2 read 2\n2 read 1");
    invalid(
        "writes-follow-reads",
        &before,
        &[0, 1, 2, 3, 4],
        &["Process 1 had a write ordered before its earlier read"],
    );
    // Each process misses the other's write: causal but not sequential.
    let apart = sequentially("0 write [x 1]\n0 read [y nil]\n1 write [y 1]\n1 read [x nil]")
        .replace("invoke read nil\n0", "invoke read [y nil]\n0")
        .replace("invoke read nil\n1", "invoke read [x nil]\n1");
    assert_eq!(check("causal", &apart).verdict, Verdict::Valid);
    assert_eq!(check("sequential-per-key", &apart).verdict, Verdict::Valid);
    invalid("sequential", &apart, &[0, 1, 2, 3], &["No order of the operations"]);
}

#[test]
fn unsupported_operation_is_unknown_with_line_number() {
    for (model, lines) in [
        ("set-full", "0 invoke add 1\n0 ok add 1\n0 invoke fly\n0 ok fly"),
        ("causal", "0 invoke write 1\n0 ok write 1\n1 invoke write 1\n1 ok write 1"),
        ("counter-bounds", "0 invoke add 1\n0 ok add 1\n0 invoke add :many\n0 ok add :many"),
    ] {
        let report = check(model, lines);
        assert_eq!(report.verdict, Verdict::Unknown);
        assert!(report.summary.starts_with("Line 3 is not supported"), "{}", report.summary);
    }
}

/// An exception's class is reported if the operation has no other error.
#[test]
fn exceptions_are_counted_by_class() {
    let thrown = "{:via [{:type java.net.SocketException, :message \"reset\"}], :trace [[a b]]}";
    let text = format!(
        "{{:process 0, :type :invoke, :f :read}}\n{{:process 0, :type :info, :f :read, :exception {thrown}}}\n\
         {{:process 1, :type :invoke, :f :read}}\n{{:process 1, :type :info, :f :read, :error :late, :exception {thrown}}}"
    );
    let history = read(text.as_bytes(), &Options::default()).expect("the history parses");
    let report = named("exceptions").expect("the model exists").check(&Run::imported(&history), &Settings::default());
    let kinds: Vec<&str> = report.tables[0].rows.iter().map(|row| row[1].as_str()).collect();
    assert_eq!(kinds, [":late", "java.net.SocketException"]);
}
