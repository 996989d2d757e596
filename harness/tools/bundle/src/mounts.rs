//! Decides which directories of the recipient's machine the programs of a bundle see, and at which paths.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use duress_engine::project::is_dependency_directory;
use duress_engine::{Engine, Failure};

use crate::home;
use crate::layout::{HOME_FOLDER, Layout, PROJECT_FOLDER, SYSTEM_FOLDER, is_plain};

/// The layer of an unpacked bundle that has the mount points of the dependencies.
const MOUNT_POINTS: &str = "mount-points";

/// The layers for each path that programs see.
pub(crate) type Directories = BTreeMap<PathBuf, Vec<PathBuf>>;

/// Shows the folders of a bundle that is unpacked in `root` at their recorded paths.
pub(crate) fn show_folders(layout: &Layout, root: &Path, directories: &mut Directories) {
    for (folder, seen) in &layout.folders {
        if folder != SYSTEM_FOLDER && seen.is_absolute() && seen.parent().is_some() {
            directories.entry(seen.clone()).or_default().push(root.join(folder));
        }
    }
}

/// Takes the project's dependencies from the first of the `candidates` that has them. `has_containers` says whether
/// containers may mount the project.
pub(crate) fn show_dependencies(
    engine: &Engine,
    layout: &Layout,
    root: &Path,
    has_containers: bool,
    candidates: impl Iterator<Item = PathBuf>,
    directories: &mut Directories,
) -> Result<(), Failure> {
    let Some(seen) = layout.folders.get(PROJECT_FOLDER) else { return Ok(()) };
    let candidates: Vec<PathBuf> = candidates.chain([seen.clone()]).collect();
    for relative in layout.dependencies.iter().filter(|relative| is_plain(relative)) {
        // The bundle must not get any other directory in this way.
        let mut found = candidates.iter().filter_map(|checkout| checkout.join(relative).canonicalize().ok());
        let Some(own) = found.find(|own| is_dependency_directory(own) && !home::is_within(own)) else {
            let problem =
                format!("the bundle takes {} from your checkout, and this directory has none", relative.display());
            let remedy = "install the project's dependencies, or ask for a bundle that was made with --standalone";
            // Only a simulation shows that the dependencies were used.
            if layout.runtimes.is_some() {
                return Err(Failure::Usage(format!("{problem}; {remedy}")));
            }
            engine.warn(&format!("warning: {problem}"));
            continue;
        };
        // The scripts of a virtual environment name its real path.
        directories.insert(own.clone(), vec![own.clone()]);
        if has_containers {
            // A container gets the unpacked directory itself, and none of the view's mounts.
            let copy = root.join(PROJECT_FOLDER).join(relative);
            let copied = create_parents(root, &copy).and_then(|()| link_tree(&own, &copy));
            copied.map_err(|error| Failure::infrastructure(&format!("cannot copy {}", own.display()), error))?;
            continue;
        }
        // The link serves the checks before the run. Programs see a mount instead, which needs a directory above the link.
        let link = root.join(PROJECT_FOLDER).join(relative);
        let points = root.join(MOUNT_POINTS);
        let linked = fs::create_dir_all(points.join(relative))
            .and_then(|()| create_parents(root, &link))
            .and_then(|()| symlink(&own, &link));
        linked.map_err(|error| Failure::infrastructure(&format!("cannot link {}", link.display()), error))?;
        let layers = directories.entry(seen.clone()).or_default();
        if !layers.contains(&points) {
            layers.insert(0, points);
        }
        directories.insert(seen.join(relative), vec![own]);
    }
    Ok(())
}

/// Creates the parents of a path below `root`, unless one of the bundle's own links leads elsewhere.
fn create_parents(root: &Path, path: &Path) -> io::Result<()> {
    if path.ancestors().take_while(|path| *path != root).any(Path::is_symlink) {
        return Err(io::Error::other("the bundle has a link there"));
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

/// Copies a tree to a new directory. Its files are hard links where that is possible, because no program can change them.
fn link_tree(source: &Path, target: &Path) -> io::Result<()> {
    let mut pending = vec![(source.to_owned(), target.to_owned())];
    while let Some((source, target)) = pending.pop() {
        fs::create_dir(&target)?;
        for entry in fs::read_dir(source)? {
            let entry = entry?;
            let original = entry.path();
            let copy = target.join(entry.file_name());
            let kind = entry.file_type()?;
            if kind.is_dir() {
                pending.push((original, copy));
            } else if kind.is_symlink() {
                symlink(original.read_link()?, copy)?;
            } else if kind.is_file() && fs::hard_link(&original, &copy).is_err() {
                fs::copy(&original, &copy)?;
            }
        }
    }
    Ok(())
}

/// Hides the recipient's home directory, apart from the runtimes in it. Those also appear in the `recorded` one.
pub(crate) fn show_home(layout: &Layout, recorded: Option<&Path>, directories: &mut Directories) {
    let packed = layout.folders.get(HOME_FOLDER).map(PathBuf::as_path);
    let own = home::own();
    let layers = packed.and_then(|packed| directories.get(packed)).cloned().unwrap_or_default();
    for home in [recorded, own.as_deref()].into_iter().flatten() {
        // `HOME` may have been a link to the packed directory.
        directories
            .entry(home.into())
            .or_insert_with(|| if Some(home) == recorded { layers.clone() } else { Vec::new() });
    }
    let is_used = |runtime: &&str| layout.runtimes.as_ref().is_none_or(|used| used.contains(*runtime));
    // The interpreter of the recipient's virtual environment can be in any of them.
    for runtime in home::RUNTIMES.into_iter().filter(|runtime| is_used(runtime) || !layout.dependencies.is_empty()) {
        let Some(source) = own.as_ref().map(|own| own.join(runtime)).filter(|source| source.is_dir()) else { continue };
        for home in [packed, recorded, own.as_deref()].into_iter().flatten() {
            directories.insert(home.join(runtime), vec![source.clone()]);
        }
    }
}
