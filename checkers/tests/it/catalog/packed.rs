//! Compares the reports on packed rows with those of the ordinary checkers, on random histories of faulty containers.

use std::collections::BTreeSet;
use std::fmt::Write;

use duress_catalog::models::{examine_packed, named};
use duress_checker_api::run_checker;
use duress_checker_api::{Run, RunView, Settings, Verdict};
use duress_core::history::packed::PackedRun;
use duress_core::history::{Event, EventKind, Function, Invocation, Op, Process, Value};
use duress_core::seed::Seed;
use duress_formats::{Options, compact};
use duress_synth::HistoryRequest;

/// Four clients of a container. Depending on the seed it loses, repeats, reorders or invents elements.
fn history(seed: u64, model: &str) -> String {
    let draw = |what: u64, step: u64, below: u64| Seed(seed).decide(&[what, step]).below(below);
    let (put, take) = match model {
        "stack" => ("push", "pop"),
        "priority-queue" => ("insert", "extract-min"),
        _ => ("enqueue", "dequeue"),
    };
    let mut text = String::new();
    let mut items = Vec::new();
    let mut open = [None; 4];
    for step in 0..160 {
        let process = draw(0, step, 4) as usize;
        let Some(argument) = open[process].take() else {
            let argument = (draw(1, step, 5) < 2 && step < 130).then_some(step * 37 % 211);
            open[process] = Some(argument);
            let (f, value) = argument.map_or((take, "nil".into()), |value| (put, value.to_string()));
            writeln!(text, "{{:process {process}, :type :invoke, :f :{f}, :value {value}}}").unwrap();
            continue;
        };
        let fault = if draw(2, step, 16) == 0 { seed % 8 } else { 0 };
        let outcome = match draw(3, step, 24) {
            0 => ":fail, :error :refused",
            1 if seed.is_multiple_of(3) => ":info",
            2 if fault == 5 => ":fail, :error :empty",
            _ => ":ok",
        };
        let next = match model {
            "stack" => items.len().wrapping_sub(1),
            "priority-queue" => (0..items.len()).min_by_key(|at| items[*at]).unwrap_or(0),
            _ => 0,
        };
        let value = match (argument, fault) {
            _ if outcome.starts_with(":fail") && fault != 6 => argument,
            (Some(_), 1) => argument,
            (Some(value), _) => {
                items.push(value);
                argument
            }
            (None, 2) => items.get(next).copied(),
            (None, 3) if items.len() > 1 => Some(items.remove(items.len() / 2)),
            (None, 4) => Some(step),
            (None, _) => (next < items.len()).then(|| items.remove(next)),
        };
        let f = argument.map_or(take, |_| put);
        let value = value.map_or("nil".into(), |value| value.to_string());
        writeln!(text, "{{:process {process}, :type {outcome}, :f :{f}, :value {value}}}").unwrap();
    }
    text
}

#[test]
fn packed_rows_give_the_reports_of_the_ordinary_checkers() {
    // Only long texts are packed.
    let padding = format!(";{}\n", " ".repeat(300 << 10)).repeat(2);
    let settings = Settings::default();
    let mut compared = BTreeSet::new();
    for (seed, container) in (0..72).zip(["queue", "queue", "stack", "queue", "priority-queue"].into_iter().cycle()) {
        let text = history(seed, container);
        let packed = compact::read((text.clone() + &padding).as_bytes(), None, &Options::default()).unwrap();
        for model in [container, "total-queue", "bag"] {
            let Some(report) = examine_packed(model, &packed, &settings) else { continue };
            let ordinary =
                duress_checker_api::run_checker(named(model).unwrap(), &Run::imported(packed.expanded()), &settings);
            // The evidence matters only to the verdict on a run, and is not stored.
            assert_eq!(serde_json::json!(report), serde_json::json!(ordinary), "seed {seed}\n{text}");
            compared.insert((model, report.verdict));
        }
    }
    for model in ["queue", "stack", "priority-queue", "bag", "total-queue"] {
        assert!(
            compared.contains(&(model, Verdict::Valid)) && compared.contains(&(model, Verdict::Invalid)),
            "{compared:?}"
        );
    }
}

#[test]
fn every_linearizability_model_examines_a_packed_run_like_its_operations() {
    let settings = Settings::default();
    let mut verdicts = BTreeSet::new();
    for name in duress_synth::models() {
        let Some(model) = duress_linearizability::named(name) else { continue };
        let anomalies = duress_synth::anomalies(name).unwrap().into_iter().map(|(name, _)| Some(name.to_string()));
        for (seed, anomaly) in (0..).zip([None, None].into_iter().chain(anomalies)) {
            let request = HistoryRequest { operations: 60, indeterminate: 0.03, anomaly, ..HistoryRequest::default() };
            let Ok(generated) = duress_synth::imported(name, Seed(seed), &request) else { continue };
            let mut events = generated.history.events().events;
            let probe = (1, Op::on(Function::Write, "probe-1", 1));
            let unsupported = (events.len() - 1, Op::new(Function::other("frobnicate"), Value::Nil));
            for (process, (at, op)) in (1000..).zip([probe, unsupported].into_iter().take(1 + seed as usize % 2)) {
                let kind = EventKind::Invoke(Invocation { process: Process(process), client: None, op });
                events.insert(at, Event { time: events[at].time, kind });
            }
            let run = Run::new(&events, false).unwrap();
            let packed: PackedRun = events.iter().cloned().collect();
            let examination = run_checker(model, RunView::packed(&packed).unwrap(), &settings);
            assert_eq!(examination, run_checker(model, &run, &settings), "{name}, seed {seed}");
            verdicts.insert(examination.verdict);
        }
    }
    assert_eq!(verdicts.len(), 3);
}
