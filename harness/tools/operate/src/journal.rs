//! The undo journal. A change outside a sandbox that would outlive this process is recorded before it is made, and the
//! entry is removed once the change is undone. `duress cleanup` undoes the entries of crashed controllers.
//!
//! Each entry is one file in a directory private to this user, created atomically by a rename. Symlinks are never
//! followed, and other users' files are never read.

use std::ffi::OsString;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, io};

use duress_local::ProcessIdentity;
use nix::fcntl::OFlag;
use nix::unistd::geteuid;
use serde::{Deserialize, Serialize};

/// The version of the entries' format.
const VERSION: u32 = 1;
/// Maximum size of an entry.
const MAX_ENTRY_BYTES: u64 = 64 << 10;
/// Maximum number of entries that are read.
const MAX_ENTRIES: usize = 10_000;
/// A younger partial entry is kept, because it may still be being written.
const PARTIAL_GRACE_PERIOD: Duration = Duration::from_secs(60);

/// A change to undo.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Undo {
    /// A process's clocks were skewed.
    Clocks {
        /// The process, as a formatted [`ProcessIdentity`].
        process: String,
        /// The names of the skewed clocks.
        clocks: Vec<String>,
    },
    /// A cgroup was created.
    Cgroup {
        /// The cgroup's directory.
        path: PathBuf,
    },
}

/// An entry, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    version: u32,
    /// The controller that made the change and must undo it, as a formatted [`ProcessIdentity`].
    pub(crate) controller: String,
    pub(crate) undo: Undo,
}

/// The journal of this user.
#[derive(Clone, Debug)]
pub(crate) struct Journal {
    directory: PathBuf,
}

/// A handle to a journal entry. The entry persists, even across a crash, until it is [removed](EntryHandle::remove).
#[derive(Debug)]
#[must_use = "undo the change and then remove the entry"]
pub(crate) struct EntryHandle {
    path: PathBuf,
}

impl EntryHandle {
    /// Removes the entry. Succeeds if it is already gone.
    pub(crate) fn remove(self) -> io::Result<()> {
        match fs::remove_file(&self.path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(e),
            _ => Ok(()),
        }
    }
}

/// One file in the journal.
#[derive(Debug)]
pub(crate) struct JournalFile {
    pub(crate) path: PathBuf,
    /// The parsed entry, or the reason that it is unreadable.
    pub(crate) entry: Result<Entry, String>,
}

impl JournalFile {
    /// A handle for removing the entry.
    pub(crate) fn handle(&self) -> EntryHandle {
        EntryHandle { path: self.path.clone() }
    }
}

impl Journal {
    /// The current user's journal, in their runtime directory or else under `/tmp`.
    pub(crate) fn for_current_user() -> Journal {
        let given = std::env::var_os("XDG_RUNTIME_DIR").filter(|given| Path::new(given).is_absolute());
        let user = geteuid();
        let default =
            || Some(OsString::from(format!("/run/user/{user}"))).filter(|default| Path::new(default).is_dir());
        let directory = match given.or_else(default) {
            Some(own) => Path::new(&own).join("duress"),
            None => Path::new("/tmp").join(format!("duress-{user}")),
        };
        Journal { directory }
    }

    /// A journal in the given directory.
    #[cfg(test)]
    fn at(directory: PathBuf) -> Journal {
        Journal { directory }
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Records a change that is about to be made.
    pub(crate) fn record(&self, undo: Undo) -> io::Result<EntryHandle> {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        self.create_directory()?;
        let controller = ProcessIdentity::current()?.to_string();
        let name = format!("{controller}.{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let text = serde_json::to_vec(&Entry { version: VERSION, controller, undo }).map_err(io::Error::other)?;
        let partial = self.directory.join(format!(".{name}.half"));
        let options = OFlag::O_NOFOLLOW.bits();
        let mut file =
            OpenOptions::new().write(true).create_new(true).mode(0o600).custom_flags(options).open(&partial)?;
        let path = self.directory.join(format!("{name}.json"));
        let written = file.write_all(&text).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&partial, &path));
        if let Err(e) = written {
            // A partial file is never read as an entry, so failing to remove it is safe.
            let _ = fs::remove_file(&partial);
            return Err(e);
        }
        Ok(EntryHandle { path })
    }

    /// Creates the directory if it is missing.
    fn create_directory(&self) -> io::Result<()> {
        match DirBuilder::new().mode(0o700).create(&self.directory) {
            Err(e) if e.kind() != io::ErrorKind::AlreadyExists => Err(e),
            _ => self.check_owner(),
        }
    }

    /// A private subdirectory for other per-user state, created if missing.
    pub(crate) fn folder(&self, name: &str) -> io::Result<PathBuf> {
        self.create_directory()?;
        let inner = Journal { directory: self.directory.join(name) };
        inner.create_directory()?;
        Ok(inner.directory)
    }

    /// All entries, sorted by file name.
    pub(crate) fn entries(&self) -> io::Result<Vec<JournalFile>> {
        let listed = match fs::symlink_metadata(&self.directory) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(e) => return Err(e),
            Ok(_) => {
                self.check_owner()?;
                fs::read_dir(&self.directory)?
            }
        };
        let mut paths = Vec::new();
        for entry in listed.take(MAX_ENTRIES) {
            let path = entry?.path();
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("half") => remove_stale_partial(&path)?,
                Some("json") => paths.push(path),
                _ => {}
            }
        }
        paths.sort();
        Ok(paths.into_iter().map(|path| JournalFile { entry: read(&path), path }).collect())
    }

    /// Checks that the directory is private to this user and not a symlink, since any user could have created it in
    /// `/tmp`.
    fn check_owner(&self) -> io::Result<()> {
        let metadata = fs::symlink_metadata(&self.directory)?;
        let problem = if !metadata.is_dir() {
            "is not a directory"
        } else if metadata.uid() != geteuid().as_raw() {
            "belongs to another user"
        } else if metadata.mode() & 0o077 != 0 {
            "is accessible to other users"
        } else {
            return Ok(());
        };
        let message = format!("{} {problem}; remove it, or set XDG_RUNTIME_DIR", self.directory.display());
        Err(io::Error::new(io::ErrorKind::PermissionDenied, message))
    }
}

/// Removes a partial entry that is older than the grace period.
fn remove_stale_partial(path: &Path) -> io::Result<()> {
    let written = match fs::symlink_metadata(path) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(()),
        other => other?.modified()?,
    };
    if written.elapsed().is_ok_and(|age| age > PARTIAL_GRACE_PERIOD) {
        return EntryHandle { path: path.into() }.remove();
    }
    Ok(())
}

fn read(path: &Path) -> Result<Entry, String> {
    let failed = |e: io::Error| e.to_string();
    let options = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let file: File = OpenOptions::new().read(true).custom_flags(options.bits()).open(path).map_err(failed)?;
    let metadata = file.metadata().map_err(failed)?;
    if !metadata.is_file() || metadata.uid() != geteuid().as_raw() {
        return Err("not a regular file owned by this user".into());
    }
    let mut bytes = Vec::new();
    file.take(MAX_ENTRY_BYTES + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > MAX_ENTRY_BYTES {
        return Err(format!("larger than {MAX_ENTRY_BYTES} bytes"));
    }
    let entry: Entry = serde_json::from_slice(&bytes).map_err(|e| format!("malformed: {e}"))?;
    match entry.version {
        VERSION => Ok(entry),
        other => Err(format!("written by another version of Duress ({other})")),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn fresh() -> (tempfile::TempDir, Journal) {
        let parent = tempfile::tempdir().unwrap();
        let journal = Journal::at(parent.path().join("duress"));
        (parent, journal)
    }

    fn cgroup(path: &str) -> Undo {
        Undo::Cgroup { path: path.into() }
    }

    #[test]
    fn entries_persist_until_removed() {
        let (_parent, journal) = fresh();
        assert!(journal.entries().unwrap().is_empty(), "a journal that was never used");
        let clocks = Undo::Clocks { process: "7.1.1.boot".into(), clocks: vec!["realtime".into()] };
        let first = journal.record(clocks.clone()).unwrap();
        let second = journal.record(cgroup("/sys/fs/cgroup/duress-1")).unwrap();
        let found = journal.entries().unwrap();
        let undo: Vec<Undo> = found.iter().map(|found| found.entry.clone().unwrap().undo).collect();
        assert_eq!(undo, [clocks, cgroup("/sys/fs/cgroup/duress-1")]);
        let own = ProcessIdentity::current().unwrap().to_string();
        assert!(found.iter().all(|found| found.entry.as_ref().unwrap().controller == own));
        first.remove().unwrap();
        assert_eq!(journal.entries().unwrap().len(), 1);
        found[1].handle().remove().unwrap();
        second.remove().unwrap();
        assert!(journal.entries().unwrap().is_empty());
    }

    #[test]
    fn rejects_directory_that_is_not_private() {
        let (parent, journal) = fresh();
        let elsewhere = parent.path().join("elsewhere");
        fs::create_dir(&elsewhere).unwrap();
        symlink(&elsewhere, &journal.directory).unwrap();
        assert!(journal.record(cgroup("/x")).is_err() && journal.entries().is_err(), "a link");
        assert_eq!(fs::read_dir(&elsewhere).unwrap().count(), 0);
        fs::remove_file(&journal.directory).unwrap();
        fs::create_dir(&journal.directory).unwrap();
        fs::set_permissions(&journal.directory, fs::Permissions::from_mode(0o777)).unwrap();
        let error = journal.record(cgroup("/x")).unwrap_err().to_string();
        assert!(error.contains("accessible to other users"), "{error}");
        fs::remove_dir(&journal.directory).unwrap();
        fs::write(&journal.directory, "").unwrap();
        assert!(journal.entries().is_err(), "a file");
    }

    #[test]
    fn reports_invalid_entries_without_following_symlinks() {
        let (parent, journal) = fresh();
        drop(journal.record(cgroup("/x")).unwrap());
        let entry_path = |name: &str| journal.directory.join(name);
        let target = parent.path().join("target");
        fs::copy(&journal.entries().unwrap()[0].path, &target).unwrap();
        symlink(&target, entry_path("a.json")).unwrap();
        fs::write(entry_path("b.json"), "{").unwrap();
        fs::write(entry_path("c.json"), vec![b' '; MAX_ENTRY_BYTES as usize + 1]).unwrap();
        fs::create_dir(entry_path("d.json")).unwrap();
        let text = fs::read_to_string(&target).unwrap();
        fs::write(entry_path("e.json"), text.replace("\"version\":1", "\"version\":2")).unwrap();
        nix::unistd::mkfifo(&entry_path("f.json"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        fs::write(entry_path(".new.half"), "").unwrap();
        let found = journal.entries().unwrap();
        let good: Vec<bool> = found.iter().map(|found| found.entry.is_ok()).collect();
        // The real entry sorts first, because its name starts with a digit.
        assert_eq!(good, [true, false, false, false, false, false, false], "{found:?}");
        assert!(entry_path(".new.half").exists(), "a recent partial entry must be kept");
        let old = std::time::SystemTime::now() - Duration::from_secs(3600);
        File::options().write(true).open(entry_path(".new.half")).unwrap().set_modified(old).unwrap();
        journal.entries().unwrap();
        assert!(!entry_path(".new.half").exists());
    }
}
