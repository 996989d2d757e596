//! Lists the pages of the manual and the example files.
//!
//! `embedded` holds symbolic links, which `cargo package` replaces with the files. Cargo never packages a directory
//! that contains a Cargo.toml, so `embedded/packages` links each Rust example's manifest as Cargo.toml.in.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// Files and directories that running an example leaves behind.
const GENERATED: [&str; 5] = ["Cargo.lock", "__pycache__", "duress-runs", "duress-seeds", "target"];

fn main() {
    let directory = |variable| PathBuf::from(env::var_os(variable).expect("Cargo sets this variable"));
    let embedded = directory("CARGO_MANIFEST_DIR").join("embedded");
    println!("cargo::rerun-if-changed=embedded");
    for (name, entries) in [("pages.rs", pages(&embedded.join("docs"))), ("examples.rs", examples(&embedded))] {
        assert!(!entries.is_empty(), "{} has no files for {name}", embedded.display());
        fs::write(directory("OUT_DIR").join(name), format!("&[{}]", entries.join(",\n"))).expect("OUT_DIR is writable");
    }
}

fn pages(docs: &Path) -> Vec<String> {
    let mut pages = Vec::new();
    for folder in ["", "faults"] {
        for file in children(&docs.join(folder)) {
            let Some(stem) = file_name(&file).strip_suffix(".md") else { continue };
            let name = if stem == "README" { folder } else { stem };
            if !["", "SUMMARY"].contains(&name) {
                pages.push(format!("({name:?}, include_str!({file:?}))"));
            }
        }
    }
    pages
}

fn examples(embedded: &Path) -> Vec<String> {
    let mut examples = Vec::new();
    for folder in ["examples", "packages"] {
        collect(&embedded.join(folder), "", &mut examples);
    }
    examples
}

fn collect(folder: &Path, prefix: &str, examples: &mut Vec<String>) {
    for path in children(folder) {
        let name = format!("{prefix}{}", file_name(&path).replace("Cargo.toml.in", "Cargo.toml"));
        let metadata = path.metadata().unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
        if !metadata.is_dir() {
            let executable = metadata.permissions().mode() & 0o100 != 0;
            examples.push(format!("({name:?}, include_bytes!({path:?}), {executable})"));
        } else if !path.join("Cargo.toml").exists() {
            collect(&path, &format!("{name}/"), examples);
        }
    }
}

/// The sorted entries of a directory, without hidden and generated ones.
fn children(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = paths.unwrap_or_else(|error| {
        panic!("cannot read {}: {error}; the checkout must support symbolic links", folder.display())
    });
    paths.retain(|path| !file_name(path).starts_with('.') && !GENERATED.contains(&file_name(path)));
    paths.sort();
    paths
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).expect("embedded files have UTF-8 names")
}
