//! `cargo xtask docs`: rewrites or checks the generated parts of the documentation.
//!
//! A test compares each part with its source, and rewrites it instead when `DURESS_WRITE_DOCS` is set.

use std::path::Path;

use crate::command::execute;
use crate::test::cargo_tests;

const WRITE: &str = "DURESS_WRITE_DOCS";

/// The directory and the module of each group of such tests. The filter `generated_docs`
/// also selects the unit test in `harness/commands` that generates the JSON Schema.
const GENERATORS: &[(&str, &str)] =
    &[("harness/cli/tests/it", "generated_docs"), ("targets/tests/it/consensus", "adversary")];

pub(crate) fn run(root: &Path, check: bool) -> Result<(), String> {
    // One thread, because some tests write to the same page.
    let mut command = cargo_tests(root, &["test", "--quiet", "--tests"]);
    command.args(["--", "--test-threads=1"]);
    for (_, module) in GENERATORS {
        command.arg(format!("{module}::"));
    }
    execute(if check { command.env_remove(WRITE) } else { command.env(WRITE, "1") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_generator_exists() {
        for (directory, module) in GENERATORS {
            let file = crate::command::root().join(format!("{directory}/{module}.rs"));
            assert!(std::fs::read_to_string(&file).is_ok_and(|source| source.contains(WRITE)), "{}", file.display());
        }
    }
}
