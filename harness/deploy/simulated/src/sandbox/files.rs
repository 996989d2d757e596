//! Provides the sources of containers' mounts to the simulation, and copies the results out of it.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::Path;

use duress_containers::{Layers, prepare_layers};
use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

use super::relocate::RelocatedScenario;
use super::root::{self, MOUNT_LAYERS, SPARE_LAYER, sorted_entries, staged};

/// Binds the sources of bind mounts, and prepares their layers without the directory of runs, which holds `run`.
pub(super) fn stage_mounts(scenario: &RelocatedScenario, run: &Path) -> io::Result<()> {
    if !scenario.sources.is_empty() {
        let spare = run.join(duress_containers::HostDirectory::SPARE);
        fs::create_dir_all(&spare)?;
        fs::create_dir(staged(SPARE_LAYER))?;
        duress_view::bind(&spare, &staged(SPARE_LAYER))?;
    }
    for (path, original) in scenario.mounts.iter().filter(|(_, original)| original.exists()) {
        root::bind_read_only(original, path)?;
    }
    for (path, original) in &scenario.sources {
        prepare_layers(original, run, &Layers::place(&staged(MOUNT_LAYERS), path))
            .map_err(|error| io::Error::other(format!("cannot mount {}: {error}", original.display())))?;
    }
    Ok(())
}

/// Copies a tree without its pipes and sockets, in the order of names. Existing files are kept, and symbolic links are not
/// followed.
pub(super) fn copy_tree(source: &Path, target: &Path) -> io::Result<()> {
    let mut pending = vec![(source.to_owned(), target.to_owned())];
    while let Some((source, target)) = pending.pop() {
        for entry in sorted_entries(&source)? {
            let file = entry.symlink_metadata()?;
            let copy = target.join(entry.file_name().unwrap_or_default());
            if file.is_dir() {
                fs::create_dir_all(&copy)?;
                pending.push((entry, copy));
            } else if copy.symlink_metadata().is_ok() {
                continue;
            } else if file.is_symlink() {
                symlink(entry.read_link()?, copy)?;
            } else if file.is_file() {
                copy_sparse(&entry, &copy)?;
            }
        }
    }
    Ok(())
}

/// Copies a file and keeps its mode and holes. Databases preallocate logs that are far larger than their contents.
fn copy_sparse(source: &Path, target: &Path) -> io::Result<()> {
    let mut source = File::open(source)?;
    let mode = source.metadata()?.permissions().mode() & 0o777;
    let mut target = File::options().write(true).create_new(true).mode(mode).open(target)?;
    let mut end = 0;
    loop {
        let start = match lseek(&source, end, Whence::SeekData) {
            Err(Errno::ENXIO) => return target.set_len(source.metadata()?.len()),
            start => start?,
        };
        end = lseek(&source, start, Whence::SeekHole)?;
        source.seek(SeekFrom::Start(start as u64))?;
        target.seek(SeekFrom::Start(start as u64))?;
        io::copy(&mut (&source).take((end - start) as u64), &mut target)?;
    }
}
