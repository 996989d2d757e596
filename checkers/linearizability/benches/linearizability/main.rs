//! Measures the engine's time and memory on generated register histories. Run `cargo bench -p duress-linearizability`;
//! an argument filters the rows.
//!
//! Times are the best of ten checks of an in-memory history, as wall time and as total CPU time, which is more reliable
//! on a busy machine. Memory is the peak allocation, excluding the history. For comparison, all but the longest history
//! also report the time to parse them from in-memory JSON Lines.

mod rows;

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use duress_checker_api::{Budget, RegisterOp};
use duress_core::history::registers::{Action, History, Operation, PENDING};
use duress_core::history::{Completion, Event, EventKind, Invocation, Process, Time, Value, jsonl};
use duress_core::seed::Seed;
use duress_linearizability::engine;
use duress_linearizability::search::Outcome;
use duress_synth::registers;
use nix::time::{ClockId, clock_gettime};

struct CountingAllocator;

static ALLOCATED: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

#[expect(unsafe_code, reason = "GlobalAlloc is an unsafe trait")]
// SAFETY: every call is passed on to the system's allocator unchanged.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        PEAK.fetch_max(ALLOCATED.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller upholds the `GlobalAlloc` contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn main() {
    let filter = std::env::args().skip(1).find(|argument| !argument.starts_with('-')).unwrap_or_default();
    let rows = rows::all();
    println!("{:<44} {:>9} {:>9} {:>8} {:>9}  verdict", "history", "ms", "cpu ms", "peak MB", "parse ms");
    for (name, options) in rows.iter().filter(|(name, _)| name.contains(&filter)) {
        let generated = registers(Seed(1), options);
        let budget = Budget { time: Duration::from_secs(30), ..Budget::default() };
        let mut time = Duration::MAX;
        let mut processor = Duration::MAX;
        let mut peak = 0;
        let mut verdict = String::new();
        let began = Instant::now();
        for _ in 0..10 {
            let before = ALLOCATED.load(Relaxed);
            PEAK.store(before, Relaxed);
            let start = Instant::now();
            let start_processor = cpu_time();
            let answers = engine::check(&generated.history, &budget, false);
            time = time.min(start.elapsed());
            processor = processor.min(cpu_time() - start_processor);
            peak = PEAK.load(Relaxed) - before;
            let invalid = answers.iter().filter(|a| matches!(a.outcome, Outcome::NotLinearizable { .. })).count();
            let unknown = answers.iter().filter(|a| matches!(a.outcome, Outcome::Unknown { .. })).count();
            verdict = format!("{invalid} invalid, {unknown} unknown ({:?})", generated.label);
            if began.elapsed() > Duration::from_secs(10) {
                break;
            }
        }
        let parse = parse(&generated.history).map_or("-".into(), |time| format!("{:.1}", millis(time)));
        let time = millis(time);
        let processor = millis(processor);
        let peak = peak as f64 / 1e6;
        println!("{name:<44} {time:>9.2} {processor:>9.2} {peak:>8.1} {parse:>9}  {verdict}");
    }
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Processor time of all threads so far.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).expect("every process has this clock").into()
}

/// The time to parse a history and pair its events.
fn parse(history: &History) -> Option<Duration> {
    if history.operations.len() > 1_000_000 {
        return None;
    }
    let mut text = Vec::new();
    for event in events(history) {
        jsonl::write(&event, &mut text).expect("writing to memory cannot fail");
    }
    let start = Instant::now();
    let stored = jsonl::read(text.as_slice()).expect("the history round-trips");
    let operations = duress_core::history::operations(&stored.events).expect("generated histories are well-formed");
    let time = start.elapsed();
    assert_eq!(operations.len(), history.operations.len());
    Some(time)
}

/// Converts the history to events, with one process per operation.
fn events(history: &History) -> Vec<Event> {
    let mut positions: Vec<(u32, usize)> = Vec::new();
    for (n, operation) in history.operations.iter().enumerate() {
        positions.push((operation.invoked, n));
        positions.extend(Some((operation.returned, n)).filter(|_| operation.returned != PENDING));
    }
    positions.sort_unstable();
    let event = |(position, n): (u32, usize)| {
        let Operation { key, action, invoked, .. } = history.operations[n];
        let key = Value::Text(format!("k{key}").into());
        let process = Process(n as u64);
        let int = |value: u32| Value::Int(value.into());
        let (op, result) = match action {
            Action::Read(value) => (RegisterOp::Read.on(key), int(value)),
            Action::Write(to) => (RegisterOp::Write(int(to)).on(key), Value::Nil),
            Action::Cas { from, to } => (RegisterOp::Cas { from: int(from), to: int(to) }.on(key), Value::Nil),
            Action::Differs(from) => (RegisterOp::Cas { from: int(from), to: int(from) }.on(key), Value::Nil),
        };
        let kind = if position == invoked {
            EventKind::Invoke(Invocation { process, client: None, op })
        } else {
            let outcome = duress_core::history::Outcome::Ok;
            EventKind::Complete(Completion { process, outcome, op, result, error: None, node: None, term: None })
        };
        Event { time: Time(position.into()), kind }
    };
    positions.into_iter().map(event).collect()
}
