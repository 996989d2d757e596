//! `duress::run`, the one library function that needs a binary.

use std::time::Duration;

use duress::{CheckOptions, Error, RunOptions, ScenarioBuilder, Verdict};
use duress_bundled::TARGETS;

use crate::support::BINARY;

fn scenario() -> ScenarioBuilder {
    duress::scenario(TARGETS)
        .target("paxos")
        .nodes(3)
        .faults(&[])
        .time(Duration::from_secs(1))
        .set("workload.rate", 100)
}

#[duress_testkit::requires("userns")]
#[test]
fn a_real_run_is_stored_only_on_request() {
    let run = duress::run(&scenario(), &RunOptions::new(BINARY)).unwrap();
    assert_eq!((run.verdict, &run.directory), (Verdict::Valid, &None), "{run}");

    let out = tempfile::tempdir().unwrap();
    let run =
        duress::run(&scenario(), &RunOptions { out: Some(out.path().into()), ..RunOptions::new(BINARY) }).unwrap();
    let checked = duress::check_run(TARGETS, run.directory.unwrap(), &CheckOptions::default()).unwrap();
    assert_eq!(checked.verdict, Verdict::Valid, "{checked}");
}

#[test]
fn an_unknown_backend_is_a_usage_error() {
    let result = duress::run(&scenario(), &RunOptions { backend: Some("typo".into()), ..RunOptions::new(BINARY) });
    assert!(matches!(&result, Err(Error::Usage(message)) if message.contains("typo")), "{result:?}");
}
