//! Rules for manifests and source files, and the crate map in ARCHITECTURE.md.

use std::fs::read_to_string;
use std::path::Path;

use crate::workspace::{PACKAGES, assert_none, root, rust_files};

const MAX_FILE_LINES: usize = 800;

/// Folders whose crates need no row of their own in the map, so that adding a plugin takes no edit there.
const PLUGIN_FOLDERS: &[&str] = &["targets", "workloads", "checkers", "harness/deploy"];

#[test]
fn the_map_matches_the_workspace() {
    let map = read_to_string(root().join("ARCHITECTURE.md")).unwrap();
    assert!(map.lines().count() < 200, "ARCHITECTURE.md is no longer a short map");
    let rows: Vec<&str> = map.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next()).collect();
    assert_none(rows.iter().filter(|row| !root().join(row).is_dir()).map(|row| format!("{row} does not exist")));
    let missing = PACKAGES.iter().filter(|package| !package.is_in(&rows) && !package.is_in(PLUGIN_FOLDERS));
    assert_none(missing.map(|package| format!("{} is missing from ARCHITECTURE.md", package.folder)));
}

#[test]
fn crates_inherit_the_lints() {
    let manifests = PACKAGES.iter().map(|package| root().join(&package.folder).join("Cargo.toml"));
    let lacking = manifests.filter(|path| !read_to_string(path).unwrap().contains("[lints]\nworkspace = true"));
    assert_none(lacking.map(|path| format!("{} does not inherit the workspace's lints", path.display())));
}

#[test]
fn crates_have_at_most_one_integration_test_binary() {
    assert_none(PACKAGES.iter().filter_map(|package| {
        let binaries = package.targets.iter().filter(|target| target["kind"][0] == "test").count();
        (binaries > 1).then(|| format!("{} has {binaries} test binaries; use tests/it/main.rs", package.folder))
    }));
}

/// `test = false` and `doctest = false` save build time, but would silently disable a test that is added later.
#[test]
fn manifests_disable_no_test() {
    let mut problems = Vec::new();
    for target in PACKAGES.iter().flat_map(|package| &package.targets) {
        let path = Path::new(target["src_path"].as_str().unwrap());
        if !path.ends_with("src/lib.rs") && !path.ends_with("src/main.rs") {
            continue;
        }
        for (file, text) in rust_files(path.parent().unwrap()) {
            let has_tests =
                text.lines().any(|line| line.trim() == "#[test]" || line.trim().starts_with("#[tokio::test"));
            if has_tests && target["test"] == false {
                problems.push(format!("{file} has tests, but its crate sets `test = false`"));
            }
            let fences = text.lines().filter_map(|line| line.trim().strip_prefix("//")?.split_once("```"));
            let has_examples = fences.step_by(2).any(|(_, language)| ["", "rust", "no_run"].contains(&language));
            if has_examples && target["doctest"] == false {
                problems.push(format!("{file} has examples, but its crate sets `doctest = false`"));
            }
        }
    }
    assert_none(problems);
}

#[test]
fn source_files_are_short_documented_and_finished() {
    let files = rust_files(&root());
    assert!(files.len() > PACKAGES.len(), "found only {} source files", files.len());
    // Spelled in halves so that this file does not match.
    let markers = [concat!("TO", "DO"), concat!("FIX", "ME")];
    let mut problems = Vec::new();
    for (file, text) in files {
        if text.lines().count() > MAX_FILE_LINES {
            problems.push(format!("{file} has more than {MAX_FILE_LINES} lines; split it"));
        }
        if !text.starts_with("//!") && !text.starts_with("#!") {
            problems.push(format!("{file} has no module doc"));
        }
        problems
            .extend(markers.iter().filter(|marker| text.contains(*marker)).map(|marker| format!("{file}: {marker}")));
    }
    assert_none(problems);
}
