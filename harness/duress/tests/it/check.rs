//! `check` and `check_run`.

use duress::types::history::jsonl;
use duress::{CheckModel, CheckOptions, Verdict};

use crate::assert_usage_error;
use crate::register::{TARGETS, scenario, short_hunt};

#[test]
fn a_jepsen_history_is_checked_with_a_named_or_inferred_model() {
    for (read, verdict) in [("1", Verdict::Valid), ("2", Verdict::Invalid)] {
        let history = format!(
            "{{:process 0 :type :invoke :f :write :value 1}}
             {{:process 0 :type :ok :f :write :value 1}}
             {{:process 1 :type :invoke :f :read :value nil}}
             {{:process 1 :type :ok :f :read :value {read}}}"
        );
        for models in [vec![], vec![CheckModel::named("register").unwrap()]] {
            let report =
                duress::check(history.as_bytes(), &CheckOptions { models, ..CheckOptions::default() }).unwrap();
            assert_eq!(report.verdict, verdict, "{report}");
        }
    }
}

#[test]
fn a_stored_run_is_checked_by_its_scenario() {
    let hunt = duress::hunt(&scenario("lost-writes"), &short_hunt()).unwrap();
    let finding = &hunt.findings[0];
    let run = tempfile::tempdir().unwrap();
    let mut history = Vec::new();
    finding.history().iter().for_each(|event| jsonl::write(event, &mut history).unwrap());
    std::fs::write(run.path().join("history.jsonl"), history).unwrap();
    std::fs::write(run.path().join("scenario.yaml"), finding.shrunk().unwrap().case.scenario.to_yaml()).unwrap();

    let report = duress::check_run(TARGETS, run.path(), &CheckOptions::default()).unwrap();
    let linearizable = report.results.reports.iter().find(|report| report.checker == "linearizable").unwrap();
    assert_eq!(linearizable.verdict, Verdict::Invalid, "{report}");
    assert_eq!(run.path().read_dir().unwrap().count(), 2, "checking writes no files");
    assert_usage_error(duress::check(run.path(), &CheckOptions::default()), "check_run");
}
