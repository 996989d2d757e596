//! Selects the processes and libraries whose blocks say something about the target.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use duress_supervisor::Pid;

use crate::project::has_own_code;
use crate::sandbox::RUN_DIRECTORY;

/// Interpreters, virtual machines, and the tools of start-up scripts and builds. Their libraries are left out too.
const PROGRAMS: &str = "python pypy perl ruby node nodejs deno bun java beam erlexec php lua luajit tclsh dotnet mono \
    sh ash bash dash ksh zsh busybox coreutils awk gawk mawk basename cat chmod chown cp curl cut date dd dirname echo env \
    expr find flock grep head hostname id ln ls mkdir mktemp mv nice nohup od printf readlink realpath rm sed seq setpriv \
    setsid sleep sort stat stdbuf sync tail tee test timeout touch tr uname unshare wc xargs \
    cargo git go make rustc rustdoc rustup";

/// Language runtimes, allocators, sanitizers, and libraries for the system, text, compression and cryptography.
const LIBRARIES: &str = "ld libc libm libmvec libdl librt libpthread libutil libresolv libnsl libnss libgcc libstdc++ \
    libc++ libc++abi libatomic libgomp libunwind libpython libperl libruby libnode libjvm liblua libluajit \
    libjemalloc libtcmalloc libmimalloc libasan liblsan libtsan libubsan libclang \
    libacl libattr libaudit libcap libnuma libpam libseccomp libselinux libsystemd libtinfo libudev \
    libicudata libicui libicuuc libidn libpcre libunistring libxml libbz liblz liblzf liblzma libsnappy libz libzstd \
    libcrypt libcrypto libgcrypt libgmp libgnutls libgpg libgssapi libhogweed libkrb libnettle libsasl libsodium libssl";

/// Whether a node's process, which has just executed a program, is covered.
pub(super) fn process(pid: Pid) -> bool {
    let executable = format!("/proc/{pid}/exe");
    let Ok(path) = fs::read_link(&executable) else { return false };
    let identity = |link: &str| fs::metadata(link).ok().map(|file| (file.dev(), file.ino()));
    if is_readable(&path) && identity(&executable) == identity("/proc/self/exe") {
        // All other subcommands are the harness's monitors, relays and steps.
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        return arguments.split(|byte| *byte == 0).nth(1) == Some(b"node");
    }
    // A target may well be called `node` or `test`, so only an installed program is known by its name.
    let is_installed = path.parent().is_some_and(|directory| directory.ends_with("bin"));
    !(is_installed && !has_own_code(&path) && is_listed(&path, PROGRAMS, &['.']))
}

/// Whether a library is part of the program, and so is covered in a covered process.
pub(crate) fn is_own_library(path: &Path) -> bool {
    is_readable(path) && !is_listed(path, LIBRARIES, &['.', '-', '_'])
}

/// Whether the supervisor can read a file without affecting the run. The nodes' disks simulate faults and delays.
pub(super) fn is_readable(path: &Path) -> bool {
    !path.starts_with(RUN_DIRECTORY) && !path.to_string_lossy().ends_with(" (deleted)")
}

/// Whether `names` has the name of a file, up to its first digit or separator.
fn is_listed(path: &Path, names: &str, separators: &[char]) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split(|c: char| c.is_ascii_digit() || separators.contains(&c)).next();
    names.split(' ').any(|listed| Some(listed) == stem)
}
