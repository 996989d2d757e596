//! The plugs of this binary are the dependencies that its manifest gives by their paths. Cargo asks for
//! a line for each of them anyway; this makes it the only one.
//!
//! It also notes from which commit the binary is built, for `duress --version` and for findings.
//!
//! It reads git's own files, so git need not be there; without a repository (in an archive of the source)
//! the variable `DURESS_COMMIT` says it, or nobody. It runs again only when the commit has changed, and then
//! only this small crate is built again.

use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

/// Where plugs are, what `duress::Plugs` calls them, and what their crates call their own.
const KINDS: &[(&str, &str, &str)] = &[
    ("../../targets/", "targets", "KITS"),
    ("../../workloads/", "workloads", "WORKLOADS"),
    ("../../checkers/", "judges", "JUDGES"),
    ("../deploy/", "backends", "BACKENDS"),
];

fn main() {
    println!("cargo::rerun-if-changed=Cargo.toml");
    println!("cargo::rerun-if-changed=build.rs");
    // Carried elsewhere, it finds its libraries beside itself. Here there are none. A static build has no use for
    // that, and doesn't start with it.
    if !std::env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|features| features.contains("crt-static")) {
        println!("cargo::rustc-link-arg-bins=-Wl,-rpath,$ORIGIN");
    }
    plugs();
    commit();
}

/// Writes the list of plugs.
fn plugs() {
    let manifest = std::fs::read_to_string("Cargo.toml").expect("the manifest of this package");
    let dependencies = manifest.split("[dependencies]").nth(1).and_then(|rest| rest.split("\n[").next());
    let plugs: Vec<(&str, &str)> = dependencies.unwrap_or_default().lines().filter_map(plug).collect();
    let mut code = String::from("duress::Plugs {\n");
    for (folder, field, list) in KINDS {
        let of_kind = plugs.iter().filter(|(_, path)| path.starts_with(folder));
        let lists: Vec<String> = of_kind.map(|(name, _)| format!("{}::{list}", name.replace('-', "_"))).collect();
        // Writing to a string can't fail.
        let _ = writeln!(code, "    {field}: &[{}],", lists.join(", "));
    }
    let unknown = plugs.iter().find(|(_, path)| !KINDS.iter().any(|(folder, ..)| path.starts_with(folder)));
    assert!(unknown.is_none(), "{unknown:?} is where no plugs are: {KINDS:?}");
    code += "}\n";
    let folder = std::env::var_os("OUT_DIR").expect("cargo says where");
    std::fs::write(Path::new(&folder).join("plugs.rs"), code).expect("it can be written there");
}

/// The name and path of `name = { path = "…" }`.
fn plug(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.split_once('=')?;
    let path = rest.split_once("path = \"")?.1.split('"').next()?;
    (!name.trim_start().starts_with('#')).then_some((name.trim(), path))
}

/// So many digits name a commit.
const DIGITS: usize = 10;

/// Says so to the compiler.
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
    // Both change only when something else is checked out; the log also with every commit.
    for file in ["HEAD", "logs/HEAD"] {
        if git.join(file).exists() {
            println!("cargo:rerun-if-changed={}", git.join(file).display());
        }
    }
    let head = fs::read_to_string(git.join("HEAD")).ok()?;
    let Some(name) = head.trim().strip_prefix("ref: ") else { return Some(head.trim().into()) };
    // A working tree of its own shares its branches with the others.
    let shared = fs::read_to_string(git.join("commondir")).map_or_else(|_| git.clone(), |path| git.join(path.trim()));
    let loose = fs::read_to_string(shared.join(name)).ok().map(|commit| commit.trim().to_owned());
    loose.or_else(|| {
        let packed = fs::read_to_string(shared.join("packed-refs")).ok()?;
        packed.lines().find_map(|line| line.strip_suffix(name)?.strip_suffix(' ').map(str::to_owned))
    })
}

/// Where the repository is: `.git` itself, or what it names.
fn directory(git: &Path) -> Option<PathBuf> {
    if git.is_dir() {
        return Some(git.to_owned());
    }
    let named = fs::read_to_string(git).ok()?;
    Some(git.parent()?.join(named.trim().strip_prefix("gitdir: ")?))
}
