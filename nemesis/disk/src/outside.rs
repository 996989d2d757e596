//! Finds state that a node keeps outside its disk, where a power loss does not reach it.
//!
//! A file is such state if one incarnation keeps writing it, and a later one reads it before replacing it. Logs are
//! never read back, and lock files and generated configuration are written only at start-up.

mod access;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_linux::{procfs, remote};
use nix::fcntl::OFlag;
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};

use self::access::Access;
pub(crate) use self::access::CALLS;
use crate::isolated_thread::IsolatedThread;
use crate::overlays::OverlayDevices;

/// A node keeps writing a file if its changes span this long, and a directory if its new files do.
const MIN_SPAN: Duration = Duration::from_millis(500);
/// Bounds on the directories outside the disk, on the files in each, and on the remembered other directories.
const MAX_DIRECTORIES: usize = 32;
const MAX_FILES: usize = 128;
const MAX_IGNORED: usize = 4096;
/// At most this many paths are reported.
const MAX_FOUND: usize = 10;

/// A file that the node has opened for writing.
#[derive(Debug, Default)]
struct WrittenFile {
    /// The inode, length and modification time at the last sample, unless the file was empty or missing.
    version: Option<(u64, u64, i64, i64)>,
    /// The first change in this incarnation.
    first_change: Option<Duration>,
    /// Whether this incarnation keeps writing it.
    is_active: bool,
    /// Whether it still has content from an earlier incarnation that kept writing it.
    is_inherited: bool,
}

#[derive(Debug)]
struct Directory {
    /// Keeps the directory reachable without the node's mount namespace.
    handle: File,
    files: BTreeMap<OsString, WrittenFile>,
    /// The time of the first new file in this incarnation, and the number of samples that found one.
    growth: Option<(Duration, u32)>,
}

/// An inherited file that the node has opened. Many loggers open their file for reading too, so that proves nothing.
#[derive(Debug)]
struct OpenedFile {
    path: PathBuf,
    watch: Option<WatchDescriptor>,
    process: i32,
    inode: u64,
}

/// The files outside its disk that one node uses.
#[derive(Debug)]
pub struct OutsideFiles {
    /// The `st_dev` of the disk.
    disk: u64,
    /// The overlays of the container whose writable layer is on the disk.
    pub overlays: OverlayDevices,
    directories: BTreeMap<PathBuf, Directory>,
    /// Directories that are on the disk.
    ignored: BTreeSet<PathBuf>,
    opened: Vec<OpenedFile>,
    reads: Option<Inotify>,
    found: BTreeSet<PathBuf>,
    last_sample: Duration,
    /// Resolves the paths of directories, which may lead through the disk.
    resolver: IsolatedThread,
}

fn path_in(directory: &File, name: &OsStr) -> PathBuf {
    Path::new("/proc/thread-self/fd").join(directory.as_raw_fd().to_string()).join(name)
}

/// The status of a regular file that is not empty.
fn status(directory: &File, name: &OsStr) -> Option<Metadata> {
    path_in(directory, name).symlink_metadata().ok().filter(|file| file.is_file() && file.len() > 0)
}

fn version(directory: &File, name: &OsStr) -> Option<(u64, u64, i64, i64)> {
    status(directory, name).map(|file| (file.ino(), file.len(), file.mtime(), file.mtime_nsec()))
}

/// Opens a directory as a thread sees it.
fn open_directory(thread: i32, path: &Path) -> Option<File> {
    remote::open(thread, path, OFlag::O_DIRECTORY).ok()
}

/// Whether a thread belongs to Duress, such as a monitor that follows a log.
fn is_harness(thread: i32) -> bool {
    let [theirs, ours] =
        [&thread.to_string(), "self"].map(|process| fs::read_link(format!("/proc/{process}/exe")).ok());
    theirs == ours
}

impl Directory {
    fn sample(&mut self, now: Duration) {
        let growth = self.growth;
        for (name, file) in &mut self.files {
            let earlier = std::mem::replace(&mut file.version, version(&self.handle, name));
            if file.version.is_none() {
                file.is_inherited = false;
            } else if earlier.is_none() && file.first_change.is_none() {
                let (since, samples) = growth.unwrap_or((now, 0));
                self.growth = Some((since, samples + 1));
                (file.first_change, file.is_active) = (Some(now), samples > 2 && now >= since + MIN_SPAN);
            } else if earlier != file.version {
                file.is_active |= now >= *file.first_change.get_or_insert(now) + MIN_SPAN;
            }
        }
        // Temporary files make room for others.
        if self.files.len() >= MAX_FILES {
            self.files.retain(|_, file| file.version.is_some());
        }
    }
}

impl OutsideFiles {
    /// The time between two [samples](Self::sample).
    pub const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

    /// Takes the `st_dev` of the node's disk.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn new(disk: u64) -> io::Result<OutsideFiles> {
        let (directories, ignored, opened, found) = Default::default();
        Ok(OutsideFiles {
            disk,
            overlays: OverlayDevices::default(),
            directories,
            ignored,
            opened,
            reads: None,
            found,
            last_sample: Duration::ZERO,
            resolver: IsolatedThread::start()?,
        })
    }

    /// Begins a new incarnation.
    pub fn restart(&mut self) {
        self.collect_reads();
        self.opened.clear();
        for directory in self.directories.values_mut() {
            directory.sample(self.last_sample);
            directory.growth = None;
            directory.files.retain(|_, file| file.is_active || file.is_inherited);
            for file in directory.files.values_mut() {
                *file = WrittenFile { version: file.version, is_inherited: true, ..WrittenFile::default() };
            }
        }
        self.directories.retain(|_, directory| !directory.files.is_empty());
    }

    /// Whether the calls that only read matter.
    pub fn has_inherited_files(&self) -> bool {
        self.directories.values().flat_map(|directory| directory.files.values()).any(|file| file.is_inherited)
    }

    /// Takes any system call that a stopped thread of the node is about to make.
    pub fn observe(&mut self, thread: i32, number: i64, args: [u64; 6]) {
        if let Some(access) = Access::decode(thread, number, args)
            && (access.writes() || self.has_inherited_files())
        {
            // A call whose path does not resolve fails.
            let _ = self.record(thread, &access);
        }
    }

    fn record(&mut self, thread: i32, access: &Access) -> Option<()> {
        let path = access.path()?;
        let parent = path.parent()?;
        let name = path.file_name()?;
        if access.writes() && !self.directories.contains_key(parent) {
            self.add_directory(thread, parent)?;
        }
        let Directory { handle, files, .. } = self.directories.get_mut(parent).filter(|_| !is_harness(thread))?;
        if access.writes() && !files.contains_key(name) {
            if files.len() >= MAX_FILES {
                let is_idle = |file: &WrittenFile| !file.is_active && !file.is_inherited;
                let oldest = files.iter().filter(|(_, file)| is_idle(file)).max_by_key(|(_, file)| file.version);
                files.remove(&oldest?.0.clone());
            }
            files.insert(name.into(), WrittenFile { version: version(handle, name), ..WrittenFile::default() });
        }
        // A file that was removed counts as new, like the lock file of a server that its entrypoint starts twice.
        if access.writes() && path_in(handle, name).symlink_metadata().is_err() {
            let file = files.get_mut(name)?;
            (file.version, file.first_change) = (None, None);
        }
        let file = files.get_mut(name).filter(|file| file.is_inherited)?;
        let status = status(handle, name).filter(|_| !access.replaces());
        file.is_inherited = status.is_some();
        let inode = status?.ino();
        let process = procfs::process_of(thread)?;
        if access.reads() && self.opened.iter().all(|other| other.path != path) {
            self.reads = self.reads.take().or_else(|| Inotify::init(InitFlags::all()).ok());
            let first_read = AddWatchFlags::IN_ACCESS | AddWatchFlags::IN_ONESHOT;
            let watch = self.reads.as_ref().and_then(|reads| reads.add_watch(&path_in(handle, name), first_read).ok());
            self.opened.push(OpenedFile { path, watch, process, inode });
        }
        Some(())
    }

    fn add_directory(&mut self, thread: i32, path: &Path) -> Option<()> {
        // Python fills its cache whenever it first imports a module.
        let holds_no_state = path.starts_with("/proc") || path.starts_with("/sys") || path.ends_with("__pycache__");
        if holds_no_state || self.ignored.contains(path) {
            return None;
        }
        let unresolved = path.to_owned();
        let (device, resolved) = self.resolver.run(move || {
            let directory = open_directory(thread, &unresolved)?;
            let resolved = fs::read_link(format!("/proc/thread-self/fd/{}", directory.as_raw_fd())).ok()?;
            Some((directory.metadata().ok()?.dev(), resolved))
        })??;
        if device == self.disk || self.overlays.overlay(device).is_some() {
            if self.ignored.len() >= MAX_IGNORED {
                self.ignored.clear();
            }
            self.ignored.insert(path.into());
            return None;
        }
        if self.directories.len() >= MAX_DIRECTORIES {
            self.directories.retain(|_, directory| directory.handle.metadata().is_ok_and(|status| status.nlink() > 0));
        }
        let handle = open_directory(thread, &resolved).filter(|_| self.directories.len() < MAX_DIRECTORIES)?;
        self.directories.insert(path.into(), Directory { handle, files: BTreeMap::new(), growth: None });
        Some(())
    }

    /// Looks for changed files, unless the last sample is recent. `now` is on any monotonic clock.
    pub fn sample(&mut self, now: Duration) {
        if now >= self.last_sample + Self::SAMPLE_INTERVAL {
            self.last_sample = now;
            self.directories.values_mut().for_each(|directory| directory.sample(now));
        }
    }

    /// The files that hold the node's state, as far as its restarts have shown.
    pub fn read_back(&mut self) -> Vec<String> {
        self.collect_reads();
        self.found.iter().take(MAX_FOUND).map(|path| path.to_string_lossy().into()).collect()
    }

    fn collect_reads(&mut self) {
        let events = std::iter::from_fn(|| self.reads.as_ref()?.read_events().ok()).flatten();
        let read: BTreeSet<_> =
            events.filter(|event| event.mask.contains(AddWatchFlags::IN_ACCESS)).map(|event| event.wd).collect();
        let is_mapped = |file: &OpenedFile| {
            let is_file = |mapping: &procfs::Mapping| {
                mapping.inode == file.inode && Path::new(&mapping.path).file_name() == file.path.file_name()
            };
            procfs::mappings(file.process).iter().any(is_file)
        };
        // Without a watch, a read cannot be ruled out.
        let is_read = |file: &mut OpenedFile| file.watch.is_none_or(|watch| read.contains(&watch)) || is_mapped(file);
        self.found.extend(self.opened.extract_if(.., is_read).map(|file| file.path));
    }
}
