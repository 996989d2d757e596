//! Finds the effects of `prepare` steps that a copy of the nodes' directories would not have.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use duress_program_sim_api::RUN_DIRECTORY;
use duress_supervisor::{Call, Context, Errno, Outcome, Pid, Rule, Subsystem};

use crate::lookups::path_argument;

/// The host of the controller.
const CONTROLLER: duress_supervisor::Host = 0;

/// The effect of a call on one of the paths that it names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    /// It creates the path, or fails if that exists.
    Create,
    /// It changes the file, or creates it.
    Write,
    Remove,
}

/// The argument with a path, the argument with its directory if there is one, and the effect.
type PathUse = (usize, Option<usize>, Change);

/// The calls that change files by their paths. The others need a descriptor that one of these has opened for writing.
#[rustfmt::skip]
const PATH_CALLS: &[(i64, &[PathUse])] = {
    use Change::{Create, Remove, Write};
    &[
        (libc::SYS_open, &[(0, None, Write)]),        (libc::SYS_openat, &[(1, Some(0), Write)]),
        (libc::SYS_creat, &[(0, None, Write)]),       (libc::SYS_truncate, &[(0, None, Write)]),
        (libc::SYS_chmod, &[(0, None, Write)]),       (libc::SYS_fchmodat, &[(1, Some(0), Write)]),
        (libc::SYS_mkdir, &[(0, None, Create)]),      (libc::SYS_mkdirat, &[(1, Some(0), Create)]),
        (libc::SYS_mknod, &[(0, None, Create)]),      (libc::SYS_mknodat, &[(1, Some(0), Create)]),
        (libc::SYS_link, &[(1, None, Create)]),       (libc::SYS_linkat, &[(3, Some(2), Create)]),
        (libc::SYS_symlink, &[(1, None, Create)]),    (libc::SYS_symlinkat, &[(2, Some(1), Create)]),
        (libc::SYS_unlink, &[(0, None, Remove)]),     (libc::SYS_unlinkat, &[(1, Some(0), Remove)]),
        (libc::SYS_rmdir, &[(0, None, Remove)]),
        (libc::SYS_rename, &[(0, None, Remove), (1, None, Write)]),
        (libc::SYS_renameat, &[(1, Some(0), Remove), (3, Some(2), Write)]),
        (libc::SYS_renameat2, &[(1, Some(0), Remove), (3, Some(2), Write)]),
    ]
};
/// The calls that give a file an owner, with the argument of the user. A copy keeps neither owners nor attributes.
const OWNER_CALLS: [(i64, usize); 4] =
    [(libc::SYS_chown, 1), (libc::SYS_lchown, 1), (libc::SYS_fchown, 1), (libc::SYS_fchownat, 2)];
const ATTRIBUTE_CALLS: [i64; 3] = [libc::SYS_setxattr, libc::SYS_lsetxattr, libc::SYS_fsetxattr];
/// The calls that name a peer, with the argument of its address.
const ADDRESS_CALLS: [(i64, usize); 2] = [(libc::SYS_connect, 1), (libc::SYS_sendto, 4)];

/// A subsystem that observes a run without changing it.
#[derive(Default)]
pub(crate) struct SideEffects {
    /// The paths outside the nodes' directories that the steps have created, and not removed again.
    temporary: BTreeSet<PathBuf>,
    /// A description of the first effect.
    pub(crate) first: Rc<OnceCell<String>>,
}

impl SideEffects {
    fn report(&self, effect: String) {
        self.first.get_or_init(|| effect);
    }

    fn change(&mut self, call: &Call, path: &Path, change: Change) {
        // Links are followed as the calling thread would, which may have other mounts.
        let root = PathBuf::from(format!("/proc/{}/root", call.tid));
        let in_root = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
        let resolved = match (path.canonicalize(), path.parent().map(Path::canonicalize), path.file_name()) {
            (Ok(file), ..) if change == Change::Write => file,
            (_, Some(Ok(directory)), Some(name)) => directory.join(name),
            _ => path.to_owned(),
        };
        let existing = in_root(&resolved).symlink_metadata().ok();
        let is_device = existing.as_ref().is_some_and(|file| !(file.is_file() || file.is_dir() || file.is_symlink()));
        let is_virtual = ["/proc", "/dev/fd", "/dev/stdout", "/dev/stderr"].iter().any(|tree| path.starts_with(tree));
        if is_device || is_virtual || resolved.starts_with(Path::new(RUN_DIRECTORY).join("nodes")) {
            return;
        }
        match (change, existing) {
            (Change::Create | Change::Write, None) => _ = self.temporary.insert(resolved),
            (Change::Create, Some(_)) | (Change::Remove, None) => {}
            (Change::Write, Some(_)) if self.temporary.contains(&resolved) => {}
            (Change::Remove, Some(_)) if self.temporary.remove(&resolved) => {}
            (Change::Write | Change::Remove, Some(_)) => self.report(format!("changes {}", resolved.display())),
        }
    }
}

fn opens_for_writing(call: &Call) -> bool {
    let flags = match call.number {
        libc::SYS_open => call.args[1] as i32,
        libc::SYS_openat => call.args[2] as i32,
        _ => return true,
    };
    // An unnamed file is gone once it is closed, unless a link gives it a name.
    flags & libc::O_TMPFILE != libc::O_TMPFILE && flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) != 0
}

/// Whether a socket address is that of another host.
fn is_remote(cx: &Context, call: &Call, address: u64) -> bool {
    let Ok(bytes) = cx.get::<[u8; 8]>(call.tid, address) else { return false };
    let family = i32::from(u16::from_ne_bytes([bytes[0], bytes[1]]));
    let first_octet = bytes[4];
    family == libc::AF_INET && ![0, 127].contains(&first_octet)
}

impl Subsystem for SideEffects {
    fn name(&self) -> &'static str {
        "side effects"
    }

    fn rules(&self) -> Vec<Rule> {
        let by_argument = OWNER_CALLS.into_iter().chain(ADDRESS_CALLS).map(|(number, _)| number);
        PATH_CALLS.iter().map(|(number, _)| *number).chain(by_argument).chain(ATTRIBUTE_CALLS).map(Rule::Stop).collect()
    }

    fn start(&mut self, cx: &mut Context) {
        cx.kernel_mut().storage.reports_lookups = true;
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        if call.host == CONTROLLER {
            return Ok(Outcome::Next);
        }
        if let Some((_, uses)) = PATH_CALLS.iter().find(|(number, _)| *number == call.number)
            && opens_for_writing(call)
        {
            for (name, directory, change) in *uses {
                let directory = directory.map_or(libc::AT_FDCWD, |index| call.args[index] as i32);
                if let Some(path) = path_argument(cx, call, directory, call.args[*name]) {
                    self.change(call, &path, *change);
                }
            }
        }
        if let Some((_, user)) = OWNER_CALLS.iter().find(|(number, _)| *number == call.number)
            && call.args[*user..][..2].iter().any(|id| ![0, u32::MAX].contains(&(*id as u32)))
        {
            self.report("changes the owner of a file".into());
        }
        if ATTRIBUTE_CALLS.contains(&call.number) {
            self.report("sets an extended attribute".into());
        }
        if let Some((_, address)) = ADDRESS_CALLS.iter().find(|(number, _)| *number == call.number)
            && is_remote(cx, call, call.args[*address])
        {
            self.report("uses the network".into());
        }
        Ok(Outcome::Next)
    }

    fn exit(&mut self, cx: &mut Context, pid: Pid, _status: i32) {
        if cx.family(pid).iter().any(|descendant| *descendant != pid) {
            self.report("leaves a process running".into());
        }
    }

    fn finish(&mut self, _: &mut Context) {
        if let Some(path) = self.temporary.first() {
            self.report(format!("creates {}", path.display()));
        }
    }
}
