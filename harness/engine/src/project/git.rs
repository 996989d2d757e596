//! Asks Git which files belong to a project.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The part of a Git work tree below one directory. All paths are absolute.
pub struct WorkTree {
    /// The root of the whole work tree.
    pub top: PathBuf,
    pub tracked: BTreeSet<PathBuf>,
    /// The files that are tracked or not ignored.
    pub visible: BTreeSet<PathBuf>,
}

impl WorkTree {
    /// `None` if Git is not installed, if the directory is in no work tree, or if all of it is ignored.
    pub fn below(directory: &Path) -> Option<WorkTree> {
        let list = |arguments: &[&str]| -> Option<BTreeSet<PathBuf>> {
            let output = git(directory, &[&["ls-files", "-z"], arguments].concat())?;
            let names = output.split(|byte| *byte == 0).filter(|name| !name.is_empty());
            Some(names.map(|name| directory.join(OsStr::from_bytes(name))).collect())
        };
        let tracked = list(&["--cached", "--recurse-submodules"])?;
        let visible = &tracked | &list(&["--others", "--exclude-standard"])?;
        let top = git(directory, &["rev-parse", "--show-toplevel"])?;
        let top = OsStr::from_bytes(top.strip_suffix(b"\n")?).into();
        (!visible.is_empty()).then_some(WorkTree { top, tracked, visible })
    }

    /// The files at or below a path that are not ignored.
    pub fn visible_in<'a>(&'a self, path: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
        self.visible.range(path.to_owned()..).take_while(move |file| file.starts_with(path))
    }
}

fn git(directory: &Path, arguments: &[&str]) -> Option<Vec<u8>> {
    let mut command = Command::new("git");
    // A received run can name a directory whose configuration starts a program.
    command.args(["-c", "core.fsmonitor=false", "-C"]).arg(directory).args(arguments);
    let output = command.stdin(Stdio::null()).output().ok()?;
    output.status.success().then_some(output.stdout)
}
