//! Outages and failover times. All times are in milliseconds.

use std::ops::Range;

use duress_checker_api::{Checker, Report, Run, Settings};
use duress_health::stats::{OUTAGES, Stats};

const OK: &str = "ok";
const DOWN: &str = "fail unavailable";

/// Requests: their period, interval, latency and outcome.
type Requests = (Range<usize>, usize, usize, &'static str);

/// Checks ten seconds of history, with a fault from 1 s to 4 s.
fn stats(other_fault: &str, load: &[Requests]) -> Report {
    let mut text = format!("phase main : 0\nfault 1 kill n1 : 1000 4000\nphase recovery : 10000\n{other_fault}");
    for (period, interval, latency, outcome) in load {
        for at in period.clone().step_by(*interval) {
            text += &format!("{at} c1/n1 write a 1 : {at} {} {outcome}\n", at + latency);
        }
    }
    Stats { min_ok: 0 }.check(&Run::new(&duress_checker_fixtures::parse(&text), false).unwrap(), &Settings::default())
}

fn rows(report: &Report) -> &[Vec<String>] {
    &report.tables.iter().find(|table| table.title == OUTAGES).unwrap().rows
}

fn steady(period: Range<usize>, outcome: &'static str) -> Requests {
    (period, 10, 2, outcome)
}

#[track_caller]
fn check(load: &[Requests], cells: [&str; 2], metrics: [Option<u32>; 2]) {
    let report = stats("", load);
    assert_eq!(rows(&report)[0][2..], cells);
    for names in [["fault_1_outage_ms", "fault_1_failover_ms"], ["longest_fault_outage_ms", "longest_failover_ms"]] {
        assert_eq!(names.map(|name| report.metrics.get(name).map(|millis| *millis as u32)), metrics);
    }
}

#[test]
fn replies_just_after_the_fault_do_not_hide_the_outage() {
    let load = [steady(0..1200, OK), steady(1200..3000, DOWN), steady(3000..5000, OK)];
    check(&load, ["1.8 s", "2.0 s"], [Some(1802), Some(2002)]);
}

#[test]
fn blocked_requests_are_an_outage_even_if_they_succeed() {
    let load = [steady(0..1000, OK), (1000..1030, 10, 3500, OK), steady(4600..5000, OK)];
    check(&load, ["3.5 s", "3.5 s (after heal)"], [Some(3500), Some(3500)]);
}

#[test]
fn one_dead_node_at_a_low_rate_is_no_outage() {
    let load = [(0..9000, 400, 2, OK), (1000..4000, 400, 2000, "info timeout")];
    check(&load, ["< 2.0 s", "-"], [Some(0), Some(0)]);
}

#[test]
fn declined_requests_are_no_outage() {
    check(&[steady(0..1000, OK), steady(1000..5000, "fail lock-held")], ["< 100 ms", "-"], [Some(0), Some(0)]);
}

#[test]
fn nothing_is_measured_without_load_at_the_start() {
    for load in [&[][..], &[steady(0..900, OK)], &[steady(3000..5000, OK)], &[(500..9000, 2000, 2, OK)]] {
        check(load, ["not measured"; 2], [None; 2]);
    }
}

#[test]
fn an_outage_without_recovery_ends_with_the_load() {
    let load = [steady(0..1000, OK), steady(1000..2000, DOWN), steady(8000..9000, OK)];
    check(&load, ["> 992 ms", "not observed"], [Some(992), None]);
    check(&[steady(0..1000, OK), steady(1000..11_000, DOWN)], ["> 9.0 s", "not observed"], [Some(8992), None]);
}

#[test]
fn overlapping_faults_share_an_outage_from_their_own_starts() {
    let load = [steady(0..1000, OK), steady(1000..3000, DOWN), steady(3000..5000, OK)];
    let report = stats("fault 2 pause n2 : 2000 2500\n", &load);
    assert_eq!(rows(&report)[0][2..], ["2.0 s (shared)", "2.0 s"]);
    assert_eq!(rows(&report)[1][2..], ["1.0 s (shared)", "1.0 s (after heal)"]);
}

#[test]
fn a_late_latency_spike_is_no_failover() {
    let load = [steady(0..3000, OK), (3000..3010, 10, 120, OK), steady(3130..5000, OK)];
    check(&load, ["< 500 ms", "-"], [Some(0), Some(0)]);
}

#[test]
fn two_outages_give_the_mean_times_between_failures_and_to_repair() {
    let load = [steady(0..1000, OK), steady(1000..2000, DOWN), steady(2000..6000, OK), steady(6000..6500, DOWN)];
    let report =
        stats("", &[&load[..], &[steady(6500..9990, OK), (8001..8002, 1, 1000, OK), (9991..9992, 1, 9, OK)]].concat());
    let figures = ["outages", "mtbf_ms", "mttr_ms", "uptime_share"].map(|name| report.metrics[name]);
    assert_eq!(figures, [2.0, 4248.0, 752.0, 0.8496]);
    assert_eq!(report.metrics["latency_p99.9_ms"], 1000.0);
}

#[test]
fn without_an_outage_there_is_no_mtbf() {
    // One slow request in more than a thousand is beyond the percentile.
    let figures = stats("", &[(0..5000, 2, 1, OK), (101..102, 1, 50, OK)]).metrics;
    assert_eq!([figures["outages"], figures["uptime_share"], figures["latency_p99.9_ms"]], [0.0, 1.0, 1.0]);
    assert!(!figures.contains_key("mtbf_ms") && !figures.contains_key("mttr_ms"));
}

/// One client that sends each request when the previous one has ended, for ten seconds. `latency` maps the time of an
/// invocation to its latency.
fn closed_loop(faults: &str, outcome: &str, latency: impl Fn(usize) -> usize) -> [f64; 3] {
    let mut text = format!("phase main : 0\n{faults}phase recovery : 10000\n");
    let mut at = 0;
    while at < 10_000 {
        text += &format!("1 c1/n1 write a 1 : {at} {} {outcome}\n", at + latency(at));
        at += latency(at) + 1;
    }
    let events = duress_checker_fixtures::parse(&text);
    let figures = Stats { min_ok: 0 }.check(&Run::new(&events, false).unwrap(), &Settings::default()).metrics;
    ["availability", "outages", "longest_outage_ms"].map(|name| figures[name])
}

#[test]
fn a_slow_service_is_available_and_a_blocked_one_is_not() {
    const FAULT: &str = "fault 1 delay n1 : 1000 4000\n";
    let under_fault = |slow: usize| move |at: usize| if (1000..4000).contains(&at) { slow } else { 9 };
    assert_eq!(closed_loop("", OK, |at| 300 + at % 500), [1.0, 0.0, 0.0], "always slow");
    assert_eq!(closed_loop(FAULT, OK, under_fault(700)), [1.0, 0.0, 0.0], "slow under a fault");
    assert_eq!(closed_loop("", "fail lock-held", |_| 9), [1.0, 0.0, 0.0], "declined");
    assert_eq!(closed_loop(FAULT, OK, under_fault(3000)), [0.7, 1.0, 3000.0], "blocked");
    let slow_writes = [steady(0..1000, OK), (1000..4000, 100, 700, OK), steady(4000..5000, OK)];
    assert_eq!(stats("", &slow_writes).metrics["availability"], 1.0, "many clients");
}

#[test]
fn a_frequent_error_is_quoted_as_one_bounded_line() {
    let outcome = format!("info a\x1b[31m{}", "ü".repeat(1000)).leak();
    let report = stats("", &[steady(0..100, outcome)]);
    let table = report.tables.iter().find(|table| table.title == "Frequent errors").unwrap();
    assert_eq!(table.rows[0][3], format!(r"a\u{{1b}}[31m{}…", "ü".repeat(294)));
}
