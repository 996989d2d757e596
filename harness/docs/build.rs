//! Lists the pages of the documentation, which `duress explain` shows.

use std::fmt::Write;
use std::path::{Path, PathBuf};

fn main() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed={}", docs.display());
    let mut pages = String::from("&[\n");
    for (folder, prefix) in [(docs.clone(), ""), (docs.join("faults"), "faults")] {
        for file in files(&folder) {
            let stem = file.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
            let name = if stem == "README" { prefix } else { stem };
            if !name.is_empty() && stem != "SUMMARY" {
                println!("cargo::rerun-if-changed={}", file.display());
                let _ = writeln!(pages, "    ({name:?}, include_str!({file:?})),");
            }
        }
    }
    pages.push_str("]\n");
    let out = std::env::var_os("OUT_DIR").expect("cargo gives build scripts a folder");
    std::fs::write(Path::new(&out).join("pages.rs"), pages).expect("cargo's folder can be written");
}

/// The pages of a folder, in the order of their names; none, where there is no folder.
fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<PathBuf> =
        entries.filter(|path| path.extension().is_some_and(|ending| ending == "md")).collect();
    files.sort();
    files
}
