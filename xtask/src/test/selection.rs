//! Divides the tests into the quick suite, the long tests and the sweeps.
//!
//! Two lists of names give the filters of one part and the `--skip` options of the parts before it. libtest and
//! nextest match both in the same way, so each test is in exactly one part.

use std::fs;
use std::path::Path;

const LONG_TESTS: &str = ".config/long-tests.txt";
const SWEEPS: &str = ".config/sweeps.txt";

/// The tests to run.
pub(crate) enum Selection {
    Quick,
    Long,
    Sweeps,
    All,
    /// The tests of any part whose names contain one of these.
    Named(Vec<String>),
}

/// The tests that are not in the quick suite. One that both lists name is a sweep.
pub(super) struct Parts {
    long: Patterns,
    sweeps: Patterns,
}

/// A list of tests, as texts that their names contain.
struct Patterns {
    file: &'static str,
    lines: Vec<String>,
}

impl Parts {
    pub(super) fn read(root: &Path) -> Result<Parts, String> {
        Ok(Parts { long: Patterns::read(root, LONG_TESTS)?, sweeps: Patterns::read(root, SWEEPS)? })
    }

    /// The arguments that make a test binary run `selection`.
    pub(super) fn arguments(&self, selection: &Selection) -> Vec<String> {
        match selection {
            Selection::Quick => [self.long.skips(), self.sweeps.skips()].concat(),
            Selection::Long => [self.long.lines.clone(), self.sweeps.skips()].concat(),
            Selection::Sweeps => self.sweeps.lines.clone(),
            Selection::All => Vec::new(),
            Selection::Named(filters) => filters.clone(),
        }
    }

    /// Refuses a pattern that matches none of `names`. A renamed test would otherwise join the quick suite.
    pub(super) fn require_matches(&self, names: &[String]) -> Result<(), String> {
        self.long.require_matches(names)?;
        self.sweeps.require_matches(names)
    }
}

impl Patterns {
    fn read(root: &Path, file: &'static str) -> Result<Patterns, String> {
        let text = fs::read_to_string(root.join(file)).map_err(|error| format!("cannot read {file}: {error}"))?;
        Ok(Patterns::parse(file, &text))
    }

    fn parse(file: &'static str, text: &str) -> Patterns {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        Patterns { file, lines: lines.map(String::from).collect() }
    }

    fn skips(&self) -> Vec<String> {
        self.lines.iter().flat_map(|line| ["--skip".to_owned(), line.clone()]).collect()
    }

    fn require_matches(&self, names: &[String]) -> Result<(), String> {
        for line in &self.lines {
            if !names.iter().any(|name| name.contains(line)) {
                return Err(format!("{}: no test has `{line}` in its name; update or remove that line", self.file));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Parts, Patterns, Selection};

    fn parts() -> Parts {
        Parts {
            long: Patterns::parse("long.txt", "# a comment\n\ndisks::\n"),
            sweeps: Patterns::parse("sweeps.txt", "disks::generated\n"),
        }
    }

    #[test]
    fn each_test_is_in_one_part() {
        let parts = parts();
        assert_eq!(parts.arguments(&Selection::Quick), ["--skip", "disks::", "--skip", "disks::generated"]);
        assert_eq!(parts.arguments(&Selection::Long), ["disks::", "--skip", "disks::generated"]);
        assert_eq!(parts.arguments(&Selection::Sweeps), ["disks::generated"]);
        assert_eq!(parts.arguments(&Selection::Named(vec!["hunt".into()])), ["hunt"]);
        assert!(parts.arguments(&Selection::All).is_empty());
    }

    #[test]
    fn a_pattern_without_a_test_is_refused() {
        let names = ["disks::full", "disks::generated::ext4"].map(String::from);
        assert_eq!(parts().require_matches(&names), Ok(()));
        let error = parts().require_matches(&names[..1]).unwrap_err();
        assert!(error.starts_with("sweeps.txt: no test has `disks::generated`"), "{error}");
    }
}
