//! Measures the models on generated histories, excluding parsing. Run `cargo bench -p duress-linearizability --bench
//! models`; an argument filters the rows.
//!
//! Times cover decoding, checking and, for an invalid history, shrinking. Each is the minimum of several runs, because
//! background load only adds time. CPU time includes all threads.

use std::time::{Duration, Instant};

use duress_checker_api::{Run, Settings};
use duress_core::seed::Seed;
use duress_linearizability::named;
use duress_synth::{HistoryRequest, imported};
use nix::time::{ClockId, clock_gettime};

/// Processor time of all threads so far.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every process has this clock").into()
}

fn main() {
    let filter = std::env::args().skip(1).find(|argument| !argument.starts_with('-')).unwrap_or_default();
    let million = HistoryRequest { operations: 1_000_000, clients: 10, ..HistoryRequest::default() };
    let kv = HistoryRequest { operations: 1_700, clients: 50, keys: 10, ..HistoryRequest::default() };
    let with =
        |request: &HistoryRequest, anomaly: &str| HistoryRequest { anomaly: Some(anomaly.into()), ..request.clone() };
    let pending = HistoryRequest { indeterminate: 0.01, ..kv.clone() };
    let rows = [
        ("queue", million.clone()),
        ("queue", with(&million, "reordered")),
        ("stack", million.clone()),
        ("stack", with(&million, "reordered")),
        ("priority-queue", million.clone()),
        ("priority-queue", with(&million, "reordered")),
        ("set", million.clone()),
        ("cas-register", HistoryRequest { keys: 1_000, values: Some(5), ..million.clone() }),
        ("lock", HistoryRequest { operations: 100_000, ..million.clone() }),
        ("counter", HistoryRequest { operations: 100_000, clients: 5, ..million.clone() }),
        ("append-log", HistoryRequest { operations: 10_000, ..million }),
        ("kv", kv.clone()),
        ("kv", with(&kv, "stale-get")),
        ("kv", with(&kv, "lost-append")),
        ("kv", pending),
    ];
    println!("{:<16} {:<12} {:>9} {:>10} {:>10}  verdict (label)", "model", "anomaly", "ops", "ms", "cpu ms");
    for (name, request) in rows.iter().filter(|(name, _)| name.contains(&filter)) {
        let Ok(generated) = imported(name, Seed(1), request) else { continue };
        let Some(model) = named(name) else { continue };
        let mut best = Duration::MAX;
        let mut processor = Duration::MAX;
        let mut verdict = String::new();
        let begun = Instant::now();
        for _ in 0..if request.operations > 10_000 { 3 } else { 20 } {
            let start = Instant::now();
            let spent = cpu_time();
            let report = model.check(&Run::imported(&generated.history), &Settings::default());
            best = best.min(start.elapsed());
            processor = processor.min(cpu_time() - spent);
            let unsearched = report.metrics.get("parts_monitored").copied().unwrap_or_default();
            verdict = format!(
                "{} ({:?}), {unsearched} parts without a search, core {}",
                report.verdict,
                generated.label,
                report.core.len()
            );
            if begun.elapsed() > Duration::from_secs(20) {
                break;
            }
        }
        let anomaly = request.anomaly.as_deref().unwrap_or("-");
        let millis = |time: Duration| time.as_secs_f64() * 1e3;
        let wall = millis(best);
        let cpu = millis(processor);
        println!("{name:<16} {anomaly:<12} {:>9} {wall:>10.2} {cpu:>10.2}  {verdict}", request.operations);
    }
}
