//! Every model against the naive search, on very many tiny histories. `DURESS_FUZZ` sets how many.

use duress_checker_api::{Class, Report, Run, Settings, Verdict};
use duress_core::seed::Seed;
use duress_formats::Imported;

use super::{oracle, tiny};

/// The default number of histories across all models.
const HISTORIES: u64 = 210_000;

pub(crate) fn count() -> u64 {
    std::env::var("DURESS_FUZZ").ok().and_then(|n| n.parse().ok()).unwrap_or(HISTORIES)
}

fn first() -> u64 {
    std::env::var("DURESS_FUZZ_FROM").ok().and_then(|n| n.parse().ok()).unwrap_or(0)
}

/// The part of a history that a report calls contradictory.
fn core(history: &Imported, report: &Report) -> Imported {
    let operations = report.core.iter().map(|at| history.operations[*at].clone()).collect();
    Imported { operations, ..history.clone() }
}

pub(crate) fn check_model(model: &str, history: &Imported, certify: bool) -> Report {
    let model = super::named(model).expect("the model exists");
    model.check(&Run::imported(history), &Settings { certify, ..Settings::default() })
}

/// Compares one model with the oracle. Returns the valid and invalid counts for the search, then for the monitors.
fn compare(model: &str, seeds: std::ops::Range<u64>) -> [u64; 4] {
    let mut counts = [0; 4];
    for seed in seeds {
        let history = tiny::history(model, Seed(seed));
        let expected = oracle::is_linearizable(model, &history, &None);
        let report = check_model(model, &history, seed % 4 == 3);
        let monitored = report.metrics.get("parts_monitored").is_some_and(|n| *n > 0.0);
        match report.verdict {
            Verdict::Valid => assert!(expected, "{model} seed {seed}: there is no order: {history:#?}"),
            Verdict::Invalid => {
                assert!(!expected, "{model} seed {seed}: there is an order: {report:#?} {history:#?}");
                let core = core(&history, &report);
                assert!(!report.core.is_empty() && report.core.is_sorted(), "{model} seed {seed}: {report:#?}");
                let has_order = oracle::is_linearizable(model, &core, &None);
                assert!(!has_order, "{model} seed {seed}: the core has an order: {report:#?} {history:#?}");
            }
            Verdict::Unknown => {
                assert_eq!(report.class, Some(Class::Inconclusive), "{model} seed {seed}: {report:#?} {history:#?}");
                assert!(report.summary.contains("Nothing to check"), "{model} seed {seed}: {report:#?}");
                assert!(expected, "{model} seed {seed}: {history:#?}");
            }
        }
        counts[usize::from(!expected) + 2 * usize::from(monitored)] += 1;
    }
    counts
}

fn fuzz(model: &str, at_least_monitored: u64) {
    let share = count() / 50;
    let counts = compare(model, first()..first() + share);
    println!(
        "{model}: searched {} valid, {} invalid; monitored {} valid, {} invalid",
        counts[0], counts[1], counts[2], counts[3]
    );
    let valid = counts[0] + counts[2];
    let invalid = counts[1] + counts[3];
    assert!(valid > share / 20 && invalid > share / 20, "{model}: the verdicts are unbalanced: {counts:?}");
    for kind in [2, 3] {
        assert!(
            counts[kind] >= share * at_least_monitored / 100,
            "{model}: too few histories used a monitor: {counts:?}"
        );
    }
}

macro_rules! agree {
    ($($test:ident $model:literal $monitored:literal;)*) => {
        $(#[test]
        fn $test() {
            fuzz($model, $monitored);
        })*

        #[test]
        fn no_model_is_left_out() {
            // Transactions have an oracle of their own, in `duress-isolation`.
            let known = [$($model,)* "list-append", "rw-register"];
            let all = duress_synth::models().into_iter();
            let missing: Vec<_> = all.filter(|model| !known.contains(model)).collect();
            assert!(missing.is_empty(), "{missing:?}");
        }
    };
}

agree! {
    registers "register" 0;
    cas_registers "cas-register" 0;
    multi_registers "multi-register" 0;
    mutexes "mutex" 0;
    owned_mutexes "owned-mutex" 0;
    reentrant_mutexes "reentrant-mutex" 0;
    locks "lock" 0;
    counters "counter" 0;
    sets "set" 3;
    queues "queue" 5;
    stacks "stack" 5;
    priority_queues "priority-queue" 5;
    max_priority_queues "max-priority-queue" 3;
    deques "deque" 0;
    bags "bag" 3;
    logs "append-log" 0;
    key_values "kv" 0;
}
