//! The build of `cargo run` serves the tests only if both resolve the same features.

use std::collections::BTreeSet;

use crate::workspace::{assert_none, cargo};

/// One line for each package of a build, with its features.
fn resolved(selection: &str) -> BTreeSet<String> {
    let tree = cargo(&["tree", "--prefix=none", "--format={p} [{f}]", selection]);
    tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_tests_add_no_feature_to_the_default_build() {
    let default = resolved("--edges=normal,build");
    let tests = resolved("--workspace");
    let mut problems = Vec::new();
    for line in default.difference(&tests) {
        let (package, _) = line.rsplit_once(" [").unwrap();
        let needed: Vec<&String> = tests.iter().filter(|other| other.starts_with(package)).collect();
        problems.push(format!("`cargo run` builds {line}, and the tests {needed:?}; edit xtask/features/Cargo.toml"));
    }
    assert_none(problems);
}
