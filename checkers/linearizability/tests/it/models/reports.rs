//! The wording of reports, including their references to input lines.

use duress_checker_api::{Budget, Class, Report, Run, Settings, Verdict};
use duress_formats::{Options, read};
use duress_linearizability::named;

/// Checks a history of lines such as `0 invoke enqueue 1`.
fn check(model: &str, lines: &str) -> Report {
    let entry = |line: &str| {
        let mut tokens = line.trim().splitn(4, ' ');
        let mut word = || tokens.next().unwrap_or("nil");
        let process = word();
        let kind = word();
        let function = word();
        format!("{{:process {process}, :type :{kind}, :f :{function}, :value {}}}\n", word())
    };
    let text: String = lines.trim().lines().map(entry).collect();
    let history = read(text.as_bytes(), &Options::default()).expect("the history parses");
    named(model)
        .expect("the model exists")
        .check(&Run::imported(&history), &Settings { certify: true, ..Settings::default() })
}

/// Renders a report as text.
fn render(model: &str, lines: &str) -> String {
    let report = check(model, lines);
    format!("{}: {}\n{}\ncore {:?}", report.verdict, report.summary, report.explanation.join("\n"), report.core)
}

#[test]
fn a_queue_out_of_order() {
    insta::assert_snapshot!(render(
        "queue",
        "0 invoke enqueue 1
         0 ok enqueue 1
         1 invoke enqueue 7
         1 ok enqueue 7
         0 invoke enqueue 2
         0 ok enqueue 2
         1 invoke dequeue nil
         1 ok dequeue 2
         0 invoke dequeue nil
         0 ok dequeue 1
         0 invoke dequeue nil
         0 ok dequeue 7"
    ));
}

#[test]
fn a_stack_out_of_order() {
    insta::assert_snapshot!(render(
        "stack",
        "0 invoke push 1
         0 ok push 1
         1 invoke push 2
         1 ok push 2
         0 invoke pop nil
         0 ok pop 1
         1 invoke pop nil
         1 ok pop 2"
    ));
}

#[test]
fn a_smaller_one_was_there() {
    insta::assert_snapshot!(render(
        "priority-queue",
        "0 invoke insert 1
         0 ok insert 1
         1 invoke insert 2
         1 ok insert 2
         0 invoke extract-min nil
         0 ok extract-min 2"
    ));
}

#[test]
fn a_lock_granted_twice() {
    insta::assert_snapshot!(render(
        "lock",
        "3 invoke acquire nil
         3 ok acquire 4
         3 invoke release nil
         3 ok release nil
         0 invoke acquire nil
         0 ok acquire 7
         1 invoke acquire nil
         1 ok acquire 8
         0 invoke release nil
         0 ok release nil"
    ));
}

#[test]
fn a_read_of_the_past() {
    insta::assert_snapshot!(render(
        "cas-register",
        "0 invoke write 1
         0 ok write 1
         1 invoke read nil
         1 ok read 1
         0 invoke cas [1 2]
         0 ok cas [1 2]
         1 invoke read nil
         1 ok read 1"
    ));
}

#[test]
fn a_set_read_twice() {
    insta::assert_snapshot!(render(
        "set",
        "0 invoke add 1
         1 invoke add 2
         0 ok add 1
         1 ok add 2
         0 invoke read nil
         1 invoke read nil
         0 ok read #{1}
         1 ok read #{2}"
    ));
}

#[test]
fn unsupported_operation_is_reported_with_its_line() {
    let report = check("queue", "0 invoke enqueue 1\n0 ok enqueue 1\n1 invoke frobnicate 3");
    assert_eq!((report.verdict, report.class), (Verdict::Unknown, Some(Class::Inconclusive)));
    assert_eq!(
        report.summary,
        "Line 3 is not supported by queue: unknown operation frobnicate; supported operations are enqueue, dequeue, \
         peek and drain."
    );
}

/// Adds that all overlap, and a read of what they can't add up to: every subset has to be tried.
fn hard() -> String {
    let adds: Vec<String> = (0..20).map(|i| format!("{i} invoke add {}", 2_i64.pow(i))).collect();
    let ends: Vec<String> = (0..20).map(|i| format!("{i} ok add {}", 2_i64.pow(i))).collect();
    format!("{}\n20 invoke read nil\n20 ok read -1\n{}", adds.join("\n"), ends.join("\n"))
}

#[test]
fn a_budget_that_runs_out_is_unknown() {
    let text: String = hard()
        .lines()
        .map(|line| {
            let tokens: Vec<&str> = line.splitn(4, ' ').collect();
            format!("{{:process {}, :type :{}, :f :{}, :value {}}}\n", tokens[0], tokens[1], tokens[2], tokens[3])
        })
        .collect();
    let history = read(text.as_bytes(), &Options::default()).expect("the history parses");
    for budget in [
        Budget { time: std::time::Duration::ZERO, ..Budget::default() },
        Budget { memory_bytes: 100_000, ..Budget::default() },
    ] {
        let settings = Settings { budget, ..Settings::default() };
        let report = named("counter").expect("the model exists").check(&Run::imported(&history), &settings);
        assert_eq!((report.verdict, report.class), (Verdict::Unknown, Some(Class::Inconclusive)), "{report:?}");
        assert!(report.summary.contains("valid up to operation 0 of 21"), "{report:?}");
    }
}
