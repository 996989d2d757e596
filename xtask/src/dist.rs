//! A static build: one file that runs on any Linux with its kind of processor.

use std::path::{Path, PathBuf};

use crate::command::cargo;

/// Builds it, and puts it beside the release build, where that looks for it.
pub(crate) fn run(root: &Path, processor: &str) -> Result<(), String> {
    let target = format!("{processor}-unknown-linux-gnu");
    let setting = |name: &str| format!("CARGO_TARGET_{}_{name}", target.to_uppercase().replace('-', "_"));
    let mut build = cargo(root, &["build", "--release", "--locked", "--package", "duress-cli", "--target", &target]);
    // With `--target`, that is not meant for macros and build scripts.
    build.env("RUSTFLAGS", "-C target-feature=+crt-static -C strip=symbols");
    let mut takes = "It takes the static C library (Debian: libc6-dev)".to_owned();
    if processor != std::env::consts::ARCH {
        let linker = std::env::var(setting("LINKER")).unwrap_or_else(|_| format!("{processor}-linux-gnu-gcc"));
        takes = format!("It takes `rustup target add {target}`, and {linker} with its C library");
        build.env(setting("LINKER"), linker);
    }
    crate::command::execute(&mut build).map_err(|problem| format!("{problem}\n{takes}."))?;
    let builds = root.join(std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from));
    let (from, to) = (builds.join(&target).join("release/duress"), builds.join(format!("release/duress-{processor}")));
    let bytes = std::fs::copy(&from, &to).map_err(|e| format!("can't copy {}: {e}", from.display()))?;
    println!("{}: {} MB", to.display(), bytes.div_ceil(1_000_000));
    Ok(())
}
