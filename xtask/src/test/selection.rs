//! Divides the tests into the quick suite and the long tests.
//!
//! One list of names gives the filters of the long tests and the `--skip` options of the quick suite. libtest and
//! nextest match both in the same way, so each test is in exactly one part.

use std::fs;
use std::path::Path;

const LIST: &str = ".config/long-tests.txt";

/// The tests to run.
pub(crate) enum Selection {
    Quick,
    Long,
    All,
    /// The quick and long tests whose names contain one of these.
    Named(Vec<String>),
}

/// A test is long if its name contains one of these patterns.
pub(super) struct LongTests(Vec<String>);

impl LongTests {
    pub(super) fn read(root: &Path) -> Result<LongTests, String> {
        let text = fs::read_to_string(root.join(LIST)).map_err(|error| format!("cannot read {LIST}: {error}"))?;
        Ok(LongTests::parse(&text))
    }

    fn parse(text: &str) -> LongTests {
        let patterns = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        LongTests(patterns.map(String::from).collect())
    }

    /// The arguments that make a test binary run `selection`.
    pub(super) fn arguments(&self, selection: &Selection) -> Vec<String> {
        match selection {
            Selection::Quick => self.0.iter().flat_map(|pattern| ["--skip".to_owned(), pattern.clone()]).collect(),
            Selection::Long => self.0.clone(),
            Selection::All => Vec::new(),
            Selection::Named(filters) => filters.clone(),
        }
    }

    /// Refuses a pattern that matches none of `names`. A renamed long test would otherwise join the quick suite.
    pub(super) fn require_matches(&self, names: &[String]) -> Result<(), String> {
        for pattern in &self.0 {
            if !names.iter().any(|name| name.contains(pattern)) {
                return Err(format!("{LIST}: no test has `{pattern}` in its name; update or remove that line"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{LongTests, Selection};

    const TEXT: &str = "# a comment\n\nsweeps::\nhunt::deep\n";

    #[test]
    fn the_quick_suite_skips_exactly_the_long_tests() {
        let long = LongTests::parse(TEXT);
        assert_eq!(long.arguments(&Selection::Quick), ["--skip", "sweeps::", "--skip", "hunt::deep"]);
        assert_eq!(long.arguments(&Selection::Long), ["sweeps::", "hunt::deep"]);
        assert_eq!(long.arguments(&Selection::Named(vec!["hunt".into()])), ["hunt"]);
        assert!(long.arguments(&Selection::All).is_empty());
    }

    #[test]
    fn a_pattern_without_a_test_is_refused() {
        let long = LongTests::parse(TEXT);
        let names = ["sweeps::disks", "hunt::deep"].map(String::from);
        assert_eq!(long.require_matches(&names), Ok(()));
        assert!(long.require_matches(&names[..1]).unwrap_err().contains("`hunt::deep`"));
    }
}
