//! The file system of a simulation: the view of the machine, with the run's files below `/duress`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use duress_containers::{UnpackedImage, run_outputs};
use duress_deploy_api::guest::paths;
use duress_deploy_api::view::ViewSpec;
pub use duress_program_sim_api::RUN_DIRECTORY;
pub(super) use duress_view::staged;
use duress_view::{SPARE_LAYERS, View};
use nix::mount::{MsFlags, mount};

/// The directory of everything that belongs to the simulation.
pub(crate) const BASE: &str = "/duress";
/// This executable, as simulated programs see it.
pub const EXECUTABLE: &str = "/duress/bin/duress";
/// The cache of container images, in a run that has any.
pub(crate) const IMAGE_CACHE: &str = "/duress/cache";
/// The prepared layers of the files and directories that containers mount.
pub(crate) const MOUNT_LAYERS: &str = "/duress/layers";
/// A directory on the real disk for the changes to those directories, which tmpfs cannot hold before Linux 6.6.
pub(crate) const SPARE_LAYER: &str = "/duress/spare-layer";

/// Directories with sockets of name services outside the simulation. A failed connection would take other calls than a
/// missing socket does.
const NAME_SERVICES: [&str; 3] = ["/run/nscd", "/run/systemd/userdb", "/var/lib/sss/pipes"];
/// The loader maps its cache before any library, so the size of that file decides the addresses of all of them.
const LIBRARY_CACHE_BYTES: u64 = 512 << 10;
pub(super) const NONE: Option<&str> = None;

/// Creates the root for the run in `directory`. Returns the paths that programs do not see.
pub(super) fn create(spec: &ViewSpec, directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut hidden = outputs_of_runs(spec, directory)?;
    hidden.extend(NAME_SERVICES.map(PathBuf::from));
    // The image cache has added two of these to the files of a standalone bundle.
    hidden.extend([BASE.into(), paths::ROOT.into(), Path::new("/").join(UnpackedImage::MARKER)]);
    View { spec, hidden: hidden.clone(), spare: Some(directory.join(SPARE_LAYERS)) }.mount()?;

    mount_tmpfs(RUN_DIRECTORY, "mode=755")?;
    if std::env::current_exe().and_then(|executable| bind_read_only(&executable, EXECUTABLE.as_ref())).is_err() {
        // The file has been replaced since this process started.
        fs::copy("/proc/self/exe", staged(EXECUTABLE))?;
    }
    // Lookups that /etc/hosts does not answer are refused at once.
    cover("/etc/resolv.conf", b"nameserver 127.0.0.1\n", 0)?;
    if let Ok(cache) = fs::read(spec.surroundings.on_machine("/etc/ld.so.cache".as_ref())) {
        cover("/etc/ld.so.cache", &cache, LIBRARY_CACHE_BYTES)?;
    }
    Ok(hidden)
}

/// The directories of runs in the project. They grow with every run, so no two runs would see the same files.
fn outputs_of_runs(spec: &ViewSpec, directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let surroundings = &spec.surroundings;
    let layers = surroundings.directories.values().flatten();
    let mut outputs = BTreeSet::new();
    for source in spec.projects.iter().chain(layers).cloned().chain(std::env::current_dir()) {
        let inside = if source.is_dir() { run_outputs(&source, directory)? } else { Vec::new() };
        outputs.extend(inside.iter().map(|output| surroundings.seen(&source.join(output))));
    }
    let needed: Vec<PathBuf> = spec.projects.iter().chain(&spec.keep).map(|path| surroundings.seen(path)).collect();
    outputs.retain(|output| !needed.iter().any(|path| path.starts_with(output)));
    Ok(outputs)
}

/// Hides a file behind one with these contents, which zeros extend to `min_length` bytes.
fn cover(file: &str, contents: &[u8], min_length: u64) -> io::Result<()> {
    let substitute = staged(RUN_DIRECTORY).join("substitute");
    fs::write(&substitute, contents)?;
    let opened = File::options().write(true).open(&substitute)?;
    opened.set_len(min_length.max(contents.len() as u64))?;
    // Programs see the time, so it must be the same in every run.
    opened.set_modified(UNIX_EPOCH)?;
    duress_view::cover_file(&substitute, file.as_ref())?;
    fs::remove_file(substitute)
}

/// Moves the calling process, the first of its PID namespace, into the root. `cover_kernel` hides parts of its `/proc`.
pub(super) fn enter(cover_kernel: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    duress_view::enter_root(|| {
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
        mount(Some("proc"), &staged("/proc"), Some("proc"), flags, NONE)?;
        cover_kernel()
    })
}

/// Makes the machine's file or directory `source` readable at `target`, which lies below [`BASE`].
pub(super) fn bind_read_only(source: &Path, target: &Path) -> io::Result<()> {
    let point = staged(target);
    if source.is_dir() {
        fs::create_dir_all(&point)?;
    } else {
        point.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::create_new(&point)?;
    }
    duress_view::bind_read_only(source, &point)
}

pub(super) fn mount_tmpfs(target: &str, options: &str) -> io::Result<()> {
    fs::create_dir_all(staged(target))?;
    duress_view::mount_tmpfs(&staged(target), options)
}

pub(super) fn sorted_entries(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}
