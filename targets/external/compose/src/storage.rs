//! Decides where each mount of a node is stored.
//!
//! Storage that one node writes is on that node's disk, where disk faults apply. Storage that several nodes use, and
//! at least one writes, is on a volume that all containers share. The backend provides the files of the host,
//! and never writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use duress_core::seed::Seed;
use duress_deploy_api::container::Release;

use crate::container::{ARCHIVE_ROOT, Backing, Mounted, SHARED, VolumeSeed, disk_name};
use crate::layout::ComposeLayout;
use crate::model::{Mount, Source};

/// The limit on the host directories that only one node writes. The simulator has a table of their devices.
const MAX_PRIVATE_DIRECTORIES: usize = 128;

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

    fn is_private(&self) -> bool {
        self.writable && self.nodes.len() == 1
    }
}

/// The mounts of a node in both releases. A store has the same place and number in both.
fn all_mounts(layout: &ComposeLayout, node: usize) -> impl Iterator<Item = &Mount> {
    let releases = [Release::Current, Release::Previous].into_iter().take(1 + usize::from(layout.has_changed(node)));
    releases.flat_map(move |release| &layout.service_in(release, node).mounts)
}

/// The store of a mount of `node`. A host path inside a directory that another service writes belongs to that directory.
fn store<'a>(layout: &'a ComposeLayout, node: usize, mount: &'a Mount) -> Option<Store<'a>> {
    match &mount.source {
        Source::Volume { name, .. } => name.as_deref().map(Store::Volume),
        Source::Bind { path, .. } => {
            let others =
                (0..layout.nodes.len()).filter(|other| layout.nodes[*other].service != layout.nodes[node].service);
            let enclosing =
                others.flat_map(|other| all_mounts(layout, other)).filter_map(|other| match &other.source {
                    Source::Bind { path: outer, .. } if !other.read_only && path.starts_with(outer) => Some(outer),
                    _ => None,
                });
            Some(Store::Host(enclosing.min().unwrap_or(path)))
        }
        Source::Tmpfs(_) | Source::Content { .. } => None,
    }
}

/// The usage of every store. A single host file is on no disk, and counts as never written.
fn usages(layout: &ComposeLayout) -> BTreeMap<Store<'_>, Usage> {
    let mut usages = BTreeMap::<Store<'_>, Usage>::new();
    for node in 0..layout.nodes.len() {
        for mount in all_mounts(layout, node) {
            let Some(store) = store(layout, node, mount) else { continue };
            let usage = usages.entry(store).or_default();
            usage.nodes.insert(node);
            usage.writable |= !mount.read_only && !matches!(store, Store::Host(path) if path.is_file());
        }
    }
    usages
}

/// The files and directories of the host that a node mounts, by the numbers of their stores.
pub(crate) fn host_directories(layout: &ComposeLayout, node: usize) -> BTreeMap<usize, PathBuf> {
    let mut directories = BTreeMap::new();
    for (number, (store, usage)) in usages(layout).into_iter().enumerate() {
        if let Store::Host(root) = store
            && usage.nodes.contains(&node)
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

/// Checks that the host has the paths that must exist, and that all of them can be mounted.
pub(crate) fn check_sources(layout: &ComposeLayout) -> Result<(), String> {
    let usages = usages(layout);
    let private = usages.iter().filter(|(store, usage)| matches!(store, Store::Host(_)) && usage.is_private());
    if private.count() > MAX_PRIVATE_DIRECTORIES {
        return Err(format!("the project mounts more than {MAX_PRIVATE_DIRECTORIES} writable directories"));
    }
    for service in layout.project.both_releases().filter(|service| service.replicas > 0) {
        for mount in &service.mounts {
            let Source::Bind { path, create } = &mount.source else { continue };
            // A directory that had files when the project was loaded must not be taken for a new one in a replay.
            let may_be_missing = *create && !layout.project.layered.contains(path);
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

/// Plans the mounts of a node whose disk is `disk`, and writes the archives of their texts next to it. The
/// `generated` mounts apply where the service has none of its own.
pub(crate) fn prepare(
    layout: &ComposeLayout,
    node: usize,
    generated: &[Mount],
    disk: &Path,
) -> Result<Vec<Mounted>, String> {
    let usages = usages(layout);
    let own = &layout.service(node).mounts;
    let generated = generated.iter().filter(|mount| own.iter().all(|other| other.target != mount.target));
    let archives = disk.parent().unwrap_or(disk).join("mounts");
    let mut mounts = Vec::new();
    for (index, mount) in own.iter().chain(generated).enumerate() {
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
                write_archive(&archive, text, *uid, *gid, *mode).map_err(failed)?;
                Backing::Private(archive)
            }
            (Source::Bind { path, .. }, Some((number, (Store::Host(root), usage)))) => {
                let subpath = path.strip_prefix(root).unwrap_or(Path::new("")).into();
                let path = home.join(format!("bind+{number}+{}", root.file_name().unwrap_or_default().display()));
                let writer = usage.is_private().then(|| layout.nodes[node].name.to_string());
                Backing::Host { number, writer, path, subpath }
            }
            (Source::Bind { .. }, _) => unreachable!("every bind mount has a host store"),
        };
        mounts.push(Mounted { target: mount.target.clone(), read_only: mount.read_only, backing });
    }
    Ok(mounts)
}

/// Writes an archive of one file, the [`ARCHIVE_ROOT`], unless an earlier start of the node has.
fn write_archive(path: &Path, text: &str, uid: u32, gid: u32, mode: u32) -> io::Result<()> {
    if path.exists() {
        return Ok(());
    }
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_size(text.len() as u64);
    header.set_uid(uid.into());
    header.set_gid(gid.into());
    header.set_mode(mode);
    let mut builder = tar::Builder::new(Vec::new());
    builder.append_data(&mut header, ARCHIVE_ROOT, text.as_bytes())?;
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, builder.into_inner()?)
}
