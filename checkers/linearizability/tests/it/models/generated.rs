//! Generated histories are what their labels say, for every model and anomaly.

use std::collections::BTreeMap;

use duress_checker_api::Verdict;
use duress_core::history::Outcome;
use duress_core::seed::Seed;
use duress_formats::Imported;
use duress_synth::{GenerateError, HistoryRequest, Label, anomalies, imported, models};

use super::fuzz::check_model;

fn request(seed: u64, anomaly: Option<&str>) -> HistoryRequest {
    let draw = |field, below| Seed(seed).decide(&[field]).below(below);
    HistoryRequest {
        operations: 30 + draw(0, 150) as u32,
        clients: 1 + draw(1, 6) as u32,
        keys: 1 + draw(2, 3) as u32,
        values: [None, None, Some(6)][draw(3, 3) as usize],
        indeterminate: [0.0, 0.0, 0.03][draw(4, 3) as usize],
        failed: [0.0, 0.1][draw(5, 2) as usize],
        anomaly: anomaly.map(str::to_owned),
        ..HistoryRequest::default()
    }
}

#[test]
fn labels_hold_for_every_model_and_anomaly() {
    for model in models() {
        let mut labels: BTreeMap<(&str, bool), u32> = BTreeMap::new();
        let names = anomalies(model).expect("the model is one that can be generated");
        let kinds = names.iter().map(|(name, _)| Some(*name)).chain([None]);
        for anomaly in kinds {
            for seed in 0..24 {
                let request = request(seed, anomaly);
                let generated = imported(model, Seed(seed), &request).expect("the model and the anomaly are known");
                assert_eq!(
                    generated.history.operations.len(),
                    request.operations as usize,
                    "{model} {anomaly:?} {seed}"
                );
                let report = check_model(model, &generated.history, seed % 3 == 0);
                let at = format!("{model} {anomaly:?} seed {seed} planted at {:?}: {report:#?}", generated.planted);
                match generated.label {
                    Label::Valid => assert_eq!(report.verdict, Verdict::Valid, "{at}"),
                    Label::Invalid => assert_eq!(report.verdict, Verdict::Invalid, "{at}"),
                    Label::Perhaps => assert_ne!(report.verdict, Verdict::Unknown, "{at}"),
                }
                *labels.entry((anomaly.unwrap_or("none"), generated.label == Label::Invalid)).or_default() += 1;
            }
        }
        for (name, _) in names {
            let verified = labels.get(&(name, true)).copied().unwrap_or_default();
            assert!(verified >= 4, "{model}: {name} was verified {verified} times of 24: {labels:?}");
        }
    }
}

#[test]
fn few_operations_show_a_stale_read_where_values_repeat() {
    let mut sizes = Vec::new();
    for (model, seed) in
        ["register", "cas-register"].into_iter().flat_map(|model| (0..24).map(move |seed| (model, seed)))
    {
        let anomaly = Some("stale-read".into());
        let request = HistoryRequest { operations: 300, clients: 5, values: Some(5), anomaly, ..request(seed, None) };
        let history = imported(model, Seed(seed), &request).expect("the model and the anomaly are known").history;
        let report = check_model(model, &history, false);
        if report.verdict == Verdict::Invalid {
            let operations = report.core.iter().map(|at| history.operations[*at].clone()).collect();
            let core = check_model(model, &Imported { operations, ..history }, false);
            assert_eq!(core.verdict, Verdict::Invalid, "{model} seed {seed}: the core has an order: {report:#?}");
            sizes.push(report.core.len());
        }
    }
    sizes.sort_unstable();
    assert!(sizes.len() > 10 && sizes[sizes.len() * 9 / 10] <= 12, "{sizes:?}");
}

/// These histories are valid without the planted read, so every counterexample must include it.
#[test]
fn counterexample_contains_planted_read() {
    for model in models() {
        let names = anomalies(model).expect("the model is one that can be generated");
        let stale = names.iter().map(|(name, _)| *name).find(|name| name.starts_with("stale"));
        for seed in (0..200).filter(|_| stale.is_some() && !["list-append", "rw-register"].contains(&model)) {
            let generated =
                imported(model, Seed(seed), &request(seed, stale)).expect("the model and the anomaly are known");
            let report = check_model(model, &generated.history, false);
            let blamed = generated.planted.is_some_and(|planted| report.core.contains(&planted));
            assert!(
                blamed || report.verdict != Verdict::Invalid,
                "{model} seed {seed}, {:?}: {report:#?}",
                generated.planted
            );
        }
    }
}

#[test]
fn long_histories_have_short_counterexamples() {
    for (model, anomaly) in [("register", "stale-read"), ("counter", "lost-update"), ("mutex", "double-grant")] {
        let request = HistoryRequest {
            operations: 20_000,
            clients: 2,
            anomaly: Some(anomaly.into()),
            ..HistoryRequest::default()
        };
        let history = imported(model, Seed(1), &request).expect("the model is known").history;
        let report = check_model(model, &history, false);
        assert!((2..=12).contains(&report.core.len()), "{model}: {}", report.summary);
    }
}

#[test]
fn decides_histories_with_many_timeouts() {
    for model in ["multi-register", "counter", "kv"] {
        let request = HistoryRequest { operations: 20_000, indeterminate: 0.05, ..HistoryRequest::default() };
        let history = imported(model, Seed(1), &request).expect("the model is known").history;
        assert_eq!(check_model(model, &history, true).verdict, Verdict::Valid, "{model}");
    }
}

#[test]
fn a_history_is_a_function_of_its_seed() {
    for model in models() {
        let request = HistoryRequest { operations: 100, keys: 2, indeterminate: 0.05, ..HistoryRequest::default() };
        let make = |seed| imported(model, Seed(seed), &request).expect("the model is known").history;
        assert_eq!(make(1), make(1), "{model}");
        assert_ne!(make(1), make(2), "{model}");
    }
}

#[test]
fn generator_honours_request() {
    for model in models() {
        let request = HistoryRequest {
            operations: 600,
            clients: 8,
            keys: 3,
            indeterminate: 0.1,
            failed: 0.1,
            ..HistoryRequest::default()
        };
        let history = imported(model, Seed(3), &request).expect("the model is known").history;
        let share = |outcome| history.operations.iter().filter(|o| o.outcome == outcome).count();
        let keys: std::collections::BTreeSet<_> = history.operations.iter().map(|o| o.op.key.clone()).collect();
        // Transactions name their keys themselves.
        assert_eq!(keys.len(), if keys.contains(&None) { 1 } else { 3 }, "{model}");
        assert!((20..120).contains(&share(Outcome::Info)), "{model}: {}", share(Outcome::Info));
        assert!(share(Outcome::Fail) >= 20, "{model}: {}", share(Outcome::Fail));
        assert!(share(Outcome::Ok) >= 100, "{model}: {}", share(Outcome::Ok));
    }
}

#[test]
fn unknown_names_are_rejected_with_alternatives() {
    let anomaly = HistoryRequest { anomaly: Some("gremlin".into()), ..HistoryRequest::default() };
    assert!(
        matches!(imported("queue", Seed(1), &anomaly), Err(GenerateError::Anomaly(known)) if known.contains(&"reordered"))
    );
    assert!(
        matches!(imported("abacus", Seed(1), &HistoryRequest::default()), Err(GenerateError::Model(known)) if known.contains(&"queue"))
    );
}

#[test]
fn queue_monitor_handles_timeouts() {
    for (anomaly, seed) in anomalies("queue").unwrap().iter().map(|(name, _)| Some(*name)).chain([None; 10]).zip(0..) {
        let request =
            HistoryRequest { operations: 2_000, keys: 1, values: None, indeterminate: 0.2, ..request(seed, anomaly) };
        let generated = imported("queue", Seed(seed), &request).unwrap();
        let report = check_model("queue", &generated.history, false);
        assert_eq!(report.metrics["parts_monitored"], 1.0, "seed {seed}: {report:#?}");
        let wrong = if report.verdict == Verdict::Valid { Label::Invalid } else { Label::Valid };
        assert_ne!(generated.label, wrong, "seed {seed}: {report:#?}");
    }
}
