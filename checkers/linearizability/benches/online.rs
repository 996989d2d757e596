//! Measures the online checker's throughput and shows that its memory is bounded. Run `cargo bench -p
//! duress-linearizability --bench online`; an argument sets the operation count (default: ten million).
//!
//! Reports single-threaded CPU time and the engine's peak memory estimate, sampled every 1,000 events, after a tenth of
//! the history and at its end.

use std::time::Duration;

use duress_checker_api::{Budget, RegisterOp};
use duress_core::history::registers::{Action, History, PENDING};
use duress_core::seed::Seed;
use duress_linearizability::engine::online::Online;
use duress_synth::{RegisterOptions, registers};
use nix::time::{ClockId, clock_gettime};

fn main() {
    let operations = std::env::args().skip(1).find_map(|argument| argument.parse().ok()).unwrap_or(10_000_000);
    println!("{:<36} {:>14} {:>14} {:>14}", "history", "operations/s", "KB at a tenth", "KB at the end");
    for (name, keys, values) in
        [("1 key, values 0-4", 1, Some(5)), ("1 key, unique values", 1, None), ("100 keys, unique values", 100, None)]
    {
        let options = RegisterOptions { operations, keys, values, clients: 5, ..RegisterOptions::default() };
        let history = registers(Seed(1), &options).history;
        let (time, [early, late]) = feed(&history);
        let rate = f64::from(operations) / time.as_secs_f64();
        let [early, late] = [early, late].map(|b| b as f64 / 1e3);
        println!("{name:<36} {rate:>14.0} {early:>14.0} {late:>14.0}");
    }
}

fn feed(history: &History) -> (Duration, [usize; 2]) {
    let mut events = vec![0; history.operations.len() * 2];
    for (n, operation) in history.operations.iter().enumerate() {
        events[operation.invoked as usize] = n as u32 * 2;
        assert_ne!(operation.returned, PENDING);
        events[operation.returned as usize] = n as u32 * 2 + 1;
    }
    let start = cpu_time();
    let mut online = Online::new(history.initial, Budget::default());
    let mut peak = [0; 2];
    for (at, event) in events.iter().enumerate() {
        let n = event / 2;
        let operation = &history.operations[n as usize];
        let (op, seen) = match operation.action {
            Action::Read(value) | Action::Differs(value) => (RegisterOp::Read, Some(value)),
            Action::Write(to) => (RegisterOp::Write(to), None),
            Action::Cas { from, to } => (RegisterOp::Cas { from, to }, None),
        };
        if event % 2 == 0 {
            online.invoke(n.into(), operation.key, op);
        } else {
            assert_eq!(online.ok(n.into(), seen), None, "the history is valid");
        }
        if at % 1000 == 0 {
            peak[usize::from(at > events.len() / 10)] = peak[usize::from(at > events.len() / 10)].max(online.bytes());
        }
    }
    assert_eq!((online.undecided().count(), online.unchecked()), (0, 0));
    (cpu_time() - start, peak)
}

/// Processor time so far.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every process has this clock").into()
}
