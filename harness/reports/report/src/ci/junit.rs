//! JUnit XML for Jenkins, GitLab and GitHub reporters: one test suite per run and one test case per check.

use std::time::Duration;

use duress_checker_api::Verdict;
use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};

use super::{CiCheck, CiRun, outcome_name};
use crate::markup::sanitize;
use crate::text::total;

/// Renders the runs as JUnit XML.
pub fn junit(runs: &[CiRun]) -> String {
    let mut report = Report::new("duress");
    report.set_time(duration(total(runs.iter().map(|run| run.seconds))));
    report.add_test_suites(runs.iter().map(suite));
    report.to_string().expect("writing to memory cannot fail")
}

/// The seconds may come from a stored file.
fn duration(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

fn suite(run: &CiRun) -> TestSuite {
    let mut suite = TestSuite::new(sanitize(&run.name));
    suite.set_time(duration(run.seconds));
    if let Some(seed) = run.seed {
        suite.add_property(Property::new("seed", seed.to_string()));
    }
    suite.add_property(Property::new("file", sanitize(&run.file)));
    for (index, check) in run.checks.iter().enumerate() {
        let mut case = case(run, check);
        // Readers add up the times of the cases.
        case.set_time(if index == 0 { duration(run.seconds) } else { Duration::ZERO });
        suite.add_test_case(case);
    }
    suite
}

fn case(run: &CiRun, check: &CiCheck) -> TestCase {
    let mut status = match check.verdict {
        Verdict::Valid => TestCaseStatus::success(),
        Verdict::Invalid => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Verdict::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    let description = [&check.opening[..], &check.explanation].concat().join("\n");
    // A success ignores these.
    status.set_type(outcome_name(check.class));
    status.set_message(sanitize(&check.summary));
    status.set_description(sanitize(&description));
    let mut case = TestCase::new(sanitize(&check.name), status);
    case.set_classname(sanitize(&format!("duress.{}", run.name)));
    if check.verdict != Verdict::Valid {
        case.set_system_out(sanitize(&system_out(run)));
    }
    case
}

fn system_out(run: &CiRun) -> String {
    let replay = (!run.replay.is_empty()).then(|| format!("Rerun: {}", run.replay));
    // Jenkins and GitLab show these files with the test.
    let attachments = run.attachments.iter().map(|file| format!("[[ATTACHMENT|{file}]]"));
    run.counterexample.iter().cloned().chain(replay).chain(attachments).map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn unknown_is_an_error_and_invalid_a_failure() {
        let xml = super::junit(&super::super::examples());
        assert!(
            xml.contains(
                "<testsuites name=\"duress\" tests=\"3\" skipped=\"0\" failures=\"1\" errors=\"1\" time=\"1.250\">"
            ),
            "{xml}"
        );
        assert!(
            xml.contains("<failure message=\"A read of &quot;x&quot; was stale, 100 % sure.\" type=\"bug\">"),
            "{xml}"
        );
        assert!(xml.lines().any(|line| line.contains("<error ") && line.contains("type=\"infrastructure\"")), "{xml}");
        assert!(xml.contains("&lt;n1&gt; is cut off.") && xml.contains("[[ATTACHMENT|/runs/report.html]]"), "{xml}");
        assert!(!xml.contains('\u{1b}'));
    }
}
