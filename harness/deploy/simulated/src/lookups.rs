//! Records the paths that programs look up. They are the inputs of the run, which a bundle packs and a hunt watches.

use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use duress_program_sim_api::RUN_DIRECTORY;
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Call, Context, Errno, Host, Outcome, Pid, Rule, Subsystem};

use crate::sandbox::{NAMED_PATHS, NamedPaths, Use};

/// The calls whose first argument is a path. All of them stop in every run.
#[rustfmt::skip]
const PLAIN_CALLS: [i64; 7] = [
    libc::SYS_access, libc::SYS_chdir, libc::SYS_execve, libc::SYS_lstat, libc::SYS_open, libc::SYS_readlink, libc::SYS_stat,
];
/// The calls whose path follows a descriptor.
#[rustfmt::skip]
const RELATIVE_CALLS: [i64; 6] = [
    libc::SYS_faccessat, libc::SYS_faccessat2, libc::SYS_newfstatat, libc::SYS_openat, libc::SYS_readlinkat, libc::SYS_statx,
];
/// Programs can name any number of temporary files. Those beyond these limits are not recorded.
const MAX_PATHS: usize = 500_000;
const MAX_PATHS_IN_RUN: usize = 10_000;

/// A subsystem that observes a run without changing it.
pub(crate) struct Lookups {
    containers: Containers,
    /// For each bind mount of a container, its path there and its source.
    mounts: Vec<(PathBuf, PathBuf)>,
    /// Whether to follow links at once, which notices those that do not last. A disk with faults would not allow that.
    follows_links: bool,
    paths: NamedPaths,
    paths_in_run: usize,
}

impl Lookups {
    pub(crate) fn new(containers: Containers, mounts: Vec<(PathBuf, PathBuf)>, follows_links: bool) -> Lookups {
        Lookups { containers, mounts, follows_links, paths: NamedPaths::new(), paths_in_run: 0 }
    }

    fn add(&mut self, host: Host, path: &Path, usage: Use) {
        if self.containers.contains(host) {
            let mut sources = Vec::new();
            for (target, source) in &self.mounts {
                sources
                    .extend(path.strip_prefix(target).map(|inside| source.iter().chain(inside).collect::<PathBuf>()));
            }
            sources.iter().for_each(|source| self.record(source, usage));
            return;
        }
        self.record(path, usage);
        if self.follows_links
            && !path.starts_with("/proc")
            && let Some(resolved) = resolve(path)
        {
            self.record(&resolved, usage);
        }
    }

    fn record(&mut self, path: &Path, usage: Use) {
        let name = path.to_string_lossy();
        let is_in_run = path.starts_with(RUN_DIRECTORY);
        let has_room = self.paths.len() < MAX_PATHS && !(is_in_run && self.paths_in_run >= MAX_PATHS_IN_RUN);
        if let Some(earlier) = self.paths.get_mut(&*name) {
            *earlier = usage.max(*earlier);
        } else if has_room && path.is_absolute() {
            self.paths.insert(name.into(), usage);
            self.paths_in_run += usize::from(is_in_run);
        }
    }
}

fn usage(call: &Call) -> Use {
    let flags = match call.number {
        libc::SYS_open => call.args[1] as i32,
        libc::SYS_openat => call.args[2] as i32,
        libc::SYS_execve => return Use::Read,
        _ => return Use::Lookup,
    };
    match flags & libc::O_ACCMODE {
        _ if flags & (libc::O_PATH | libc::O_TRUNC) != 0 => Use::Lookup,
        libc::O_RDONLY => Use::Read,
        libc::O_RDWR => Use::Update,
        _ => Use::Lookup,
    }
}

/// Follows the links in the part of a path that exists.
fn resolve(path: &Path) -> Option<PathBuf> {
    for start in path.ancestors() {
        let resolved = match start.canonicalize() {
            Ok(resolved) => resolved,
            Err(_) if start.is_symlink() => start.parent()?.canonicalize().ok()?.join(start.read_link().ok()?),
            Err(_) => continue,
        };
        let rest = path.strip_prefix(start).ok()?;
        return Some(resolved.components().chain(rest.components()).collect());
    }
    None
}

/// The absolute path that a call names, without following links.
fn named_path(cx: &Context, call: &Call) -> Option<PathBuf> {
    match call.number {
        number if PLAIN_CALLS.contains(&number) => path_argument(cx, call, libc::AT_FDCWD, call.args[0]),
        _ => path_argument(cx, call, call.args[0] as i32, call.args[1]),
    }
}

/// The absolute form of the path at the address `name`, which is relative to a descriptor.
pub(crate) fn path_argument(cx: &Context, call: &Call, directory: i32, name: u64) -> Option<PathBuf> {
    let name = PathBuf::from(OsString::from_vec(cx.read_string(call.tid, name).ok()?));
    if name.is_absolute() {
        return Some(name);
    }
    let link = if directory == libc::AT_FDCWD { "cwd".into() } else { format!("fd/{directory}") };
    Some(fs::read_link(format!("/proc/{}/{link}", call.tid)).ok()?.join(name))
}

impl Subsystem for Lookups {
    fn name(&self) -> &'static str {
        "lookups"
    }

    fn rules(&self) -> Vec<Rule> {
        PLAIN_CALLS.into_iter().chain(RELATIVE_CALLS).map(Rule::Stop).collect()
    }

    fn start(&mut self, cx: &mut Context) {
        cx.kernel_mut().storage.reports_lookups = true;
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if let Some(path) = named_path(cx, call) {
            self.add(call.host, &path, usage(call));
        }
        Ok(Outcome::Next)
    }

    /// Linux looks up the interpreter of a script and the dynamic loader by itself.
    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let program = arguments.split(|byte| *byte == 0).next().unwrap_or_default();
        let program = PathBuf::from(OsString::from_vec(program.into()));
        let executable = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
        for path in [program, executable, "/lib64/ld-linux-x86-64.so.2".into()] {
            self.add(cx.host(pid), &path, Use::Read);
        }
    }

    fn finish(&mut self, cx: &mut Context) {
        let json = serde_json::to_vec(&self.paths).expect("strings can be written as JSON");
        if let Err(error) = fs::write(NAMED_PATHS, json) {
            cx.abort(format!("cannot write {NAMED_PATHS}: {error}"));
        }
    }
}
