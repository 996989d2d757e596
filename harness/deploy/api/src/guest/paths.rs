//! The files that Duress adds to a container or a virtual machine.

macro_rules! below_root {
    ($rest:literal) => {
        concat!("/.duress", $rest)
    };
}

/// Holds all others. Under an engine and in a virtual machine, it also holds this program.
pub const ROOT: &str = below_root!("");
/// The volume that all containers of a run share.
pub const SHARED: &str = below_root!("/shared");
/// A second path of a process's logs, which no volume hides.
pub const LOGS: &str = below_root!("/logs");
/// A second path of the run directory, under an engine.
pub const RUN: &str = below_root!("/run");
/// The previous root, while a process enters a container.
pub const MACHINE: &str = below_root!("/machine");
/// The kernel modules of a virtual machine.
pub const MODULES: &str = below_root!("/modules");
/// The files of the Antithesis SDKs.
pub const ANTITHESIS: &str = below_root!("/antithesis");
/// The program with which a test command asks for a period without faults.
pub const STOP_FAULTS: &str = below_root!("/antithesis/stop-faults");

/// One of these paths without its leading slash.
pub const fn relative(path: &str) -> &str {
    path.split_at(1).1
}
