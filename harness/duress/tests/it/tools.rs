//! Validations, suites, bundles and reports.

use std::io::ErrorKind;
use std::path::Path;

use duress::tools::{self, SuiteOptions, ToolError, ValidateOptions};
use duress::{HuntOptions, ReplayOptions, Verdict};

use crate::assert_usage_error;
use crate::register::{OPAQUE_TARGETS, TARGETS, scenario, short_hunt};

#[test]
fn a_validation_fails_on_a_violation_or_an_unmet_objective() {
    let out = tempfile::tempdir().unwrap();
    for (flaw, objective, verdict, findings, met) in [
        ("none", "p50 < 1m", Verdict::Valid, 0, true),
        ("none", "p50 < 1ns", Verdict::Invalid, 0, false),
        ("lost-writes", "p50 < 1m", Verdict::Invalid, 1, true),
    ] {
        let mut options = ValidateOptions::new(out.path());
        (options.seeds, options.jobs, options.objectives) = (Some(3), Some(1), vec![objective.parse().unwrap()]);
        let scenario = duress::scenario(OPAQUE_TARGETS).set("target.flaw", flaw).faults(&[]).set("time", "1s");
        let report = tools::validate(&scenario.set("workload.rate", 50), &options).unwrap();
        assert_eq!(
            (report.verdict, report.findings.len(), report.objectives[0].met),
            (verdict, findings, Some(met)),
            "{report}"
        );
        assert_eq!(report.reports.junit().contains("<failure"), verdict == Verdict::Invalid);
        assert!(report.reports.html().contains(&format!("<title>{verdict}: ")));
    }
}

#[test]
fn a_suite_compares_results_with_expectations_and_its_runs_have_reports() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(
        folder.path().join("s.yaml"),
        "{target: registers, duration: 1s, faults: none, workload: {kind: register, rate: 50}}",
    )
    .unwrap();
    let run = |entries: &str| {
        let file = folder.path().join("suite.yaml");
        std::fs::write(&file, format!("runs: [{entries}]")).unwrap();
        tools::suite(TARGETS, file, &SuiteOptions::new(folder.path().join("out")))
    };
    let entry = |name: &str, expect: &str| {
        format!(
            "{{name: {name}, scenario: s.yaml, backend: sim, seed: 1, set: {{target.flaw: lost-writes}}, expect: {expect}}}"
        )
    };
    let suite = run(&[entry("expected", "invalid"), entry("unexpected", "valid")].join(", ")).unwrap();
    assert_eq!(
        [suite.verdict, suite.entries[0].verdict, suite.entries[1].verdict],
        [Verdict::Invalid, Verdict::Valid, Verdict::Invalid],
        "{suite}"
    );
    assert_eq!(suite.reports.junit().matches("<failure").count(), 1);
    assert_usage_error(run("{scenario: s.yaml}").map_err(Into::into), "local");

    let stored = suite.entries[1].report.as_deref().and_then(Path::parent).unwrap();
    let reports = tools::run_reports(TARGETS, stored).unwrap();
    assert!(reports.html().contains("<title>invalid: ") && reports.markdown().contains("linearizable"));
}

#[test]
fn a_hunt_has_reports_and_its_bundle_replays_exactly() {
    let out = tempfile::tempdir().unwrap();
    let options = HuntOptions { out: Some(out.path().into()), ..short_hunt() };
    let (hunt, reports) = tools::hunt_with_reports(&scenario("lost-writes"), &options).unwrap();
    let sarif: duress::serde_json::Value = duress::serde_json::from_str(&reports.sarif()).unwrap();
    assert_eq!(sarif["runs"][0]["results"][0]["level"], "error");
    assert_usage_error(tools::hunt_with_reports(&scenario("none"), &short_hunt()).map_err(Into::into), "`out`");

    let directory = hunt.directory.unwrap();
    let file = out.path().join("bug.zip");
    let files = tools::bundle(TARGETS, &directory, &file).unwrap().files;
    assert!(["ISSUE.md", "report.html"].iter().all(|name| files.iter().any(|file| file == name)), "{files:?}");
    let replay =
        duress::replay(TARGETS, &tools::read_bundle(TARGETS, file).unwrap(), &ReplayOptions::default()).unwrap();
    assert!(replay.same_run && replay.still_occurs, "{replay}");
    let error = tools::bundle(TARGETS, &directory, out.path().join("missing/bug.zip")).unwrap_err();
    assert!(matches!(&error, ToolError::Write(_, source) if source.kind() == ErrorKind::NotFound), "{error:?}");
}
