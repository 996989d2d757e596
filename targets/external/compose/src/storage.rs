//! Decides where each mount of a node is stored, and packs the host's files for the container.
//!
//! Storage that one node writes is on that node's disk, where disk faults apply. Storage that several nodes use, and
//! at least one writes, is on a volume that all containers share. Host files are copied or [layered](crate::layered),
//! and never written back.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use duress_containers::HostDirectory;
use duress_core::seed::Seed;

use crate::container::{Backing, Mounted, SHARED, VolumeSeed, disk_name};
use crate::layered::{MAX_COPY_BYTES, MAX_COPY_ENTRIES, RUNS};
use crate::layout::ComposeLayout;
use crate::model::{Mount, Source};

/// The limit on the layered directories of a project. The simulator has a table of their devices.
const MAX_LAYERED: usize = 128;

/// Storage that several mounts may refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Store<'a> {
    Volume(&'a str),
    Host(&'a Path),
}

#[derive(Default)]
struct Usage {
    nodes: BTreeSet<usize>,
    writable: bool,
}

impl Usage {
    fn is_shared(&self) -> bool {
        self.writable && self.nodes.len() > 1
    }
}

/// The store of a mount of `node`. A host path inside a directory that another service writes belongs to that directory.
fn store<'a>(layout: &'a ComposeLayout, node: usize, mount: &'a Mount) -> Option<Store<'a>> {
    match &mount.source {
        Source::Volume { name, .. } => name.as_deref().map(Store::Volume),
        Source::Bind { path, .. } => {
            let others =
                (0..layout.nodes.len()).filter(|other| layout.nodes[*other].service != layout.nodes[node].service);
            let enclosing =
                others.flat_map(|other| &layout.service(other).mounts).filter_map(|other| match &other.source {
                    Source::Bind { path: outer, .. } if !other.read_only && path.starts_with(outer) => Some(outer),
                    _ => None,
                });
            Some(Store::Host(enclosing.min().unwrap_or(path)))
        }
        Source::Tmpfs(_) | Source::Content { .. } => None,
    }
}

/// The usage of every store. A single host file is private to each node, and counts as never written.
fn usages(layout: &ComposeLayout) -> BTreeMap<Store<'_>, Usage> {
    let mut usages = BTreeMap::<Store<'_>, Usage>::new();
    for node in 0..layout.nodes.len() {
        for mount in &layout.service(node).mounts {
            let Some(store) = store(layout, node, mount) else { continue };
            let usage = usages.entry(store).or_default();
            usage.nodes.insert(node);
            usage.writable |= !mount.read_only && !matches!(store, Store::Host(path) if path.is_file());
        }
    }
    usages
}

/// The number of a host directory, if it is layered.
fn layer_number(layout: &ComposeLayout, root: &Path) -> Option<usize> {
    layout.project.layered.iter().position(|layered| layered == root)
}

/// The layered directories that a node mounts, by their numbers.
pub(crate) fn host_directories(layout: &ComposeLayout, node: usize) -> BTreeMap<usize, PathBuf> {
    let mut directories = BTreeMap::new();
    for mount in &layout.service(node).mounts {
        if let Some(Store::Host(root)) = store(layout, node, mount)
            && let Some(number) = layer_number(layout, root)
        {
            directories.insert(number, root.to_owned());
        }
    }
    directories
}

/// A warning about the storage that disk faults cannot reach.
pub(crate) fn warnings(layout: &ComposeLayout) -> Vec<String> {
    let shared = usages(layout).into_iter().filter(|(_, usage)| usage.is_shared()).map(|(store, _)| match store {
        Store::Volume(name) => name.to_owned(),
        Store::Host(path) => duress_compose_file::yaml::shorten(&path.to_string_lossy(), 200),
    });
    let shared = Some(shared.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty());
    shared
        .map(|names| format!("disk faults do not apply to storage that several containers share: {names}"))
        .into_iter()
        .collect()
}

/// Checks that the host has the paths that must exist, and that all of them can be copied.
pub(crate) fn check_sources(layout: &ComposeLayout) -> Result<(), String> {
    if layout.project.layered.len() > MAX_LAYERED {
        return Err(format!("the project mounts more than {MAX_LAYERED} large directories"));
    }
    for service in layout.project.services.iter().filter(|service| service.replicas > 0) {
        for mount in &service.mounts {
            let Source::Bind { path, create } = &mount.source else { continue };
            let may_be_missing = *create && layer_number(layout, path).is_none();
            let problem = match path.metadata() {
                Ok(metadata) if metadata.is_file() || metadata.is_dir() => continue,
                Ok(_) => "it is neither a file nor a directory".to_owned(),
                Err(error) if may_be_missing && error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => error.to_string(),
            };
            return Err(format!("services.{}: cannot mount {path:?}: {problem}", service.name));
        }
    }
    Ok(())
}

/// Plans the mounts of a node whose disk is `disk`, and writes the archives that they start from next to it. The
/// `generated` mounts apply where the service has none of its own.
pub(crate) fn prepare(
    layout: &ComposeLayout,
    node: usize,
    generated: &[Mount],
    disk: &Path,
) -> Result<Vec<Mounted>, String> {
    let (usages, own) = (usages(layout), &layout.service(node).mounts);
    let generated = generated.iter().filter(|mount| own.iter().all(|other| other.target != mount.target));
    let archives = disk.parent().unwrap_or(disk).join("mounts");
    let mut mounts = Vec::new();
    for (index, mount) in own.iter().chain(generated).enumerate() {
        let archive = archives.join(format!("{index}.tar"));
        let store = store(layout, node, mount);
        let usage = store.and_then(|store| usages.iter().enumerate().find(|(_, (known, _))| **known == store));
        let home = if usage.is_some_and(|(_, (_, usage))| usage.is_shared()) { Path::new(SHARED) } else { disk };
        let failed =
            |e| format!("services.{}: cannot prepare {}: {e}", layout.service(node).name, mount.target.display());
        let backing = match (&mount.source, usage) {
            (Source::Tmpfs(options), _) => Backing::Tmpfs(options.clone()),
            (Source::Volume { name, subpath, copy }, _) => Backing::Directory {
                path: home.join(name.clone().unwrap_or_else(|| disk_name(&mount.target))),
                subpath: subpath.clone(),
                seed: if *copy && subpath.as_os_str().is_empty() { VolumeSeed::Image } else { VolumeSeed::Empty },
            },
            (Source::Content { text, uid, gid, mode }, _) => {
                // The text of `/etc/hosts` changes with the node's address.
                let archive = archives.join(format!("{index}-{:016x}.tar", Seed(0).derive(text).0));
                write_archive(&archive, |builder| append_text(builder, text, *uid, *gid, *mode)).map_err(failed)?;
                Backing::Private(archive)
            }
            (Source::Bind { path, .. }, Some((number, (Store::Host(root), usage)))) => {
                let subpath = path.strip_prefix(root).unwrap_or(Path::new("")).into();
                let path = home.join(format!("bind+{number}+{}", root.file_name().unwrap_or_default().display()));
                match layer_number(layout, root) {
                    Some(number) if usage.writable && !usage.is_shared() => {
                        Backing::Layered { number, node: layout.nodes[node].name.to_string(), path, subpath }
                    }
                    Some(number) => {
                        let path = HostDirectory::new(SHARED, number).common();
                        Backing::Directory { path, subpath, seed: VolumeSeed::Empty }
                    }
                    None => {
                        write_archive(&archive, |builder| append_tree(builder, root, disk)).map_err(failed)?;
                        match usage.writable {
                            true => Backing::Directory { path, subpath, seed: VolumeSeed::Archive(archive) },
                            false => Backing::Private(archive),
                        }
                    }
                }
            }
            (Source::Bind { .. }, _) => unreachable!("every bind mount has a host store"),
        };
        mounts.push(Mounted { target: mount.target.clone(), read_only: mount.read_only, backing });
    }
    Ok(mounts)
}

type Builder = tar::Builder<io::BufWriter<File>>;

/// Writes an archive unless an earlier start of the node has. Its top entry is [`VolumeSeed::ARCHIVE_ROOT`].
fn write_archive(path: &Path, fill: impl FnOnce(&mut Builder) -> io::Result<()>) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut builder = Builder::new(io::BufWriter::new(File::create(path)?));
    builder.follow_symlinks(false);
    fill(&mut builder)?;
    io::Write::flush(&mut builder.into_inner()?)
}

fn header(kind: tar::EntryType, size: usize, uid: u32, gid: u32, mode: u32) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size as u64);
    header.set_uid(uid.into());
    header.set_gid(gid.into());
    header.set_mode(mode);
    header
}

fn append_text(builder: &mut Builder, text: &str, uid: u32, gid: u32, mode: u32) -> io::Result<()> {
    builder.append_data(
        &mut header(tar::EntryType::Regular, text.len(), uid, gid, mode),
        VolumeSeed::ARCHIVE_ROOT,
        text.as_bytes(),
    )
}

/// Appends a host file or directory, or an empty directory if there is none. Leaves out sockets, devices and the
/// directory of runs that `disk` is in.
fn append_tree(builder: &mut Builder, root: &Path, disk: &Path) -> io::Result<()> {
    if !root.exists() {
        return builder.append_data(
            &mut header(tar::EntryType::Directory, 0, 0, 0, 0o755),
            VolumeSeed::ARCHIVE_ROOT,
            io::empty(),
        );
    }
    let root = root.canonicalize()?;
    let run = disk.ancestors().skip(1).find_map(|path| path.canonicalize().ok()).unwrap_or_default();
    let (mut pending, mut entries, mut bytes) = (vec![(root.clone(), PathBuf::from(VolumeSeed::ARCHIVE_ROOT))], 0, 0);
    while let Some((path, name)) = pending.pop() {
        let located = |e: io::Error| io::Error::new(e.kind(), format!("{}: {e}", path.display()));
        let metadata = path.symlink_metadata().map_err(located)?;
        let holds_runs = path != root && (run.starts_with(&path) || path.ends_with(RUNS));
        if holds_runs || !(metadata.is_dir() || metadata.is_file() || metadata.is_symlink()) {
            continue;
        }
        if metadata.is_dir() {
            for entry in fs::read_dir(&path).map_err(located)?.take(MAX_COPY_ENTRIES + 1) {
                let entry = entry?;
                pending.push((entry.path(), name.join(entry.file_name())));
                entries += 1;
            }
        } else {
            bytes += metadata.len();
        }
        if entries > MAX_COPY_ENTRIES || bytes > MAX_COPY_BYTES {
            let limit = format!("{MAX_COPY_ENTRIES} files or {} MiB", MAX_COPY_BYTES >> 20);
            let remedy = "only a directory that a Compose file mounts, and not an inline project, can be larger";
            return Err(io::Error::other(format!("{} has more than {limit}; {remedy}", root.display())));
        }
        builder.append_path_with_name(&path, &name).map_err(located)?;
    }
    Ok(())
}
