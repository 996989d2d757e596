//! Mounts a directory of the machine so that programs can write to it, and the machine's copy never changes.
//!
//! One overlay is enough for most directories. In a user namespace, a directory with a mount below it cannot be a lower
//! layer, so it is *split*: it is rebuilt in memory, and each of its entries is shown separately.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use nix::sys::stat::{Mode, SFlag, mknod};
use nix::sys::statvfs::{FsFlags, statvfs};

use crate::mounts::{MountTable, bind, bind_read_only, failed, mount_overlay};
use crate::ownership::{Ownership, is_writable};
use crate::places::writable_places;

/// A split directory with more entries, such as the store of a container engine, is read-only unless the run needs it.
const MAX_SPLIT_ENTRIES: usize = 256;
/// A file that no overlay can serve is copied up to this size, and read-only beyond it. Every run repeats the copy.
const MAX_COPIED_BYTES: u64 = 64 << 20;
/// The number of entries of a foreign project that are made writable, from its top.
const MAX_ADOPTED_ENTRIES: usize = 5_000;

/// A directory of the view.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    /// Its path as programs see it.
    pub(crate) seen: PathBuf,
    /// The existing directory on which it is mounted.
    pub(crate) point: PathBuf,
    /// The machine's directories that provide its files, the first on top. They have no links in their paths.
    pub(crate) sources: Vec<PathBuf>,
}

impl Directory {
    fn child(&self, relative: &Path) -> Directory {
        let mut sources: Vec<PathBuf> = self.sources.iter().map(|source| source.join(relative)).collect();
        sources.retain(|source| source.symlink_metadata().is_ok_and(|file| file.is_dir()));
        Directory { seen: self.seen.join(relative), point: self.point.join(relative), sources }
    }

    /// The topmost source's file at a relative path.
    fn original(&self, relative: &Path) -> Option<PathBuf> {
        self.sources.iter().map(|source| source.join(relative)).find(|path| path.symlink_metadata().is_ok())
    }

    /// Those of `paths` that lie inside this directory, relative to it.
    fn inside<'a>(&'a self, paths: &'a BTreeSet<PathBuf>) -> impl Iterator<Item = &'a Path> {
        let relative = paths.iter().filter_map(|path| path.strip_prefix(&self.seen).ok());
        relative.filter(|path| !path.as_os_str().is_empty())
    }
}

/// Mounts the directories of one view.
pub(crate) struct Tree {
    mounts: MountTable,
    ownership: Ownership,
    /// The machine's directories that the run is known to use.
    named: Vec<PathBuf>,
    places: BTreeSet<PathBuf>,
    /// Holds the writable layers.
    layers: PathBuf,
    layer_count: usize,
    /// The paths that programs do not see.
    pub(crate) hidden: BTreeSet<PathBuf>,
    /// The paths that must be directories, because other mounts will cover them. Their own contents do not matter.
    pub(crate) covered: BTreeSet<PathBuf>,
    /// The machine's directories of the user's project.
    projects: Vec<PathBuf>,
}

impl Tree {
    pub(crate) fn new(
        mounts: MountTable,
        named: Vec<PathBuf>,
        projects: Vec<PathBuf>,
        layers: PathBuf,
    ) -> io::Result<Tree> {
        let ownership = Ownership::current()?;
        let mut places = writable_places(&named, ownership, &mounts);
        for project in projects.iter().filter(|project| places.contains(*project)).collect::<Vec<_>>() {
            if project.metadata().is_ok_and(|file| ownership.is_foreign(&file) && file.mode() & libc::S_ISVTX == 0) {
                // It is adopted as a whole.
                places.retain(|place| place == project || !place.starts_with(project));
            }
        }
        let (hidden, covered) = Default::default();
        Ok(Tree { mounts, ownership, named, places, layers, layer_count: 0, hidden, covered, projects })
    }

    /// Mounts a directory and everything below it.
    pub(crate) fn show(&mut self, directory: &Directory) -> io::Result<()> {
        let Some(top) = directory.sources.first() else { return self.show_in_memory(directory) };
        if self.mounts.is_automatic(top) {
            return self.show_read_only(directory);
        }
        let mounts = self.mounts_below(directory);
        let has_needed_mount = mounts.iter().any(|mount| !self.is_covered(directory, mount));
        let is_read_only = statvfs(top).is_ok_and(|disk| disk.flags().contains(FsFlags::ST_RDONLY));
        let is_changed = directory.sources.len() > 1 || directory.inside(&self.covered).next().is_some();
        // Some file systems, such as FAT, cannot be a lower layer at all.
        if !has_needed_mount && (!is_read_only || is_changed) && self.show_as_overlay(directory).is_ok() {
            return self.show_places(directory);
        }
        let entries = if mounts.is_empty() && !is_changed { None } else { list(&directory.sources).ok() };
        match entries {
            Some(entries) if entries.len() <= MAX_SPLIT_ENTRIES || is_changed || self.is_needed(top) => {
                self.show_entries(directory, entries)
            }
            _ => self.show_read_only(directory),
        }
    }

    /// Rebuilds a directory in memory, even if an overlay could serve it.
    pub(crate) fn show_in_memory(&mut self, directory: &Directory) -> io::Result<()> {
        self.show_entries(directory, list(&directory.sources)?)
    }

    fn is_needed(&self, source: &Path) -> bool {
        self.named.iter().any(|path| path.starts_with(source))
    }

    /// Whether a path is inside a part of `directory` that another mount will cover.
    fn is_covered(&self, directory: &Directory, relative: &Path) -> bool {
        directory.inside(&self.covered).any(|covered| relative.starts_with(covered))
    }

    /// The mount points inside a directory, relative to it.
    fn mounts_below(&self, directory: &Directory) -> Vec<PathBuf> {
        let mut points = Vec::new();
        for source in &directory.sources {
            points.extend(self.mounts.below(source).filter_map(|point| Some(point.strip_prefix(source).ok()?.into())));
        }
        points
    }

    /// The outermost writable places inside a directory, relative to it.
    fn places_in(&self, directory: &Directory) -> Vec<PathBuf> {
        let mut outermost: Vec<PathBuf> = Vec::new();
        for source in &directory.sources {
            for place in self.places.iter().filter_map(|place| place.strip_prefix(source).ok()) {
                let is_inner = outermost.iter().any(|outer| place.starts_with(outer));
                let is_hidden = directory.inside(&self.hidden).any(|hidden| place.starts_with(hidden));
                if !place.as_os_str().is_empty() && !is_inner && !is_hidden && !self.is_covered(directory, place) {
                    outermost.push(place.into());
                }
            }
        }
        outermost
    }

    fn show_places(&mut self, directory: &Directory) -> io::Result<()> {
        for place in self.places_in(directory) {
            self.show_unless_removed(&directory.child(&place))?;
        }
        Ok(())
    }

    /// Other programs of the machine may remove a directory at any time.
    fn show_unless_removed(&mut self, directory: &Directory) -> io::Result<()> {
        if directory.sources.is_empty() {
            return Ok(());
        }
        match self.show(directory) {
            Err(_) if !directory.sources[0].exists() => Ok(()),
            result => result,
        }
    }

    fn show_read_only(&mut self, directory: &Directory) -> io::Result<()> {
        bind_read_only(&directory.sources[0], &directory.point)?;
        self.show_places(directory)
    }

    /// Creates an empty directory for the changes to one directory.
    fn new_layer(&mut self) -> io::Result<PathBuf> {
        self.layer_count += 1;
        let layer = self.layers.join(self.layer_count.to_string());
        fs::create_dir(&layer)?;
        Ok(layer)
    }

    fn show_as_overlay(&mut self, directory: &Directory) -> io::Result<()> {
        let upper = self.new_layer()?;
        // The root of an overlay shows the attributes of its upper layer.
        self.ownership.copy_attributes(&directory.sources[0], &upper)?;
        let places = self.places_in(directory);
        let is_own = |path: &&Path| !places.iter().any(|place| path.starts_with(place));
        for covered in directory.inside(&self.covered).filter(is_own) {
            let is_directory = |path: PathBuf| path.canonicalize().is_ok_and(|real| real == path && real.is_dir());
            if !directory.original(covered).is_some_and(is_directory) {
                self.create_directories(directory, covered, &upper)?;
            }
        }
        for hidden in directory.inside(&self.hidden).filter(is_own) {
            let parent = hidden.parent().unwrap_or(hidden);
            if directory.original(hidden).is_some() && !self.is_covered(directory, hidden) {
                self.create_directories(directory, parent, &upper)?;
                // This is a whiteout.
                mknod(&upper.join(hidden), SFlag::S_IFCHR, Mode::empty(), 0)?;
            }
        }
        self.adopt_foreign_project(directory, &upper)?;
        mount_overlay(&directory.sources, &upper, &directory.point)
    }

    /// Creates a path of `directory` below `copy`. The parts that the machine has get their attributes.
    fn create_directories(&self, directory: &Directory, relative: &Path, copy: &Path) -> io::Result<()> {
        fs::create_dir_all(copy.join(relative))?;
        for part in relative.ancestors().filter(|part| !part.as_os_str().is_empty()) {
            if let Some(original) = directory.original(part).filter(|original| original.is_dir()) {
                self.ownership.copy_attributes(&original, &copy.join(part))?;
            }
        }
        Ok(())
    }

    /// Does the work of overlayfs in advance for a project that belongs to another user or group, as a shared checkout does.
    fn adopt_foreign_project(&self, directory: &Directory, upper: &Path) -> io::Result<()> {
        let project = &directory.sources[0];
        let is_foreign = |file: &Metadata| self.ownership.is_foreign(file);
        if !self.projects.contains(project) || !is_foreign(&project.metadata()?) {
            return Ok(());
        }
        let mut pending = VecDeque::from([PathBuf::new()]);
        let mut entries = 0;
        let mut bytes = 0;
        while let Some(parent) = pending.pop_front()
            && entries < MAX_ADOPTED_ENTRIES
        {
            for (name, (original, file)) in list(&[project.join(&parent)]).unwrap_or_default() {
                let relative = parent.join(&name);
                let copy = upper.join(&parent).join(&name);
                let is_whiteout = copy.symlink_metadata().is_ok_and(|existing| !existing.is_dir());
                if is_whiteout || !is_foreign(&file) || !is_writable(&original) {
                    continue;
                }
                entries += 1;
                if file.is_dir() {
                    self.create_directories(directory, &relative, upper)?;
                    pending.push_back(relative);
                } else if file.is_file() && bytes + file.len() <= MAX_COPIED_BYTES {
                    bytes += file.len();
                    // A file that cannot be read stays in the lower layer.
                    let _ = self.copy_file(&original, &copy);
                }
            }
        }
        Ok(())
    }

    fn copy_file(&self, original: &Path, copy: &Path) -> io::Result<()> {
        io::copy(&mut File::open(original)?, &mut File::create_new(copy)?)?;
        self.ownership.copy_attributes(original, copy)
    }

    fn show_entries(&mut self, directory: &Directory, entries: Entries) -> io::Result<()> {
        let memory = self.new_layer()?;
        if let Some(top) = directory.sources.first() {
            self.ownership.copy_attributes(top, &memory)?;
        }
        bind(&memory, &directory.point)?;
        let is_directory_writable = directory.sources.first().is_some_and(|top| is_writable(top));
        let covered: Vec<PathBuf> = directory.inside(&self.covered).map(Path::to_owned).collect();
        for path in &covered {
            self.create_directories(directory, path, &directory.point)?;
        }
        for (name, (original, file)) in entries {
            let seen = directory.seen.join(&name);
            let point = directory.point.join(&name);
            let leads_to_covered = covered.iter().any(|path| path.starts_with(&name));
            if self.covered.contains(&seen) || self.hidden.contains(&seen) || leads_to_covered && !file.is_dir() {
                continue;
            }
            if file.is_dir() {
                fs::create_dir_all(&point)?;
                self.show_unless_removed(&directory.child(name.as_ref()))?;
            } else if file.is_symlink() {
                symlink(original.read_link()?, &point)?;
            } else if file.is_file() {
                let may_change = is_directory_writable || is_writable(&original);
                if may_change && file.len() <= MAX_COPIED_BYTES && self.copy_file(&original, &point).is_ok() {
                    continue;
                }
                File::create(&point)?;
                if let Err(error) = bind_read_only(&original, &point)
                    && original.exists()
                {
                    return Err(error);
                }
            }
            // Sockets and pipes lead to the machine's own processes, so they are left out.
        }
        Ok(())
    }
}

/// The path and the status of each name in a directory.
type Entries = BTreeMap<OsString, (PathBuf, Metadata)>;

/// The entries of layered directories. An upper layer hides the same name in a lower one.
fn list(sources: &[PathBuf]) -> io::Result<Entries> {
    let mut entries = Entries::new();
    for source in sources.iter().rev() {
        for entry in fs::read_dir(source).map_err(failed(source))?.flatten() {
            // The user cannot see the status of another user's FUSE mount either.
            if let Ok(file) = entry.metadata() {
                entries.insert(entry.file_name(), (entry.path(), file));
            }
        }
    }
    Ok(entries)
}
