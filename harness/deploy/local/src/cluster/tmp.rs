//! A private `/tmp` for each node: the directory `tmp` next to its data directory.
//!
//! Each process of the node gets a mount namespace in which that directory covers the machine's
//! `/tmp`. Entries of the machine's `/tmp` that the node's commands name are bound into it, because
//! programs, scenarios and the run directory may live there.
#![expect(unsafe_code, reason = "the mounts are made between fork and exec")]

use std::collections::BTreeSet;
use std::ffi::{CStr, CString, OsStr, OsString};
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};
use std::ptr::null;

use duress_deploy_api::ProcessSpec;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};

const TMP: &str = "/tmp";
/// The maximum number of unreferenced files of the machine's `/tmp` to make visible.
const MAX_SIBLINGS: usize = 1_000;
/// A named file up to this size is copied, so that the node's writes to it stay private. A larger one is bound.
const MAX_COPIED_BYTES: u64 = 1 << 20;
/// How much of each configuration file is searched for paths.
const MAX_SEARCHED_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct PrivateTmp {
    /// The machine's `/tmp`, with symbolic links resolved.
    machine: PathBuf,
    directory: PathBuf,
    /// Paths in the data directory are never resolved: its disk may be stalled.
    data_dir: PathBuf,
    /// The entries of the machine's `/tmp` that the node sees.
    visible: BTreeSet<OsString>,
}

/// The mounts for one process, prepared so that making them does not allocate.
pub(super) struct Mounts {
    machine: CString,
    directory: CString,
    /// The name and the absolute path of each visible entry.
    entries: Vec<(CString, CString)>,
    working_dir: CString,
}

impl PrivateTmp {
    /// Returns `None` on a machine without `/tmp`.
    pub(super) fn create(data_dir: &Path) -> io::Result<Option<PrivateTmp>> {
        let Ok(machine) = fs::canonicalize(TMP) else { return Ok(None) };
        let data_dir = std::path::absolute(data_dir)?;
        let directory = data_dir.with_file_name("tmp");
        fs::create_dir_all(&directory)?;
        // Programs that switch users need this mode. Some file systems have no modes.
        let _ = fs::set_permissions(&directory, Permissions::from_mode(0o1777));
        // Disks that the sandbox mounts or unmounts later must reach the nodes' namespaces. The sandbox's
        // mounts were made private first, so nothing propagates to the machine.
        mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_SHARED, None::<&str>)?;
        Ok(Some(PrivateTmp { machine, directory, data_dir, visible: BTreeSet::new() }))
    }

    /// Makes the entries that `spec` names visible, and returns the mounts for its process.
    pub(super) fn mounts(&mut self, spec: &ProcessSpec) -> io::Result<Mounts> {
        let current_dir = std::env::current_dir().unwrap_or_else(|_| "/".into());
        // An inherited directory may be one that this user can't enter again.
        let inherited = if current_dir.join(".").is_dir() { current_dir.as_path() } else { Path::new("/") };
        // Resolving paths takes many system calls, and the `/tmp` of a simulation is usually empty.
        let is_visible =
            |entry: io::Result<fs::DirEntry>| entry.is_ok_and(|entry| self.visible.contains(&entry.file_name()));
        let sees_all = fs::read_dir(&self.machine).is_ok_and(|mut entries| entries.all(is_visible));
        let mut names = if sees_all { BTreeSet::new() } else { self.named_entries(spec, &current_dir) };
        let size = |name: &OsString| {
            fs::metadata(self.machine.join(name)).ok().filter(Metadata::is_file).map(|file| file.len())
        };
        let named_files: Vec<_> = names.iter().filter_map(|name| Some((name.clone(), size(name)?))).collect();
        for (name, _) in named_files.iter().filter(|(_, size)| *size <= MAX_COPIED_BYTES) {
            if self.directory.join(name).symlink_metadata().is_err() {
                // If that fails, it is bound like a larger file.
                let _ = fs::copy(self.machine.join(name), self.directory.join(name));
            }
        }
        // A program directly in /tmp may load the files next to it.
        if !named_files.is_empty() {
            let entries = fs::read_dir(&self.machine).into_iter().flatten().flatten().map(|entry| entry.file_name());
            names.extend(entries.filter(|name| size(name).is_some()).take(MAX_SIBLINGS));
        }
        for name in names {
            if !self.visible.contains(&name) && self.create_mount_point(&name) {
                self.visible.insert(name);
            }
        }
        let text = |path: &Path| CString::new(path.as_os_str().as_bytes()).map_err(io::Error::other);
        let entry = |name: &OsString| Ok((text(name.as_ref())?, text(&self.machine.join(name))?));
        Ok(Mounts {
            machine: text(&self.machine)?,
            directory: text(&self.directory)?,
            entries: self.visible.iter().map(entry).collect::<io::Result<_>>()?,
            working_dir: text(&current_dir.join(spec.working_dir.as_deref().unwrap_or(inherited)))?,
        })
    }

    /// The entries of the machine's `/tmp` that hold a path from the process's command line, environment or
    /// configuration files, directly or through symbolic links.
    fn named_entries(&self, spec: &ProcessSpec, current_dir: &Path) -> BTreeSet<OsString> {
        let mut texts: Vec<OsString> = spec.args.clone();
        // Shells set `_` to the path of this program, which the node does not need.
        let inherited = std::env::vars_os().filter(|(name, _)| name != "_");
        texts.extend(spec.env.iter().cloned().chain(inherited).map(|(_, value)| value));
        texts.extend(configuration_files(&self.directory.with_file_name("files")));
        let mut paths: BTreeSet<PathBuf> = texts.iter().flat_map(|text| absolute_paths(text)).collect();
        paths.extend([current_dir.into(), self.directory.clone()]);
        paths.extend([&spec.program, &spec.working_dir].into_iter().flatten().map(|path| current_dir.join(path)));
        // An uploaded agent starts the node monitor with the loader and the libraries in its own directory.
        paths.extend(std::env::current_exe().ok().map(|exe| exe.with_file_name("ld.so")).filter(|path| path.exists()));
        let outside_data = paths.iter().filter(|path| !path.starts_with(&self.data_dir));
        let resolved: Vec<PathBuf> = outside_data.filter_map(|path| fs::canonicalize(path).ok()).collect();
        let entry = |path: &PathBuf| match path
            .strip_prefix(TMP)
            .or_else(|_| path.strip_prefix(&self.machine))
            .ok()?
            .components()
            .next()?
        {
            Component::Normal(name) => Some(name.to_owned()),
            _ => None,
        };
        paths.iter().chain(&resolved).filter_map(entry).collect()
    }

    /// Returns false unless the entry is a directory or a regular file. A socket of the same name belongs
    /// to a server of the machine. An entry that the node has already created stays its own.
    fn create_mount_point(&self, name: &OsStr) -> bool {
        let point = self.directory.join(name);
        match fs::metadata(self.machine.join(name)) {
            // An empty directory may be the mount point from before a reboot of the host.
            Ok(source) if source.is_dir() => {
                fs::create_dir(&point).is_ok() || fs::read_dir(&point).is_ok_and(|mut entries| entries.next().is_none())
            }
            Ok(source) if source.is_file() => File::create_new(&point).is_ok(),
            _ => false,
        }
    }
}

impl Mounts {
    /// Moves the calling process into a new mount namespace with these mounts. Async-signal-safe.
    pub(super) fn enter(&self) -> io::Result<()> {
        let bind = |source: &CStr, target: &CStr, flags| {
            // SAFETY: both strings outlive the call, and a bind mount takes neither a type nor data.
            Errno::result(unsafe {
                libc::mount(source.as_ptr(), target.as_ptr(), null(), libc::MS_BIND | flags, null())
            })
        };
        nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNS)?;
        // SAFETY: a change of propagation takes only the target, which is a literal.
        Errno::result(unsafe { libc::mount(null(), c"/".as_ptr(), null(), libc::MS_REC | libc::MS_SLAVE, null()) })?;
        // The working directory keeps the machine's /tmp reachable once it is covered.
        // SAFETY: the string outlives the call.
        Errno::result(unsafe { libc::chdir(self.machine.as_ptr()) })?;
        bind(&self.directory, &self.machine, 0)?;
        for (name, path) in &self.entries {
            // Other programs may remove their entries at any time.
            let _ = bind(name, path, libc::MS_REC);
        }
        // SAFETY: the string outlives the call.
        Errno::result(unsafe { libc::chdir(self.working_dir.as_ptr()) })?;
        Ok(())
    }
}

fn configuration_files(directory: &Path) -> impl Iterator<Item = OsString> {
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    files.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file())).filter_map(|entry| {
        let mut text = Vec::new();
        File::open(entry.path()).ok()?.take(MAX_SEARCHED_BYTES).read_to_end(&mut text).ok()?;
        Some(OsString::from_vec(text))
    })
}

/// The absolute paths in an argument, a shell script, a search path or JSON. A name may contain spaces, so
/// each path is returned both with and without the words that follow it.
pub fn absolute_paths(text: &OsStr) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for phrase in text.as_bytes().split(|byte| b"\"'`\\:;,=<>|&()[]{}\n\t\0".contains(byte)) {
        for part in phrase.split(|byte| *byte == b' ').chain([phrase]) {
            // A path may follow an option directly, as in `-I/tmp/include`.
            let start = part.iter().position(|byte| *byte == b'/');
            let start = start.filter(|start| *start == 0 || matches!(part[0], b'-' | b'@'));
            paths.extend(start.map(|start| PathBuf::from(OsStr::from_bytes(&part[start..]))));
        }
    }
    paths.extend(Some(PathBuf::from(text)).filter(|path| path.is_absolute()));
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_in_commands_and_configuration() {
        for (text, expected) in [
            ("/tmp/a:b/run", "/tmp/a:b/run"),
            ("--config=/tmp/a/x.conf", "/tmp/a/x.conf"),
            ("-I/tmp/include", "/tmp/include"),
            ("/usr/bin:/tmp/bin:/bin", "/tmp/bin"),
            ("exec 'python3' '/tmp/my project/server.py' &", "/tmp/my project/server.py"),
            ("cd /tmp/a && ./server >/tmp/b/log", "/tmp/b/log"),
            (r#"{"run":["sh","-c","cat \"/tmp/q/f\""]}"#, "/tmp/q/f"),
            ("file:///tmp/a/key.pem", "/tmp/a/key.pem"),
        ] {
            assert!(absolute_paths(text.as_ref()).contains(&expected.into()), "{text}");
        }
        assert_eq!(absolute_paths("relative/tmp/a".as_ref()), [] as [PathBuf; 0]);
    }
}
