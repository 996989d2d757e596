//! The obligations on operations and on planned faults.

use duress_checker_api::{Checker, Decision, Examiner, Run, Settings};
use duress_checker_fixtures::parse;
use duress_core::history::{Event, jsonl};
use duress_core::plugin::{KeySpace, WorkloadScope};
use duress_health::faults::{FaultsVerified, PlannedFaults};
use duress_health::updates::Updates;

fn examine(checker: impl Checker + 'static, events: &[Event]) -> Decision {
    Examiner::new(vec![Box::new(checker)]).decide(&Run::new(events, false).unwrap(), &Settings::default())
}

fn unmet(decision: &Decision) -> Vec<&str> {
    decision.unmet.iter().map(|unmet| unmet.name.as_str()).collect()
}

#[test]
fn some_update_and_each_invoked_operation_must_succeed() {
    const ANY: &str = "an update of the register workload succeeds";
    const WRITE: &str = "`write` of the register workload succeeds";
    const CAS: &str = "`cas` of the register workload succeeds";
    let read = "read r1 : ok 1";
    let write = "write r1 1 : ok";
    let declined = "cas r1 5 6 : fail cas-mismatch";
    let cases: [(Vec<&str>, &[&str]); 7] = [
        (vec![read, write], &[]),
        (vec![read], &[ANY]),
        (vec![read, "write r1 1 : info timeout"], &[ANY, WRITE]),
        (vec![read, "write other 1 : ok"], &[ANY]),
        (vec![write, "cas r1 1 2 : fail syntax"], &[CAS]),
        (vec![write, declined, "cas r1 1 2 : info timeout"], &[]),
        ([vec![write], vec![declined; 50]].concat(), &[CAS]),
    ];
    for (operations, expected) in cases {
        let line = |(at, text): (usize, &&str)| format!("{at} c1/n1 {}\n", text.replace(':', &format!(": {at} {at}")));
        let history: String = operations.iter().enumerate().map(line).collect();
        let required = vec!["read", "write", "cas"];
        let functions = required.iter().copied().map(Into::into).collect();
        let keys = KeySpace::Numbered("r".into());
        let scope = WorkloadScope { workload: "register".into(), functions, keys, value_size: None };
        let decision = examine(Updates { scope, updates: vec!["write", "cas"], required }, &parse(&history));
        assert_eq!(unmet(&decision), expected, "{history}");
    }
}

#[test]
fn fault_totals_come_from_the_plan() {
    let events = parse("fault 1 kill n1 : 10 50\n1 c1/n1 read x : 20 30 ok 1");
    let cases: [(&[_], &[&str]); 4] = [
        (&[("kill", 1)], &[]),
        (&[("kill", 1), ("delay", 1)], &[]),
        (&[("kill", 2)], &["kill faults are injected"]),
        (&[("kill", 1), ("pause", 1)], &["pause faults are injected"]),
    ];
    for (minimum, expected) in cases {
        let schedule = Box::new(|_| vec!["kill", "pause", "kill"]);
        let decision = examine(
            PlannedFaults {
                has_operations: true,
                minimum: minimum.iter().copied().collect(),
                schedule,
                is_random: false,
            },
            &events,
        );
        assert_eq!(unmet(&decision), expected);
        assert_eq!(decision.results.reports[0].coverage[0].to_string(), "1 of 3 faults injected");
    }
}

#[test]
fn an_abandoned_fault_of_an_old_history_is_recognized() {
    let stored = [
        r#"{"time":1,"type":"fault","fault":1,"stage":"start","kind":"kill","what":"kill: not injected: no leader"}"#,
        r#"{"time":1,"type":"evidence","fault":1,"stage":"start","proven":false,"what":"kill: not injected: no leader"}"#,
    ];
    let report =
        examine(FaultsVerified, &jsonl::read((stored.join("\n") + "\n").as_bytes()).unwrap().events).results.reports;
    assert_eq!(report[0].summary, "fault 1: kill: not injected: no leader.");
    assert_eq!(report[0].coverage[0].to_string(), "0 of 1 faults injected");
}
