//! Findings as GitHub workflow commands, which GitHub shows as code annotations.

use duress_checker_api::{Class, Verdict};

use super::Told;

/// GitHub's limit for annotations of each kind.
const MOST: usize = 10;

/// One annotation for each invalid or unknown check.
pub fn annotations(all: &[Told]) -> Vec<String> {
    let line = |(told, promise): (&Told, &super::Promise)| {
        let kind = if promise.class == Some(Class::Bug) { "error" } else { "warning" };
        let title = format!("{}: {}", told.name, promise.name);
        let again = if told.replay.is_empty() { String::new() } else { format!("\n{}", told.replay) };
        let message = format!("{}{again}", promise.summary);
        let (file, title) = (escaped(&told.file, true), escaped(&title, true));
        format!("::{kind} file={file},line={},title={title}::{}", told.line.max(1), escaped(&message, false))
    };
    let promises = all.iter().flat_map(|told| told.promises.iter().map(move |promise| (told, promise)));
    promises.filter(|(_, promise)| promise.verdict != Verdict::Valid).take(MOST).map(line).collect()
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
    fn a_line_for_each_broken_promise() {
        insta::assert_snapshot!(super::annotations(&super::super::examples()).join("\n"), @r#"
        ::error file=examples/atc.yaml,line=3,title=atc%3A linearizable::A read of "x" was stale, 100 %25 sure.%0Aduress run examples/atc.yaml --seed 7
        ::warning file=ring.yaml,line=1,title=ring%3A faults-proven::Not proven.
        "#);
    }
}
