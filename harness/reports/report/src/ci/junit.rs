//! JUnit XML for Jenkins, GitLab and GitHub reporters: one test suite per run and one test case per check.

use std::io;

use duress_checker_api::Verdict;
use quick_xml::events::{BytesDecl, BytesText, Event};
use quick_xml::{ElementWriter, Writer};

use super::{CiCheck, CiRun, outcome_name};
use crate::markup::sanitize;
use crate::text::total;

/// Renders the runs as JUnit XML.
pub fn junit(all: &[CiRun]) -> String {
    let mut xml = Writer::new_with_indent(Vec::new(), b' ', 2);
    suites(&mut xml, all).expect("writing to memory cannot fail");
    String::from_utf8_lossy(&xml.into_inner()).into_owned() + "\n"
}

type Xml = Writer<Vec<u8>>;

/// Starts an element. The writer escapes the attributes.
fn element<'x>(xml: &'x mut Xml, name: &'static str, attributes: &[(&str, &str)]) -> ElementWriter<'x, Vec<u8>> {
    attributes
        .iter()
        .fold(xml.create_element(name), |element, (key, value)| element.with_attribute((*key, &*sanitize(value))))
}

/// The attributes `tests`, `failures`, `errors` and `time` of some runs.
fn totals(runs: &[CiRun]) -> [String; 4] {
    let cases = || runs.iter().flat_map(|run| &run.checks);
    let count = |verdict| cases().filter(|case| case.verdict == verdict).count().to_string();
    let seconds = total(runs.iter().map(|run| run.seconds));
    [cases().count().to_string(), count(Verdict::Invalid), count(Verdict::Unknown), format!("{seconds:.3}")]
}

fn suites(xml: &mut Xml, runs: &[CiRun]) -> io::Result<()> {
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let [tests, failures, errors, time] = &totals(runs);
    let attributes = [("name", "duress"), ("tests", tests), ("failures", failures), ("errors", errors), ("time", time)];
    element(xml, "testsuites", &attributes)
        .write_inner_content(|xml| runs.iter().try_for_each(|run| suite(xml, run)))?;
    Ok(())
}

fn suite(xml: &mut Xml, run: &CiRun) -> io::Result<()> {
    let [tests, failures, errors, time] = &totals(std::slice::from_ref(run));
    let attributes = [
        ("name", &*run.name),
        ("tests", tests),
        ("failures", failures),
        ("errors", errors),
        ("skipped", "0"),
        ("time", time),
    ];
    element(xml, "testsuite", &attributes).write_inner_content(|xml| {
        xml.create_element("properties").write_inner_content(|xml| {
            if let Some(seed) = run.seed {
                element(xml, "property", &[("name", "seed"), ("value", &seed.to_string())]).write_empty()?;
            }
            element(xml, "property", &[("name", "file"), ("value", &run.file)]).write_empty().map(drop)
        })?;
        run.checks.iter().enumerate().try_for_each(|(index, check)| case(xml, run, check, index == 0))
    })?;
    Ok(())
}

/// The run's time is that of its first case: readers add them up.
fn case(xml: &mut Xml, run: &CiRun, check: &CiCheck, first: bool) -> io::Result<()> {
    let class = format!("duress.{}", run.name);
    let time = format!("{:.3}", if first { run.seconds } else { 0.0 });
    let case = element(xml, "testcase", &[("classname", &class), ("name", &check.name), ("time", &time)]);
    let kind = match check.verdict {
        Verdict::Valid => return case.write_empty().map(drop),
        Verdict::Invalid => "failure",
        Verdict::Unknown => "error",
    };
    case.write_inner_content(|xml| {
        element(xml, kind, &[("type", &outcome_name(check.class)), ("message", &check.summary)]).write_text_content(
            BytesText::new(&sanitize(&[&check.opening[..], &check.explanation].concat().join("\n"))),
        )?;
        xml.create_element("system-out").write_text_content(BytesText::new(&sanitize(&system_out(run)))).map(drop)
    })?;
    Ok(())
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
            xml.contains("<testsuites name=\"duress\" tests=\"3\" failures=\"1\" errors=\"1\" time=\"1.250\">"),
            "{xml}"
        );
        assert!(
            xml.contains("<failure type=\"bug\" message=\"A read of &quot;x&quot; was stale, 100 % sure.\">"),
            "{xml}"
        );
        assert!(xml.contains("<error type=\"infrastructure\""), "{xml}");
        assert!(xml.contains("&lt;n1&gt; is cut off.") && xml.contains("[[ATTACHMENT|/runs/report.html]]"), "{xml}");
        assert!(!xml.contains('\u{1b}'));
        // Every element that is opened is closed.
        for tag in ["testsuite", "testcase", "system-out", "properties"] {
            let closed_at_once =
                xml.lines().filter(|line| line.contains(&format!("<{tag} ")) && line.ends_with("/>")).count();
            let opened = xml.matches(&format!("<{tag} ")).count() + xml.matches(&format!("<{tag}>")).count();
            assert_eq!(opened - closed_at_once, xml.matches(&format!("</{tag}>")).count(), "{tag}");
        }
    }
}
