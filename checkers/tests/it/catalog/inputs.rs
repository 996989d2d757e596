//! Nil reads, initial values, decimal amounts, budgets and certificates, across the models.

use std::time::Duration;

use duress_catalog::{certifies, named};
use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
use duress_checker_api::{Budget, Report, Run, Settings};
use duress_core::history::NilRead;
use duress_core::seed::Seed;
use duress_formats::{Options, read};
use duress_synth::HistoryRequest;

/// Checks consecutive successful operations such as `write 1; read -> 1`, each by a process of its own.
fn check_with(model: &str, operations: &str, nil_read: NilRead, settings: &Settings) -> Report {
    let entries = |(process, operation): (usize, &str)| {
        let (request, result) = operation.split_once(" -> ").map_or((operation, None), |(a, b)| (a, Some(b)));
        let (function, value) = request.trim().split_once(' ').unwrap_or((request.trim(), "nil"));
        let entry = |kind, value| format!("{{:process {process}, :type :{kind}, :f :{function}, :value {value}}}\n");
        entry("invoke", value) + &entry("ok", result.unwrap_or(value))
    };
    let text: String = operations.split(';').enumerate().map(entries).collect();
    let history = read(text.as_bytes(), &Options { nil_read: Some(nil_read), ..Options::default() }).unwrap();
    named(model).unwrap().check(&Run::imported(&history), settings)
}

fn check(model: &str, operations: &str) -> Report {
    check_with(model, operations, NilRead::Unset, &Settings::default())
}

#[test]
fn a_nil_read_shows_a_loss_or_is_counted_as_discarded() {
    for (models, before) in [
        ("register cas-register linearizable", "write 1; read -> 1"),
        ("set set-full", "add 1; read -> #{1}"),
        ("counter counter-bounds", "add 1; read -> 1"),
        ("append-log", "append 1; read -> [1]"),
        ("kv", "put \"a\"; get -> \"a\""),
        ("bank", "read -> {0 5, 1 5}"),
        ("causal-register", "write 1; read -> 1"),
    ] {
        let operations = format!("{before}; read -> nil");
        for model in models.split(' ') {
            assert_eq!(check(model, &operations).verdict, Invalid, "{model}");
            let report = check_with(model, &operations, NilRead::Unknown, &Settings::default());
            assert_eq!((report.verdict, report.metrics.get("discarded_reads")), (Valid, Some(&1.0)), "{model}");
            assert!(report.explanation.iter().any(|line| line.contains("1 of 2 reads")), "{model}");
        }
    }
    let inner = "txn [[:write :x 1]]; txn [[:read :x nil]] -> [[:read :x 1]]; txn [[:read :x nil]]";
    let report = check_with("multi-register", inner, NilRead::Unknown, &Settings::default());
    assert_eq!((report.verdict, report.metrics.get("discarded_reads")), (Valid, Some(&1.0)));
}

#[test]
fn a_history_without_values_is_never_valid() {
    for operations in ["write; read", "add; read", "enqueue; dequeue", "push; pop", "echo", "propose", "generate"] {
        for model in duress_catalog::models::all().iter().filter(|model| model.name() != "exceptions") {
            for nil_read in [NilRead::Unset, NilRead::Unknown] {
                let report = check_with(model.name(), operations, nil_read, &Settings::default());
                assert_ne!(report.verdict, Valid, "{} of {operations}", model.name());
            }
        }
    }
    let all_discarded = check_with("cas-register", "write 1; cas [1 2]; read", NilRead::Unknown, &Settings::default());
    assert_eq!(all_discarded.verdict, Unknown);
    assert_eq!(check("mutex", "acquire; release").verdict, Valid);
}

#[test]
fn a_number_is_an_initial_value() {
    let registers =
        "register cas-register linearizable sequential sequential-per-key causal causal-per-key session staleness";
    for (models, operations) in [
        (registers, "read -> 7; write 1; read -> 1"),
        ("counter counter-bounds pn-counter", "add 1; read -> 8"),
        ("causal-register", "read-init -> 7; write 8; read -> 8"),
        ("kv", "append \"a\"; get -> \"7a\""),
        ("versioned-register", "read -> [0 7]"),
        ("multi-register rw-register", "txn [[:w :x 1]]; txn [[:r :x nil] [:r :y nil]] -> [[:r :x 1] [:r :y 7]]"),
        ("long-fork", "write [[:w :x 1]]; read [[:r :x nil] [:r :y nil]] -> [[:r :x 1] [:r :y 7]]"),
        ("bank", "read -> {0 3, 1 4}"),
    ] {
        for model in models.split(' ') {
            for (initial, verdict) in [("7", Valid), ("0", Invalid)] {
                let settings = Settings { initial: initial.parse().unwrap(), ..Settings::default() };
                assert!(named(model).unwrap().supports(&settings.initial), "{model}");
                let report = check_with(model, operations, NilRead::Unset, &settings);
                assert_eq!(report.verdict, verdict, "{model} from {initial}: {}", report.summary);
            }
        }
    }
}

#[test]
fn decimal_balances_are_summed_exactly() {
    let transfer = "read -> {0 0.3, 1 0}; transfer {:from 0, :to 1, :amount 0.1M}";
    for model in ["bank", "bank-bounds"] {
        assert_eq!(check(model, &format!("{transfer}; read -> {{0 0.20M, 1 1e-1}}")).verdict, Valid, "{model}");
        let off = check(model, &format!("{transfer}; read -> {{0 0.2, 1 0.100000000000000001M}}"));
        assert_eq!(off.verdict, Invalid, "{model}");
    }
    let overdrawn = check("bank", "read -> {0 -0.05M, 1 10M}");
    assert!(overdrawn.verdict == Invalid && overdrawn.summary.contains("balance of -0.05 "), "{}", overdrawn.summary);
    assert!(check("bank", "read -> {0 1e400, 1 0}").is_unsupported());
}

#[test]
fn a_spent_budget_is_named() {
    let no_time = Budget { time: Duration::ZERO, ..Budget::default() };
    let no_memory = Budget { memory_bytes: 0, ..Budget::default() };
    for (model, operations, budget, limit) in [
        ("causal", "write 1; read -> 1", no_time, "out of time"),
        ("causal", "write 1; read -> 1", no_memory, "out of memory"),
        ("sequential", "write 1; read -> 1", no_time, "out of time"),
        ("sequential", "write 1; read -> 1", no_memory, "out of memory"),
        ("comments", "write 1; read -> [1]", no_time, "out of time"),
    ] {
        let report = check_with(model, operations, NilRead::Unset, &budget.into());
        assert!(report.gave_up() && report.summary.contains(limit), "{model}: {}", report.summary);
    }
}

#[test]
fn linearizability_models_certify_both_verdicts() {
    let settings = Settings { certify: true, ..Settings::default() };
    for model in duress_synth::models().into_iter().filter(|model| !["list-append", "rw-register"].contains(model)) {
        assert!(certifies(model), "{model}");
        for anomaly in [None, Some(duress_synth::anomalies(model).unwrap()[0].0.to_string())] {
            let verdict = if anomaly.is_some() { Invalid } else { Valid };
            let request = HistoryRequest { operations: 30, clients: 3, anomaly, ..HistoryRequest::default() };
            let made = duress_synth::imported(model, Seed(1), &request).unwrap();
            let report = named(model).unwrap().check(&Run::imported(&made.history), &settings);
            assert_eq!((report.verdict, report.metrics.get("certified")), (verdict, Some(&1.0)), "{model}");
        }
    }
    assert!(certifies("linearizable") && certifies("list-append") && certifies("set-add") && certifies("etcd"));
    assert!(["kafka", "bank", "set-full", "sequential", "semaphore"].iter().all(|model| !certifies(model)));
}

#[test]
fn only_an_error_that_means_empty_shows_that_a_queue_lost_an_element() {
    for (error, verdict) in [(":empty", Invalid), (":no-leader", Unknown), ("\"pool exhausted\"", Unknown)] {
        let text = format!(
            "{{:process 0, :type :invoke, :f :enqueue, :value 1}} {{:process 0, :type :ok, :f :enqueue, :value 1}}
             {{:process 0, :type :invoke, :f :dequeue}} {{:process 0, :type :fail, :f :dequeue, :error {error}}}"
        );
        let history = read(text.as_bytes(), &Options::default()).unwrap();
        let report = named("total-queue").unwrap().check(&Run::imported(&history), &Settings::default());
        assert_eq!(report.verdict, verdict, "{error}");
    }
}
