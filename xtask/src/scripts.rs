//! Lints the Python and shell files that are not listed in `.ci/lint-exempt.txt`.

use std::fs;
use std::path::Path;

use crate::command::{collect_errors, execute, tool};

const EXEMPT: &str = ".ci/lint-exempt.txt";

const RUFF: &str = "ruff check --no-cache --quiet";
const MYPY: &str = "mypy --strict --ignore-missing-imports --cache-dir=target/mypy";
const SHELLCHECK: &str = "shellcheck --external-sources";

pub(crate) fn lint(root: &Path) -> Result<(), String> {
    let listed = tool(root, "git", &["ls-files", "-z", "--cached", "--others", "--exclude-standard"]).output();
    let listed = listed.ok().filter(|git| git.status.success()).ok_or("`git ls-files` failed")?;
    let exempt = fs::read_to_string(root.join(EXEMPT)).map_err(|error| format!("cannot read {EXEMPT}: {error}"))?;
    let mut results = Vec::new();
    // One file at a time, because mypy refuses two scripts with the same name.
    for file in String::from_utf8_lossy(&listed.stdout).split_terminator('\0') {
        if exempt.lines().any(|exempt| exempt == file) {
            continue;
        }
        let Ok(text) = fs::read_to_string(root.join(file)) else { continue };
        for linter in linters(file, &text) {
            let words: Vec<&str> = linter.split(' ').collect();
            results.push(execute(tool(root, words[0], &words[1..]).arg(file)));
        }
    }
    collect_errors(results)
}

/// The linters for a file, chosen by its extension or its `#!` line.
fn linters(file: &str, text: &str) -> &'static [&'static str] {
    let shebang = text.strip_prefix("#!").and_then(|rest| rest.lines().next()).unwrap_or_default();
    let runs_with = |programs: &[&str]| shebang.split(['/', ' ']).any(|word| programs.contains(&word));
    let is_test = file.split('/').any(|part| part == "tests" || part.starts_with("test_"));
    if file.ends_with(".py") || runs_with(&["python", "python3"]) {
        if is_test { &[RUFF] } else { &[RUFF, MYPY] }
    } else if file.ends_with(".sh") || runs_with(&["sh", "bash"]) {
        &[SHELLCHECK]
    } else {
        &[]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_scripts_are_linted_and_tests_are_not_type_checked() {
        assert_eq!(linters("examples/new.py", ""), [RUFF, MYPY]);
        assert_eq!(linters("tool", "#!/usr/bin/env python3\n"), [RUFF, MYPY]);
        assert_eq!(linters("harness/cli/tests/new.py", ""), [RUFF]);
        assert_eq!(linters("new.sh", ""), [SHELLCHECK]);
        assert_eq!(linters(".ci/run", "#!/usr/bin/env bash\n"), [SHELLCHECK]);
        assert!(linters("lib.rs", "#![no_std]").is_empty());
    }

    #[test]
    fn exempt_files_exist() {
        let exempt = fs::read_to_string(crate::command::root().join(EXEMPT)).unwrap();
        for file in exempt.lines().filter(|line| !line.starts_with('#')) {
            assert!(crate::command::root().join(file).is_file(), "{file} has moved or was deleted");
        }
    }
}
