//! Compiles the library that Antithesis SDKs load. It links to no C library, so that it loads in glibc and musl images.

use std::env;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

const SOURCE: &str = "sdk/voidstar.rs";

fn variable(name: &str) -> OsString {
    env::var_os(name).unwrap_or_else(|| panic!("cargo did not set {name}"))
}

fn run(command: &mut Command) {
    let status = command.status().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
    assert!(status.success(), "{command:?} failed");
}

fn main() {
    println!("cargo::rerun-if-changed={SOURCE}");
    let object = PathBuf::from(variable("OUT_DIR")).join("libvoidstar.o");
    run(Command::new(variable("RUSTC"))
        .args([SOURCE, "--crate-type=lib", "--emit=obj", "--edition=2024", "-Copt-level=2", "-Cpanic=abort"])
        .args(["-Crelocation-model=pic", "--target"])
        .args([variable("TARGET"), "-o".into(), object.clone().into()]));
    run(Command::new(env::var_os("RUSTC_LINKER").unwrap_or("cc".into()))
        .args(["-shared", "-nostdlib", "-s", "-Wl,-soname,libvoidstar.so,--build-id=none", "-o"])
        .args([object.with_extension("so"), object])
        .arg("-lgcc"));
}
