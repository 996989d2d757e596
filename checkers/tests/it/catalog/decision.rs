//! The comparison of obligations with evidence, and the signatures of violations.

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{
    AnomalyKind, Checker, Class, Decision, Examiner, FilteredChecker, Limit, Obligation, Report, Results, Run,
    Settings, Verdict, decide,
};
use duress_checker_fixtures::parse;
use duress_health::crashes::UnexpectedExits;
use duress_health::log_patterns::{Log, Search};
use duress_health::stats::Stats;

fn unmet(decision: &Decision) -> Vec<Obligation> {
    decision.unmet.iter().map(|unmet| unmet.obligation.clone()).collect()
}

fn examine(checker: impl Checker + 'static, history: &str) -> Decision {
    Examiner::new(vec![Box::new(checker)]).decide(&Run::new(&parse(history), false).unwrap(), &Settings::default())
}

#[test]
fn an_obligation_needs_evidence_without_a_shortfall() {
    let steps = |shortfall: Option<&str>| {
        let evidence = Evidence::new(Obligation::Steps, shortfall.map(String::from));
        Report::valid("steps", "").with(evidence)
    };
    for (examinations, is_met) in [
        (vec![steps(None)], true),
        (vec![steps(Some("Too late."))], false),
        (vec![steps(None), steps(Some("Too late.")), steps(Some("Too late."))], false),
        (vec![Report::valid("other", "")], false),
    ] {
        let decision = decide(&[Obligation::Steps], examinations);
        let expected = if is_met { (Verdict::Valid, vec![]) } else { (Verdict::Unknown, vec![Obligation::Steps]) };
        assert_eq!((decision.results.verdict, unmet(&decision)), expected);
    }
}

struct Fixed(Report);

impl Checker for Fixed {
    fn name(&self) -> &'static str {
        "c"
    }

    fn about(&self) -> &'static str {
        "returns a fixed report"
    }

    fn check(&self, _: &Run<'_>, _: &Settings) -> Report {
        self.0.clone()
    }
}

#[test]
fn every_unknown_report_names_an_obligation() {
    let checker = || String::from("c");
    for (report, obligation) in [
        (Report::no_observations("c"), Obligation::Input { checker: checker() }),
        (Report::budget_exhausted("c", [Limit::Memory], "half"), Obligation::Budget { checker: checker() }),
        (Report::unsupported("c", "line 1", "odd"), Obligation::Verdict { checker: checker() }),
    ] {
        assert_eq!(unmet(&examine(Fixed(report), "1 c1/n1 read x : 1 2 ok 1")), [obligation]);
    }
}

#[test]
fn a_filter_keeps_the_obligations_of_its_checker() {
    let filtered = FilteredChecker { checker: Box::new(&Stats { min_ok: 1 }), functions: vec!["write"] };
    let decision = examine(filtered, "1 c1/n1 read x : 1 2 ok 1");
    assert_eq!(unmet(&decision), [Obligation::Limit { name: "min_ok".into() }]);
}

#[test]
fn a_stored_decision_also_reads_as_results() {
    let decision = examine(Stats { min_ok: 2 }, "1 c1/n1 read x : 1 2 ok 1");
    let text = serde_json::to_string(&decision).unwrap();
    assert_eq!(serde_json::from_str::<Decision>(&text).unwrap().unmet, decision.unmet);
    let results: Results = serde_json::from_str(&text).unwrap();
    assert_eq!(Decision::from(results).results.verdict, Verdict::Unknown);
}

/// Journals and repro files store these strings.
#[test]
fn signatures_ignore_nodes_times_and_counts() {
    let signatures = |decision: Decision| decision.violations[0].signatures().map(String::from).collect::<Vec<_>>();
    for (exit, expected) in [
        ("n1 unexpectedly exited: signal: 11 (SIGSEGV); see n1/log", "signal 11 SIGSEGV"),
        ("n3 unexpectedly exited: exit status: 2; see n3/log", "exit status 2"),
        (
            "n3 unexpectedly exited: exit status: 1; its log ends with: 7 bad; fatal; see n3/log",
            "exit status 1: bad fatal",
        ),
        ("n2 unexpectedly closed its control channel; see n2/log", "unexpectedly closed its control channel"),
    ] {
        let history = format!("phase main : 0\nfault 1 exit {exit} : 10 20\nfault 2 exit n9 : 30 40");
        assert_eq!(signatures(examine(UnexpectedExits, &history)), [expected]);
    }

    let mut search = Search::new(&["lost".into()], &[], &[], std::time::Duration::MAX).unwrap();
    let log = b"ready\n12:01 index 0x1f lost\nterm lost\n";
    search.search(Log { node: "n2", name: "n2", size: log.len() as u64, contents: Ok(&log[..]) });
    assert_eq!(signatures(decide(&[], vec![search.examination()])), ["index lost", "term lost"]);

    let mut report = Report::invalid("counting", "");
    for (signature, count) in [("unexpected", 0), ("g-single", 1), ("lost", 2)] {
        report.count(signature.to_owned().into(), count);
    }
    assert_eq!(signatures(decide(&[], vec![report])), ["lost", "g-single"]);
}

#[test]
fn only_a_simulated_outage_is_a_violation() {
    let outage = |evidence| decide(&[], Vec::new()).with(Report::silent("unavailable").with(evidence));
    let real = outage(Evidence::new(Obligation::Recovery, Some("No leader.".into())).with_class(Class::Unavailable));
    assert_eq!((real.results.verdict, real.violations.len()), (Verdict::Unknown, 0));

    let simulated = outage(Evidence::simulated_outage("no leader".into(), "No leader.".into()));
    assert_eq!((simulated.results.verdict, simulated.results.class), (Verdict::Invalid, Some(Class::Unavailable)));
    assert_eq!(simulated.violations[0].signatures().collect::<Vec<_>>(), ["no leader"]);
}

#[test]
fn metrics_and_prose_decide_nothing() {
    let mut invalid = Report::invalid("counting", "It failed at 3.500s.");
    invalid.set_metric("lost", 2.0);
    invalid.count(AnomalyKind::Stale, 1);
    invalid.explanation.push("Power losses used the ext4 disk model.".into());
    let mut unknown = Report::unknown("search", Class::Inconclusive, "");
    unknown.set_metric("given_up", 1.0);
    let decision = decide(&[], vec![invalid, unknown]);
    assert_eq!(decision.violations[0].signatures().collect::<Vec<_>>(), ["stale"]);
    assert_eq!((decision.violations[0].time, decision.caveats.len()), (None, 0));
    assert_eq!(unmet(&decision), [Obligation::Verdict { checker: "search".into() }]);
}

#[test]
fn old_results_get_their_anomalies_and_caveats_from_their_reports() {
    let history = "[{:process 0 :type :invoke :f :txn :value [[:append 1 1]]} {:process 0 :type :fail :f :txn :value [[:append 1 1]]}
                    {:process 1 :type :invoke :f :txn :value [[:r 1 nil]]} {:process 1 :type :ok :f :txn :value [[:r 1 [1]]]}]";
    let history = duress_formats::read(history.as_bytes(), &Default::default()).unwrap();
    let checker = duress_catalog::named("list-append").unwrap();
    let mut examination = duress_checker_api::run_checker(checker, &Run::imported(&history), &Settings::default());
    examination.caveats.push("Power losses used the posix disk model.".into());
    let decision = decide(&[], vec![examination]);
    assert_eq!((decision.anomalies[0].name.as_str(), decision.caveats.len()), ("G1a", 1));

    let mut stored = serde_json::to_value(&decision).unwrap();
    assert_eq!(serde_json::from_value::<Decision>(stored.clone()).unwrap(), decision);
    stored.as_object_mut().unwrap().retain(|field, _| !["anomalies", "caveats"].contains(&field.as_str()));
    let caveat = stored["reports"][0]["caveats"][0].clone();
    stored["reports"][0]["explanation"].as_array_mut().unwrap().push(caveat);
    duress_core::migration::results::upgrade(&mut stored);
    let upgraded: Decision = serde_json::from_value(stored).unwrap();
    assert_eq!((upgraded.anomalies, upgraded.caveats), (decision.anomalies, decision.caveats));
}
