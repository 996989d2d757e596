//! Decides which paths of `/proc` and `/sys` exist, for every call that takes a path and for directory listings.
//!
//! A file of the real `/proc` that is not listed here does not exist, so that no figure of the real machine can reach a
//! program. The sandbox has replaced `/sys` and `/proc/sys` with constant files.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use duress_supervisor::{Call, Context, Errno, Tid};

#[rustfmt::skip]
const MACHINE_FILES: &[&str] = &[
    "cmdline", "cpuinfo", "diskstats", "filesystems", "loadavg", "meminfo", "partitions", "stat", "swaps", "uptime",
    "vmstat",
];
#[rustfmt::skip]
const PROCESS_FILES: &[&str] = &[
    "cgroup", "io", "limits", "maps", "mountinfo", "mounts", "oom_adj", "oom_score", "oom_score_adj", "schedstat",
    "smaps", "smaps_rollup", "stat", "statm", "status", "wchan",
];
/// The entries of a process's directory that the kernel serves deterministically.
#[rustfmt::skip]
const REAL_PROCESS_FILES: &[&str] = &[
    "auxv", "children", "cmdline", "comm", "coredump_filter", "cwd", "environ", "exe", "fd", "fdinfo", "gid_map", "mem",
    "ns", "personality", "root", "setgroups", "uid_map",
];
/// Process 1 is the supervisor, whose arguments and memory differ between runs. It poses as an idle init process.
const INIT_FILES: &[&str] = &["cgroup", "cmdline", "comm", "mountinfo", "mounts", "stat", "statm", "status"];
/// The network subsystem generates all of these but `dev`.
const NETWORK_FILES: &[&str] = &["dev", "if_inet6", "route", "tcp", "tcp6", "udp", "udp6"];

/// The meaning of a path. The strings are absolute paths without links, with the process IDs that the caller sees.
#[derive(Debug)]
pub(super) enum Node {
    /// A path that leads outside `/proc` and `/sys`.
    Ordinary,
    /// The kernel handles the call.
    Real(String),
    /// A file whose text the supervisor generates.
    Generated(String),
}

/// The names that a directory may have although the real one lacks them.
pub(super) fn generated_names() -> impl Iterator<Item = &'static str> {
    [MACHINE_FILES, PROCESS_FILES, NETWORK_FILES].into_iter().flatten().copied()
}

/// The inode number of a file in `/proc`. The real one changes whenever the kernel evicts the file from its cache.
pub(super) fn inode(path: &Path) -> u64 {
    // FNV-1a.
    let bytes = path.iter().flat_map(|part| part.as_bytes().iter().chain(b"/"));
    bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)).into()
}

/// Resolves an absolute path for the caller. `follow` applies to a link in the last component.
pub(super) fn resolve(cx: &Context, call: &Call, path: &Path, follow: bool) -> Result<Node, Errno> {
    let mut resolved = String::new();
    let pid = cx.local_id(call.tid, call.pid);
    let mut parts = path.iter().skip(1).map(OsStr::to_string_lossy).peekable();
    while let Some(part) = parts.next() {
        if part == ".." {
            resolved.truncate(resolved.rfind('/').unwrap_or(0));
            continue;
        }
        resolved = format!("{resolved}/{part}");
        let is_last = parts.peek().is_none();
        if follow || !is_last {
            resolved = match resolved.as_str() {
                "/proc/self" => format!("/proc/{pid}"),
                "/proc/thread-self" => format!("/proc/{pid}/task/{}", cx.local_id(call.tid, call.tid)),
                "/proc/mounts" | "/etc/mtab" => format!("/proc/{pid}/mounts"),
                "/proc/net" => format!("/proc/{pid}/net"),
                _ => resolved,
            };
        }
        if !is_last && resolved.starts_with("/proc/") {
            match classify(cx, call.tid, &resolved)? {
                Node::Generated(_) => return Err(Errno(libc::ENOTDIR)),
                _ if part == "root" => resolved.clear(),
                _ if part == "cwd" || resolved.contains("/fd/") => return Ok(Node::Ordinary),
                _ => {}
            }
        }
    }
    classify(cx, call.tid, &resolved)
}

/// Replaces the process and thread ID in a path of `viewer` with those that the supervisor sees.
pub(super) fn outer_path(cx: &Context, viewer: Tid, path: &str) -> Result<String, Errno> {
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    let mut outer = String::new();
    for (index, part) in parts.iter().enumerate() {
        outer.push('/');
        match (&parts[..index], number(part)) {
            (["proc"] | ["proc", _, "task"], Some(id)) => {
                outer += &cx.outer_id(viewer, id).ok_or(Errno(libc::ENOENT))?.to_string();
            }
            _ => outer += part,
        }
    }
    Ok(outer)
}

/// Parses a name as `/proc` does, which allows no sign and no leading zero.
fn number(name: &str) -> Option<Tid> {
    name.parse().ok().filter(|number: &Tid| *number >= 0 && number.to_string() == name)
}

/// Looks up an absolute path without following links.
pub(super) fn classify(cx: &Context, viewer: Tid, path: &str) -> Result<Node, Errno> {
    let outer = outer_path(cx, viewer, path)?;
    let parts: Vec<&str> = outer.split('/').skip(1).collect();
    let is_generated = match parts[..] {
        ["proc", "sys", "kernel", "random", "boot_id" | "uuid"] | ["sys", "class", "net", "eth0", "address"] => true,
        ["proc"] | ["proc", "mounts" | "net" | "self" | "thread-self" | "version"] | ["proc", "sys", ..] => false,
        ["sys", ..] => false,
        ["proc", name] if MACHINE_FILES.contains(&name) => true,
        ["proc", id, ref rest @ ..] => in_process(cx, id, rest).ok_or(Errno(libc::ENOENT))?,
        _ => return Ok(Node::Ordinary),
    };
    Ok(if is_generated { Node::Generated(path.into()) } else { Node::Real(path.into()) })
}

/// Whether a path in a process's directory is generated, or `None` if it does not exist.
fn in_process(cx: &Context, id: &str, parts: &[&str]) -> Option<bool> {
    let id = number(id)?;
    let exists = |path: String| Path::new(&path).exists();
    let is_zombie = || exists(format!("/proc/{id}")) && !exists(format!("/proc/1/task/{id}"));
    (id == 1 || cx.pid(id).is_some() || is_zombie()).then_some(())?;
    let parts = match *parts {
        ["task"] => return Some(false),
        ["task", tid, ref rest @ ..] => {
            number(tid).filter(|tid| *tid == id || cx.pid(*tid).is_some_and(|pid| cx.pid(id) == Some(pid)))?;
            rest
        }
        _ => parts,
    };
    match *parts {
        [] | ["net"] => Some(false),
        ["net", name] => NETWORK_FILES.contains(&name).then_some(true),
        [name] if id == 1 => INIT_FILES.contains(&name).then_some(true),
        _ if id == 1 => None,
        [name] if PROCESS_FILES.contains(&name) => Some(true),
        [name] => REAL_PROCESS_FILES.contains(&name).then_some(false),
        ["fd" | "ns", _] => Some(false),
        ["fdinfo", fd] => exists(format!("/proc/{id}/fdinfo/{}", number(fd)?)).then_some(true),
        _ => None,
    }
}
