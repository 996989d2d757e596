//! Findings as GitHub workflow commands, which GitHub shows as code annotations.

use duress_checker_api::{Class, Verdict};

use super::CiRun;

/// GitHub's limit for annotations of each kind.
const MAX_ANNOTATIONS: usize = 10;

/// One annotation for each invalid or unknown check.
pub fn annotations(all: &[CiRun]) -> Vec<String> {
    let line = |(run, check): (&CiRun, &super::CiCheck)| {
        let kind = if check.class == Some(Class::Bug) { "error" } else { "warning" };
        let title = format!("{}: {}", run.name, check.name);
        let replay = if run.replay.is_empty() { String::new() } else { format!("\n{}", run.replay) };
        let message = format!("{}{replay}", check.summary);
        let (file, title) = (escaped(&run.file, true), escaped(&title, true));
        format!("::{kind} file={file},line={},title={title}::{}", run.line.max(1), escaped(&message, false))
    };
    let checks = all.iter().flat_map(|run| run.checks.iter().map(move |check| (run, check)));
    checks.filter(|(_, check)| check.verdict != Verdict::Valid).take(MAX_ANNOTATIONS).map(line).collect()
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
    fn annotates_each_failed_check() {
        insta::assert_snapshot!(super::annotations(&super::super::examples()).join("\n"), @r#"
        ::error file=examples/atc.yaml,line=3,title=atc%3A linearizable::A read of "x" was stale, 100 %25 sure.%0Aduress run examples/atc.yaml --seed 7
        ::warning file=ring.yaml,line=1,title=ring%3A faults-proven::Not proven.
        "#);
    }
}
