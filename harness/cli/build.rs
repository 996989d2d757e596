//! Sets the binary's linker options, and records the commit for `duress --version` and repro files.
//!
//! The commit is read from git's files, so git need not be installed. `DURESS_COMMIT` supplies it in a source archive.
//! A new commit rebuilds only this crate.

use std::fs;
use std::path::{Path, PathBuf};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // On a remote host, the shared libraries are copied next to the binary. A static build would fail to start with an
    // rpath.
    if !std::env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|features| features.contains("crt-static")) {
        println!("cargo::rustc-link-arg-bins=-Wl,-rpath,$ORIGIN");
        // Unoptimized code has half a million relocations. At a fixed address, the linker resolves them once, instead of
        // the loader in every node, client and monitor.
        if std::env::var("OPT_LEVEL").as_deref() == Ok("0") {
            println!("cargo::rustc-link-arg-bins=-no-pie");
        }
    }
    commit();
}

/// The length of an abbreviated commit hash.
const DIGITS: usize = 10;

/// Passes the commit hash to the compiler.
fn commit() {
    println!("cargo:rerun-if-env-changed=DURESS_COMMIT");
    let given = std::env::var("DURESS_COMMIT").ok();
    if let Some(commit) = given.or_else(head).filter(|commit| commit.len() >= DIGITS && commit.is_ascii()) {
        println!("cargo:rustc-env=DURESS_COMMIT={}", &commit[..DIGITS]);
    }
}

/// The commit that is checked out.
fn head() -> Option<String> {
    let root = Path::new(&std::env::var_os("CARGO_MANIFEST_DIR")?).join("../..");
    let git = directory(&root.join(".git"))?;
    // HEAD changes on checkout, and its reflog on every commit.
    for file in ["HEAD", "logs/HEAD"] {
        if git.join(file).exists() {
            println!("cargo:rerun-if-changed={}", git.join(file).display());
        }
    }
    let head = fs::read_to_string(git.join("HEAD")).ok()?;
    let Some(name) = head.trim().strip_prefix("ref: ") else { return Some(head.trim().into()) };
    // A linked worktree keeps its branches in the common directory.
    let shared = fs::read_to_string(git.join("commondir")).map_or_else(|_| git.clone(), |path| git.join(path.trim()));
    let loose = fs::read_to_string(shared.join(name)).ok().map(|commit| commit.trim().to_owned());
    loose.or_else(|| {
        let packed = fs::read_to_string(shared.join("packed-refs")).ok()?;
        packed.lines().find_map(|line| line.strip_suffix(name)?.strip_suffix(' ').map(str::to_owned))
    })
}

/// The git directory: `.git` itself, or the path in that file.
fn directory(git: &Path) -> Option<PathBuf> {
    if git.is_dir() {
        return Some(git.to_owned());
    }
    let named = fs::read_to_string(git).ok()?;
    Some(git.parent()?.join(named.trim().strip_prefix("gitdir: ")?))
}
