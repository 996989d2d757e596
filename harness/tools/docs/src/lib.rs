//! The manual and the examples, embedded for `duress explain` and `duress init examples`.
//!
//! The facade passes them to the commands at startup, so that editing one does not rebuild `duress-commands`.

use std::path::Path;

/// The name and the Markdown text of each page of the manual.
pub static PAGES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/pages.rs"));

static EXAMPLES: &[(&str, &[u8], bool)] = include!(concat!(env!("OUT_DIR"), "/examples.rs"));

/// The path below `examples/`, the contents and the executable bit of each example file.
///
/// Cargo manifests are rewritten to work outside the repository.
pub fn examples() -> Vec<(&'static str, Vec<u8>, bool)> {
    let contents = |name: &str, bytes: &[u8]| match name.ends_with("/Cargo.toml") {
        true => standalone(&String::from_utf8_lossy(bytes)).into_bytes(),
        false => bytes.to_vec(),
    };
    EXAMPLES.iter().map(|&(name, bytes, executable)| (name, contents(name, bytes), executable)).collect()
}

fn standalone(manifest: &str) -> String {
    // Without this table, Cargo refuses to build the example inside the user's own workspace.
    let workspace = if manifest.contains("\n[workspace]") { "" } else { "\n[workspace]\n" };
    manifest.replace(r#"path = "../../harness/duress""#, &library_source()) + workspace
}

/// The source of the `duress` library: the checkout that this program was built from, or else the release's tag.
fn library_source() -> String {
    let tag = |repository: &str| format!("git = {repository:?}, tag = \"v{}\"", env!("CARGO_PKG_VERSION"));
    // Set by `cargo xtask dist`, whose binaries must not refer to the build machine.
    if let Some(repository) = option_env!("DURESS_REPOSITORY") {
        return tag(repository);
    }
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap_or(Path::new("")).join("duress");
    if checkout.join("Cargo.toml").is_file() {
        format!("path = {checkout:?}")
    } else {
        tag(env!("CARGO_PKG_REPOSITORY"))
    }
}
