//! Findings as GitHub workflow commands, which GitHub shows as code annotations.

use duress_checker_api::Verdict;

use super::CiRun;

/// GitHub's limit for annotations of each kind.
const MAX_ANNOTATIONS: usize = 10;

/// One annotation for each invalid or unknown check, errors first.
pub fn annotations(all: &[CiRun]) -> Vec<String> {
    let line = |(run, check): (&CiRun, &super::CiCheck)| {
        let kind = if check.is_error() { "error" } else { "warning" };
        let title = format!("{}: {}", run.name, check.name);
        let replay = if run.replay.is_empty() { String::new() } else { format!("\n{}", run.replay) };
        let message = format!("{}{replay}", check.message());
        let (file, line) = check.location(run);
        let file = escaped(file, true);
        let title = escaped(&title, true);
        format!("::{kind} file={file},line={line},title={title}::{}", escaped(&message, false))
    };
    let checks = all.iter().flat_map(|run| run.checks.iter().map(move |check| (run, check)));
    let failed = checks.filter(|(_, check)| check.verdict != Verdict::Valid);
    let (errors, warnings): (Vec<_>, Vec<_>) = failed.partition(|(_, check)| check.is_error());
    [errors, warnings].into_iter().flat_map(|kind| kind.into_iter().take(MAX_ANNOTATIONS)).map(line).collect()
}

/// Escapes text so that it cannot start another command or property.
fn escaped(text: &str, property: bool) -> String {
    let mut escaped = text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A");
    if property {
        escaped = escaped.replace(':', "%3A").replace(',', "%2C");
    }
    escaped
}

#[cfg(test)]
mod tests {
    #[test]
    fn warnings_do_not_crowd_out_errors() {
        let examples = super::super::examples();
        let mut runs = vec![examples[1].clone(); 12];
        runs.push(examples[0].clone());
        let lines = super::annotations(&runs);
        assert!(lines[0].starts_with("::error ") && lines.len() == 11, "{lines:?}");
    }

    #[test]
    fn annotates_each_failed_check() {
        insta::assert_snapshot!(super::annotations(&super::super::examples()).join("\n"), @r#"
        ::error file=examples/atc.yaml,line=3,title=atc%3A linearizable::A read of "x" was stale, 100 %25 sure.%0Aduress run examples/atc.yaml --seed 7
        ::warning file=ring.yaml,line=1,title=ring%3A faults-proven::Not verified.
        "#);
    }
}
