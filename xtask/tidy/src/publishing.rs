//! Rules that keep the workspace ready for a release.

use std::fs::read_to_string;

use crate::workspace::{PACKAGES, assert_none, root};

#[test]
fn a_published_library_is_documented_or_marked_as_internal() {
    assert_none(PACKAGES.iter().filter_map(|package| {
        let read = |file| read_to_string(root().join(&package.folder).join(file)).ok();
        let manifest = read("Cargo.toml")?;
        let library = read("src/lib.rs")?;
        let is_internal = manifest.contains("(internal to Duress)") || manifest.contains("publish.workspace");
        let is_documented = library.contains("#![warn(missing_docs)]");
        (is_internal == is_documented).then(|| format!("{} must be either API or internal", package.folder))
    }));
}

#[test]
fn the_stated_rust_version_is_the_tested_one() {
    let toolchain = read_to_string(root().join("rust-toolchain.toml")).unwrap();
    assert!(toolchain.contains(concat!("channel = \"", env!("CARGO_PKG_RUST_VERSION"), ".")), "{toolchain}");
}

#[test]
fn instructions_name_the_current_version() {
    let version = env!("CARGO_PKG_VERSION");
    let files = ["CHANGELOG.md", "docs/install.md", "docs/ci.md", "examples/ci/github.yml", "examples/ci/gitlab.yml"];
    let outdated = files.iter().filter(|file| !read_to_string(root().join(file)).unwrap().contains(version));
    assert_none(outdated.map(|file| format!("{file} does not mention version {version}")));
}
