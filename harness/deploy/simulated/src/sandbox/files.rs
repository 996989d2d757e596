//! Copies the scenario's files into the simulation, and the results out of it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use duress_program_sim_api::{RelocatedFile, RelocatedScenario};
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::unistd::{Whence, lseek};

use super::root::{self, BASE, EXECUTABLE, IMAGE_CACHE, MASKS, SPARE_LAYER, sorted_entries, staged};

/// The mount point of the project's original directory.
const ORIGINAL: &str = "/duress/original";
/// The layers over the directory of a project's tests.
const TEST_LAYERS: &str = "/duress/test-layers";
/// The bound on the copy of one bind mount. The `compose` target applies its own, lower limit afterwards.
const MAX_MOUNT_BYTES: u64 = 128 << 20;

/// The absolute paths in a scenario and in its text files.
pub(super) fn named_paths(scenario: &RelocatedScenario) -> BTreeSet<PathBuf> {
    let texts = scenario.files.values().filter_map(|file| std::str::from_utf8(&file.bytes).ok());
    let paths = texts.chain([scenario.yaml.as_str()]).flat_map(|text| duress_local::absolute_paths(text.as_ref()));
    // The scripts of a virtual environment name its original path.
    paths.chain(scenario.test_directory.iter().map(|(_, original)| original.clone())).collect()
}

/// Writes the scenario's files, and links the files next to them, which a program may load without naming them.
pub(super) fn stage(scenario: &RelocatedScenario) -> io::Result<()> {
    for (path, file) in &scenario.files {
        let path = staged(path);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(&path, &file.bytes)?;
        fs::set_permissions(&path, Permissions::from_mode(if file.is_executable { 0o755 } else { 0o644 }))?;
    }
    scenario.directories.keys().try_for_each(|directory| fs::create_dir_all(staged(directory)))?;
    let Some(project) = project(scenario).filter(|project| project.is_dir()) else { return Ok(()) };
    root::bind(project, ORIGINAL.as_ref())?;
    for (directory, original) in &scenario.directories {
        // Python lists the directories that it imports from, so any unrelated file there would change the run.
        let is_listed = scenario.files.iter().any(|(path, file)| path.starts_with(directory) && is_python(file));
        for entry in sorted_entries(original).unwrap_or_default() {
            let (Some(name), Ok(relative)) = (entry.file_name(), entry.strip_prefix(project)) else { continue };
            let link = staged(directory.join(name));
            if !link.exists() && (!is_listed || is_library(&entry)) {
                symlink(Path::new(ORIGINAL).join(relative), link)?;
            }
        }
    }
    Ok(())
}

/// Copies or binds the sources of bind mounts, without the directory of runs that holds `run`.
pub(super) fn stage_mounts(scenario: &RelocatedScenario, run: &Path) -> io::Result<()> {
    if !scenario.layered.is_empty() {
        let spare = run.join(duress_containers::HostDirectory::SPARE);
        fs::create_dir_all(&spare)?;
        root::bind(&spare, SPARE_LAYER.as_ref())?;
    }
    for (path, original) in &scenario.mounts {
        if scenario.layered.iter().any(|inner| inner.starts_with(path)) {
            stage_layers(scenario, path, original, run)?;
            continue;
        }
        let (Ok(original), path, mut bytes) = (original.canonicalize(), staged(path), 0) else { continue };
        let mut is_wanted = |entry: &Path| {
            bytes += entry.symlink_metadata()?.len().max(4096);
            match bytes > MAX_MOUNT_BYTES {
                true => Err(io::Error::other(format!(
                    "{} is too large to mount; put it into the image",
                    original.display()
                ))),
                false => Ok(!run.starts_with(entry) && !entry.ends_with("duress-runs")),
            }
        };
        if original.is_dir() {
            fs::create_dir_all(&path).and_then(|()| copy_tree(&original, &path, &mut is_wanted))?;
        } else if is_wanted(&original)? {
            path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| copy_sparse(&original, &path))?;
        }
    }
    Ok(())
}

/// Mounts `original` at `path` below a layer in memory, so that the caches and reports of tests cannot change later runs.
pub(super) fn stage_test_directory(path: &Path, original: &Path, run: &Path) -> io::Result<()> {
    let [mask, upper, work] = ["mask", "upper", "work"].map(|name| staged(TEST_LAYERS).join(name));
    root::mount_tmpfs(TEST_LAYERS, "mode=755")?;
    duress_containers::create_mask(original, run, &mask)?;
    for directory in [&upper, &work, &staged(path)] {
        fs::create_dir_all(directory)?;
    }
    // The options cannot hold every path.
    let lower = File::open(original)?;
    let options = format!(
        "lowerdir={}:/proc/self/fd/{},upperdir={},workdir={},userxattr,xino=on,index=off",
        mask.display(),
        lower.as_raw_fd(),
        upper.display(),
        work.display()
    );
    Ok(mount(Some("overlay"), &staged(path), Some("overlay"), MsFlags::MS_NOSUID, Some(options.as_str()))?)
}

/// Binds `original` at `path`, and creates the mask of each layered directory in it.
fn stage_layers(scenario: &RelocatedScenario, path: &Path, original: &Path, run: &Path) -> io::Result<()> {
    root::bind(original, path)?;
    for layered in &scenario.layered {
        let Ok(inside) = layered.strip_prefix(path) else { continue };
        let mask = staged(MASKS).join(layered.strip_prefix("/").unwrap_or(layered));
        duress_containers::create_mask(&original.join(inside), run, &mask)?;
    }
    Ok(())
}

/// The original directory that contains all others.
fn project(scenario: &RelocatedScenario) -> Option<&PathBuf> {
    scenario.directories.values().next()
}

fn is_python(file: &RelocatedFile) -> bool {
    let interpreter = file.bytes.strip_prefix(b"#!").and_then(|rest| rest.split(|byte| *byte == b'\n').next());
    file.original.extension().is_some_and(|extension| extension == "py")
        || interpreter.is_some_and(|line| String::from_utf8_lossy(line).contains("python"))
}

fn is_library(path: &Path) -> bool {
    path.ends_with("node_modules") || matches!(path.extension().and_then(OsStr::to_str), Some("class" | "jar" | "so"))
}

/// The machine's path for a path of the simulation. `None` for a file that the run itself created.
pub(super) fn on_machine(scenario: &RelocatedScenario, system: &Path, path: &Path) -> Option<PathBuf> {
    if path == Path::new(EXECUTABLE) {
        std::env::current_exe().ok()
    } else if let Ok(relative) = path.strip_prefix(ORIGINAL) {
        Some(project(scenario)?.join(relative))
    } else if let Ok(relative) = path.strip_prefix(IMAGE_CACHE) {
        Some(duress_containers::cache_directory().ok()?.join(relative))
    } else if let Some((checkout, original)) = &scenario.test_directory
        && let Ok(relative) = path.strip_prefix(checkout)
    {
        Some(original.join(relative)).filter(|file| file.exists())
    } else if path.starts_with(BASE) {
        scenario.files.get(path).map(|file| file.original.clone())
    } else {
        Some(system.join(path.strip_prefix("/").ok()?))
    }
}

/// Copies a tree without its pipes and sockets, in the order of names. Existing files are kept, and symbolic links are not
/// followed.
pub(super) fn copy_tree(
    source: &Path,
    target: &Path,
    is_wanted: &mut dyn FnMut(&Path) -> io::Result<bool>,
) -> io::Result<()> {
    let mut pending = vec![(source.to_owned(), target.to_owned())];
    while let Some((source, target)) = pending.pop() {
        for entry in sorted_entries(&source)? {
            let (file, copy) = (entry.symlink_metadata()?, target.join(entry.file_name().unwrap_or_default()));
            if !is_wanted(&entry)? {
                continue;
            } else if file.is_dir() {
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
