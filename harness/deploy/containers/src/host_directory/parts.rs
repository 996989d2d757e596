//! Turns the source of a bind mount into lower layers of overlays.
//!
//! Most sources have one part. A file is a part whose layer is its directory. In a user namespace, a directory with a mount
//! below it cannot be a layer, so it is *split*: it is rebuilt in memory, and each subdirectory becomes a part of its own.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use duress_view::{MountTable, bind_read_only};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use serde::{Deserialize, Serialize};

use super::NONE;
use super::mask::{hide, run_outputs};

/// The files of a part, which are read-only.
pub(super) const FILES: &str = "files";
/// The layer above them, which hides the output of runs.
pub(super) const MASK: &str = "mask";
/// The list of a source's parts, as JSON. Each has a directory beside it, which is named after its index.
pub(super) const PARTS: &str = "parts.json";

/// A file that no overlay can serve is copied up to this size, and read-only beyond it. Every run repeats the copy.
const MAX_COPIED_BYTES: u64 = 64 << 20;

/// One mount within a source. It comes after the part that contains it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Part {
    /// Relative to the source, and empty for the first part.
    pub(super) path: OsString,
    pub(super) kind: PartKind,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum PartKind {
    /// [`FILES`] and [`MASK`] are its layers.
    Directory,
    /// The file with this name in [`FILES`].
    File(OsString),
    /// [`FILES`] is the file itself.
    ReadOnlyFile,
}

/// Mounts the layers of `source` in the new directory `layers`, without the output of runs such as the one in `run`. A
/// missing or empty source has no parts.
pub fn prepare_layers(source: &Path, run: &Path, layers: &Path) -> io::Result<()> {
    fs::create_dir_all(layers)?;
    let mut builder = Builder { layers, mounts: MountTable::read()?, parts: Vec::new() };
    match source.canonicalize() {
        Ok(file) if !file.is_dir() => builder.add_file(&file)?,
        Ok(directory) if fs::read_dir(&directory)?.next().is_some() => {
            builder.add_tree(&directory, &run_outputs(&directory, run)?)?;
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    fs::write(layers.join(PARTS), serde_json::to_vec(&builder.parts)?)
}

/// The parts in a directory that [`prepare_layers`] has filled.
pub(super) fn read(layers: &Path) -> io::Result<Vec<Part>> {
    Ok(serde_json::from_slice(&fs::read(layers.join(PARTS))?)?)
}

struct Builder<'a> {
    layers: &'a Path,
    mounts: MountTable,
    parts: Vec<Part>,
}

impl Builder<'_> {
    /// Appends a part, and returns its directory.
    fn push(&mut self, path: &Path, kind: PartKind) -> io::Result<PathBuf> {
        let directory = self.layers.join(self.parts.len().to_string());
        fs::create_dir(&directory)?;
        if kind != PartKind::ReadOnlyFile {
            fs::create_dir(directory.join(FILES))?;
            fs::create_dir(directory.join(MASK))?;
        }
        self.parts.push(Part { path: path.into(), kind });
        Ok(directory)
    }

    fn add_file(&mut self, file: &Path) -> io::Result<()> {
        let parent = file.parent().unwrap_or(file);
        let name = file.file_name().unwrap_or_default();
        let files = self.push("".as_ref(), PartKind::File(name.into()))?.join(FILES);
        let is_mount_point = self.mounts.below(parent).any(|point| point == file);
        if (!is_mount_point && bind_alone(parent, &files)?) || copy(file, &files.join(name))? {
            return Ok(());
        }
        self.add_read_only_file(file, "".as_ref())
    }

    fn add_read_only_file(&mut self, file: &Path, path: &Path) -> io::Result<()> {
        let point = self.push(path, PartKind::ReadOnlyFile)?.join(FILES);
        File::create(&point)?;
        bind_read_only(file, &point)
    }

    /// Adds the parts of the directory `source`, the outer ones first. `hidden` has relative paths.
    fn add_tree(&mut self, source: &Path, hidden: &[PathBuf]) -> io::Result<()> {
        let is_hidden = |path: &Path| hidden.iter().any(|output| path.starts_with(source.join(output)));
        let mut pending = VecDeque::from([PathBuf::new()]);
        while let Some(path) = pending.pop_front() {
            let original = source.join(&path);
            let part = self.push(&path, PartKind::Directory)?;
            let files = part.join(FILES);
            let has_mounts = self.mounts.below(&original).any(|point| !is_hidden(point));
            if !has_mounts && bind_alone(&original, &files)? {
                let inside: Vec<&Path> = hidden.iter().filter_map(|output| output.strip_prefix(&path).ok()).collect();
                hide(&original, &inside, &part.join(MASK))?;
                continue;
            }
            for name in sorted_names(&original)? {
                let entry = original.join(&name);
                let copied = files.join(&name);
                // The user cannot see the status of another user's FUSE mount either.
                let Some(status) = entry.symlink_metadata().ok().filter(|_| !is_hidden(&entry)) else { continue };
                if status.is_dir() {
                    fs::create_dir(copied)?;
                    pending.extend(fs::read_dir(&entry).is_ok().then(|| path.join(&name)));
                } else if status.is_symlink() {
                    symlink(entry.read_link()?, copied)?;
                } else if status.is_file() && !copy(&entry, &copied)? {
                    self.add_read_only_file(&entry, &path.join(&name))?;
                }
            }
            fs::set_permissions(files, original.metadata()?.permissions())?;
        }
        Ok(())
    }
}

fn sorted_names(directory: &Path) -> io::Result<Vec<OsString>> {
    let mut names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// Shows a directory without the mounts below it, and read-only. Returns `false` if the kernel keeps those in place.
fn bind_alone(directory: &Path, point: &Path) -> io::Result<bool> {
    match mount(Some(directory), point, NONE, MsFlags::MS_BIND, NONE) {
        Err(Errno::EINVAL) => return Ok(false),
        result => result?,
    }
    // Otherwise the disks that are later mounted in the run directory would appear here too.
    mount(NONE, point, NONE, MsFlags::MS_PRIVATE, NONE)?;
    // In a user namespace, a remount must repeat each restriction of the original mount.
    let restrictions = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    let flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | restrictions;
    if mount(NONE, point, NONE, flags, NONE).is_err() {
        mount(NONE, point, NONE, flags | MsFlags::MS_NOEXEC, NONE)?;
    }
    Ok(true)
}

/// Copies a file with its mode and time. If it is too large or unreadable, leaves the copy empty and returns `false`.
fn copy(file: &Path, copied: &Path) -> io::Result<bool> {
    let mut target = File::create_new(copied)?;
    let status = file.metadata()?;
    let Some(mut original) = File::open(file).ok().filter(|_| status.len() <= MAX_COPIED_BYTES) else {
        return Ok(false);
    };
    io::copy(&mut original, &mut target)?;
    target.set_permissions(status.permissions())?;
    target.set_modified(status.modified()?)?;
    Ok(true)
}
