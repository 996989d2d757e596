//! Compiles this crate a second time, as the freestanding image that runs inside simulated processes.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

fn variable(name: &str) -> OsString {
    env::var_os(name).unwrap_or_else(|| panic!("cargo did not set {name}"))
}

fn run(command: &mut Command) {
    let status = command.status().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    assert!(status.success(), "{command:?} failed");
}

/// The contents of the first segment of a 64-bit ELF file.
fn first_segment(elf: &[u8]) -> &[u8] {
    let word = |at: usize| u64::from_le_bytes(*elf[at..].first_chunk().expect("the file is complete")) as usize;
    // The fields `e_phoff`, `p_offset` and `p_filesz`.
    let header = word(32);
    &elf[word(header + 8)..][..word(header + 32)]
}

fn main() {
    println!("cargo::rerun-if-changed=src");
    println!("cargo::rustc-check-cfg=cfg(shim)");
    if variable("CARGO_CFG_TARGET_ARCH") != "x86_64" || variable("CARGO_CFG_TARGET_OS") != "linux" {
        return;
    }
    let directory = PathBuf::from(variable("OUT_DIR"));
    let archive = directory.join("libshim.a");
    let linked = directory.join("shim");
    // The user's flags must not apply: the entry code saves only the registers of baseline x86-64.
    run(Command::new(variable("RUSTC"))
        .args(["src/lib.rs", "--crate-name=shim", "--crate-type=staticlib", "--edition=2024", "--cfg=shim"])
        .args(["-Copt-level=2", "-Clto", "-Ccodegen-units=1", "-Cpanic=abort", "-Crelocation-model=pic"])
        .args(["--cap-lints=allow", "--target"])
        .arg(variable("TARGET"))
        .arg("-o")
        .arg(&archive));
    run(Command::new(env::var_os("RUSTC_LINKER").unwrap_or("cc".into()))
        .args(["-nostdlib", "-static", "-Wl,-T,src/shim/image.ld,--no-relax,--build-id=none"])
        .arg(&archive)
        .arg("-o")
        .arg(&linked));
    let elf = fs::read(linked).expect("the linker has written its output");
    fs::write(directory.join("shim.bin"), first_segment(&elf)).expect("cannot write the image");
}
