//! `cargo xtask dist`: builds static binaries, and packs them with checksums in `target/dist`.

mod package;

use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::command::{capture, cargo, execute, target_directory, tool};
use package::{Package, VERSION, copy, write};

pub(crate) const ARCHITECTURES: [&str; 2] = ["x86_64", "aarch64"];

pub(crate) fn run(root: &Path, architectures: &[String], binary: Option<&Path>) -> Result<(), String> {
    if binary.is_some() && architectures.len() != 1 {
        return Err("--binary requires exactly one architecture".into());
    }
    let architectures = match architectures {
        [] => ARCHITECTURES.into_iter().filter(|architecture| has_target(root, architecture)).collect(),
        named => named.iter().map(String::as_str).collect::<Vec<_>>(),
    };
    // Report a missing tool before the long build.
    let emulators = architectures.iter().filter_map(|architecture| package::emulator(architecture));
    for program in emulators.chain(["tar", "gzip", "dpkg-deb", "sha256sum"].map(String::from)) {
        capture(&mut tool(root, &program, &["--version"]))?;
    }
    let repository = &env::var("DURESS_REPOSITORY").unwrap_or_else(|_| env!("CARGO_PKG_REPOSITORY").into());
    let output = &target_directory(root).join("dist");
    for architecture in architectures {
        let binary = binary.map_or_else(|| build(root, architecture, repository), |binary| Ok(binary.into()))?;
        Package { root, output, architecture, repository }.create(&binary)?;
    }
    checksums(output)
}

fn triple(architecture: &str) -> String {
    format!("{architecture}-unknown-linux-gnu")
}

/// Whether the standard library for an architecture is installed. Prints a warning if not.
fn has_target(root: &Path, architecture: &str) -> bool {
    let target = triple(architecture);
    let libraries = capture(&mut tool(root, "rustc", &["--print", "target-libdir", "--target", &target]));
    let installed = architecture == ARCH || libraries.is_ok_and(|path| Path::new(path.trim()).is_dir());
    if !installed {
        eprintln!("xtask: skipping {architecture}; to build it, run `rustup target add {target}`");
    }
    installed
}

/// Builds a static, stripped binary and returns its path.
fn build(root: &Path, architecture: &str, repository: &str) -> Result<PathBuf, String> {
    let target = triple(architecture);
    let mut build = cargo(root, &["build", "--release", "--locked", "--package", "duress-cli", "--target", &target]);
    // With `--target`, these flags do not apply to procedural macros and build scripts.
    let flags = env::var("RUSTFLAGS").unwrap_or_default() + " -C target-feature=+crt-static -C strip=symbols";
    build.env("RUSTFLAGS", flags).env("DURESS_REPOSITORY", repository);
    let mut requirements = "the static C library (Debian: libc6-dev)".to_owned();
    if architecture != ARCH {
        let variable = format!("CARGO_TARGET_{}_LINKER", target.to_uppercase().replace('-', "_"));
        let linker = env::var(&variable).unwrap_or_else(|_| format!("{architecture}-linux-gnu-gcc"));
        requirements = format!("`rustup target add {target}`, and {linker} with its C library");
        build.env(variable, linker);
    }
    execute(&mut build).map_err(|problem| format!("{problem}\nThe build requires {requirements}."))?;
    let binary = target_directory(root).join(target).join("release/duress");
    // Remote backends look for this name next to the controller's binary.
    copy(&binary, &target_directory(root).join(format!("release/duress-{architecture}")))?;
    Ok(binary)
}

/// Writes SHA256SUMS for all packages of this version, including those of earlier invocations.
fn checksums(output: &Path) -> Result<(), String> {
    let entries = fs::read_dir(output).map_err(|error| format!("cannot read {}: {error}", output.display()))?;
    let mut names: Vec<String> = entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| name.contains(VERSION) && (name.ends_with(".tar.gz") || name.ends_with(".deb")));
    names.sort();
    let sums = capture(tool(output, "sha256sum", &[]).args(names))?;
    print!("\n{}:\n{sums}", output.display());
    write(&output.join("SHA256SUMS"), &sums)
}
