//! Records the paths that programs look up outside containers, so that a bundle can carry those files, and
//! cached disks can be checked against them.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use duress_program_sim_api::{LOOKUPS_FILE, RUN_DIRECTORY};
use duress_subsystems::syscalls::Containers;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

use crate::sandbox::HOME;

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
/// The places whose symbolic links exist only during the run.
const WRITABLE_PLACES: [&str; 3] = [RUN_DIRECTORY, HOME, "/tmp"];
const MAX_PATHS: usize = 200_000;

/// A subsystem that observes a run without changing it.
pub(crate) struct Lookups {
    containers: Containers,
    paths: BTreeSet<PathBuf>,
}

impl Lookups {
    /// `earlier` are the lookups of the preparation from which the run starts.
    pub(crate) fn new(containers: Containers, earlier: &[PathBuf]) -> Lookups {
        Lookups { containers, paths: earlier.iter().cloned().collect() }
    }

    fn add(&mut self, cx: &mut Context, path: PathBuf) {
        if WRITABLE_PLACES.iter().any(|place| path.starts_with(place)) {
            self.paths.extend(resolve(&path));
        }
        self.paths.insert(path);
        if self.paths.len() > MAX_PATHS {
            cx.abort(format!("the programs have looked up more than {MAX_PATHS} paths"));
        }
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
        if !self.containers.contains(call.host)
            && let Some(path) = named_path(cx, call)
        {
            self.add(cx, path);
        }
        Ok(Outcome::Next)
    }

    /// Linux looks up the interpreter of a script and the dynamic loader by itself.
    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let program = arguments.split(|byte| *byte == 0).next().unwrap_or_default();
        let program = PathBuf::from(OsString::from_vec(program.into()));
        let executable = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_default();
        if !self.containers.contains(cx.host(pid)) {
            for path in [program, executable, "/lib64/ld-linux-x86-64.so.2".into()] {
                self.add(cx, path);
            }
        }
    }

    fn finish(&mut self, cx: &mut Context) {
        let paths: Vec<_> =
            self.paths.iter().filter(|path| path.is_absolute()).map(|path| path.to_string_lossy()).collect();
        let json = serde_json::to_vec(&paths).expect("strings can be written as JSON");
        if let Err(error) = fs::write(Path::new(RUN_DIRECTORY).join(LOOKUPS_FILE), json) {
            cx.abort(format!("cannot write {LOOKUPS_FILE}: {error}"));
        }
    }
}
