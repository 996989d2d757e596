//! Compares the figures of `split-brain`, `stats` and `faults-proven` with their definitions, on random runs.

use std::collections::BTreeSet;
use std::fmt::Write;

use duress_checker_api::run_checker;
use duress_checker_api::{Checker, RegisterOp, Run, RunView, Settings};
use duress_checker_fixtures::parse;
use duress_core::history::packed::PackedRun;
use duress_core::history::{Operation, Outcome, Phase};
use duress_core::seed::Seed;
use duress_health::faults::FaultsVerified;
use duress_health::stats::Stats;
use duress_invariants::split_brain::SplitBrain;

/// Operations on two registers, whose nodes, terms and results are random. The terms rise with the time.
fn history(seed: u64) -> String {
    let draw = |what: u64, step: u64, below: u64| Seed(seed).decide(&[what, step]).below(below);
    let mut text = String::from("phase main : 0\nphase final : 250\nsay n1 leads 1 : 0\n");
    for fault in 0..seed % 3 {
        let start = draw(0, fault, 200);
        writeln!(text, "fault {} partition n1 | n2 n3 : {start} {}", fault + 1, start + draw(1, fault, 40)).unwrap();
    }
    for step in 0..30 {
        let key = ["x", "y"][draw(2, step, 2) as usize];
        let value = draw(3, step, 5);
        let start = step * 10 + 1;
        let (request, result) = match if step < 26 { draw(4, step, 3) } else { 0 } {
            0 => (format!("read {key}"), format!(" {value}")),
            1 => (format!("write {key} {value}"), String::new()),
            _ => (format!("cas {key} 1 {value}"), String::new()),
        };
        let term = 1 + (step + draw(5, step, 1 + seed % 8)) / 10;
        let node = if draw(6, step, 40) == 0 { 3 } else { 1 + term % 2 };
        let outcome = match draw(7, step, 12) {
            0 => "fail refused".into(),
            1 => "info timeout".into(),
            _ => format!("ok{result} by n{node} term {term}"),
        };
        writeln!(text, "{step} c1/n1 {request} : {start} {} {outcome}", start + 1 + draw(8, step, 25)).unwrap();
    }
    text
}

fn precedes(earlier: &Operation, later: &Operation) -> bool {
    earlier.outcome == Outcome::Ok && earlier.completed.unwrap().index < later.invoked.index
}

fn lost_writes(run: &Run<'_>) -> usize {
    let is_lost = |write: &Operation| {
        let on_key = || run.operations.iter().filter(|one| one.op.key == write.op.key);
        let is_final = |one: &&Operation| run.phase_at(one.invoked.index as usize) == Phase::Final;
        let reads: Vec<_> =
            on_key().filter(|one| one.op.f.is_read() && one.result.is_some()).filter(is_final).collect();
        let proves = |read: &&Operation| {
            let shows =
                |one: &&Operation| RegisterOp::from_op(&one.op).unwrap().written_value() == read.result.as_ref();
            let sources: Vec<_> = on_key().filter(|one| one.outcome != Outcome::Fail).filter(shows).collect();
            precedes(write, read) && !sources.is_empty() && sources.iter().all(|source| precedes(source, write))
        };
        !reads.is_empty() && reads.iter().all(proves)
    };
    run.operations.iter().filter(|one| !one.op.f.is_read() && is_lost(one)).count()
}

/// The figures that the checkers must report. `None` for one that they must not.
fn definitions(run: &Run<'_>) -> Vec<(&'static str, Option<f64>)> {
    let confirmed = |reads: bool| run.confirmed().map(|(_, one)| one).filter(move |one| one.op.f.is_read() == reads);
    let is_late = |one: &&Operation| {
        confirmed(false).any(|write| write.term > one.term && write.node != one.node && precedes(write, one))
    };
    let has_led = |read: &Operation| {
        (read.node.as_deref(), read.term) == (Some("n1"), Some(1))
            || confirmed(false).any(|write| (&write.node, write.term) == (&read.node, read.term))
    };
    let late_reads = confirmed(true).all(has_led).then(|| confirmed(true).filter(is_late).count() as f64);
    let latency =
        |one: &Operation| (one.completed_at().unwrap().duration() - one.invoked_at().duration()).as_secs_f64();
    let mut latencies: Vec<f64> = confirmed(true).map(latency).collect();
    latencies.sort_by(f64::total_cmp);
    let percentile = |percent: usize| Some(latencies[(latencies.len() * percent).div_ceil(100) - 1] * 1e3);
    let count = |is: &dyn Fn(&Operation) -> bool| Some(run.operations.iter().filter(|one| is(one)).count() as f64);
    let is_under_fault = |one: &Operation| run.faults_during(one.invoked_at(), one.completed_at().unwrap()).count() > 0;
    vec![
        ("lost_acknowledged_writes", Some(lost_writes(run) as f64)),
        ("writes_by_deposed_leaders", Some(confirmed(false).filter(is_late).count() as f64)),
        ("reads_by_deposed_leaders", late_reads),
        ("read_p50_ms", percentile(50)),
        ("read_p90_ms", percentile(90)),
        ("read_max_ms", percentile(100)),
        ("fail", count(&|one| one.outcome == Outcome::Fail)),
        ("info", count(&|one| one.outcome == Outcome::Info)),
        ("operations_under_faults", count(&is_under_fault).filter(|_| !run.faults.is_empty())),
    ]
}

#[test]
fn the_figures_of_a_run_follow_their_definitions() {
    let checkers: [&dyn Checker; 3] = [&SplitBrain, &Stats { min_ok: 1 }, &FaultsVerified];
    let mut seen = BTreeSet::new();
    for seed in 0..400 {
        let text = history(seed);
        let events = parse(&text);
        let run = Run::new(&events, false).unwrap();
        let packed: PackedRun = events.iter().cloned().collect();
        for view in [RunView::from(&run), RunView::packed(&packed).unwrap()] {
            let reports = checkers.map(|checker| run_checker(checker, &view, &Settings::default()));
            for (name, expected) in definitions(&run) {
                let found = reports.iter().find_map(|report| report.metrics.get(name).copied());
                assert_eq!(found, expected, "{name} of seed {seed}\n{text}");
                seen.insert((name, found.map(|figure| figure > 0.0)));
            }
        }
    }
    for name in ["lost_acknowledged_writes", "writes_by_deposed_leaders", "reads_by_deposed_leaders"] {
        assert!(seen.contains(&(name, Some(true))) && seen.contains(&(name, Some(false))), "{name}");
    }
}
