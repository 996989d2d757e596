//! Time and memory benchmarks on large generated histories.
//!
//! `cargo bench -p duress-isolation` runs all cases; `… -- lists` filters by name. Each case runs in a separate process
//! to isolate its peak memory.

use std::process::Command;
use std::time::{Duration, Instant};

use duress_core::history::Conventions;
use duress_core::history::packed::NumericOperations;
use duress_core::seed::Seed;
use duress_formats::compact;
use duress_formats::{Format, ImportMetadata, Imported, write};
use duress_isolation::generate::{Options, generate};
use duress_isolation::{
    Level, Levels, Limits, TransactionHistory, TransactionKind, check_levels, operations, read_numbers,
};

/// A history and the level to check.
struct Case {
    name: &'static str,
    options: fn() -> Options,
    requested: Option<Level>,
}

fn lists(transactions: u32, level: Level) -> Options {
    Options { transactions, level, clients: 20, keys: 100, ..Options::default() }
}

/// One million operations: 200,000 transactions of 50 sessions on 10,000 keys.
fn registers() -> Options {
    Options {
        kind: TransactionKind::Register,
        level: Level::StrictSerializable,
        transactions: 200_000,
        clients: 50,
        keys: 10_000,
        writes_per_key: 200,
        steps: 9,
        ..Options::default()
    }
}

const CASES: &[Case] = &[
    Case { name: "lists-1m-valid", options: || lists(1_000_000, Level::StrictSerializable), requested: None },
    Case { name: "lists-1m-snapshots", options: || lists(1_000_000, Level::SnapshotIsolation), requested: None },
    Case { name: "lists-1m-read-committed", options: || lists(1_000_000, Level::ReadCommitted), requested: None },
    Case { name: "lists-4m-valid", options: || lists(4_000_000, Level::StrictSerializable), requested: None },
    Case { name: "registers-read-committed", options: registers, requested: Some(Level::SessionMonotonicAtomicView) },
    Case { name: "registers-read-atomic", options: registers, requested: Some(Level::SessionReadAtomic) },
    Case { name: "registers-causal", options: registers, requested: Some(Level::Causal) },
    Case {
        name: "registers-10k-serializable",
        options: || Options { transactions: 10_000, keys: 1_000, ..registers() },
        requested: Some(Level::Serializable),
    },
    Case {
        name: "registers-10k-snapshots",
        options: || Options { transactions: 10_000, keys: 1_000, level: Level::SnapshotIsolation, ..registers() },
        requested: Some(Level::SnapshotIsolation),
    },
];

/// Peak resident memory of this process, in MiB.
fn peak() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = line.and_then(|line| line.trim().trim_end_matches("kB").trim().parse::<u64>().ok());
    kib.unwrap_or(0) / 1024
}

fn measure(case: &Case) {
    let history: TransactionHistory = match generate(Seed(1), &(case.options)()) {
        Ok(generated) => generated.history,
        Err(error) => return println!("{}: {error}", case.name),
    };
    let before = peak();
    let requested = case.requested.map_or(Levels::ALL, Levels::single);
    let mut best = Duration::MAX;
    let mut summary = String::new();
    for _ in 0..3 {
        let start = Instant::now();
        if let Some(level) = case.requested.filter(|level| Level::Causal.implied().contains(*level))
            && history.satisfies(level, None)
        {
            (best, summary) = (best.min(start.elapsed()), format!("holds {level}"));
            continue;
        }
        let report = check_levels(&history, requested, Limits::default(), false);
        best = best.min(start.elapsed());
        let names = |levels: Vec<Level>| levels.iter().map(|level| level.name()).collect::<Vec<_>>().join(", ");
        summary = format!("holds {}; violated {}", names(report.holds.strongest()), names(report.violated.weakest()));
    }
    println!(
        "{:<28} {:>9} txns {:>10} ops {:>8.0} ms {:>5} MiB (history {before}) {summary}",
        case.name,
        history.len(),
        history.micro_operations(),
        best.as_secs_f64() * 1e3,
        peak(),
    );
}

/// Benchmarks parsing and encoding one million list transactions from EDN.
fn read() {
    let generated = match generate(Seed(1), &lists(1_000_000, Level::StrictSerializable)) {
        Ok(generated) => generated.history,
        Err(error) => return println!("{READ}: {error}"),
    };
    let micro = generated.micro_operations();
    let history = Imported {
        format: Format::Edn,
        conventions: Conventions::for_format(Format::Edn),
        operations: operations(&generated),
        nemesis: Vec::new(),
        entries: 0,
        independent: false,
        events: Vec::new(),
        truncated: false,
        account: ImportMetadata::default(),
    };
    let mut text = Vec::new();
    if let Err(error) = write(&history, Format::Edn, &mut text) {
        return println!("{READ}: {error}");
    }
    drop((generated, history));
    let mut best = [Duration::from_secs(3600); 2];
    for _ in 0..3 {
        let start = Instant::now();
        let reopen = || Ok(Box::new(&text[..]) as Box<dyn std::io::Read>);
        let packed = compact::read(&text[..], Some(&reopen), &Default::default());
        let Some(numeric) = packed.as_ref().ok().and_then(|packed| packed.transactions()) else {
            return println!("{READ}: the fast path rejected the input");
        };
        let middle = Instant::now();
        let NumericOperations::Transactions(numbers) = &numeric.history else { return };
        let done = read_numbers(numbers, TransactionKind::ListAppend).is_ok();
        let took = [middle - start, middle.elapsed()];
        if done && took.iter().sum::<Duration>() < best.iter().sum() {
            best = took;
        }
    }
    let seconds = best.iter().sum::<Duration>().as_secs_f64();
    let size = text.len() >> 20;
    println!("{READ:<28} {size:>9} MiB  {micro:>10} ops  {best:.0?}: {:.1} M ops/s", micro as f64 / seconds / 1e6);
}

const READ: &str = "read-lists-1m";

fn main() {
    let requested: Vec<String> = std::env::args().skip(1).filter(|argument| !argument.starts_with("--")).collect();
    if let [only, one] = &requested[..]
        && only == "only"
    {
        CASES.iter().filter(|case| case.name == one).for_each(measure);
        if one == READ {
            read();
        }
        return;
    }
    let Ok(exe) = std::env::current_exe() else { return };
    let names = CASES.iter().map(|case| case.name).chain([READ]);
    for name in names.filter(|name| requested.is_empty() || requested.iter().any(|part| name.contains(part))) {
        if Command::new(&exe).args(["only", name]).status().is_err() {
            println!("{name}: cannot run the benchmark");
        }
    }
}
