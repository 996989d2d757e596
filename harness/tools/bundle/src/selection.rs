//! Gives each input of a run its place in the bundle, or leaves it to the recipient.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use duress_engine::files;
use duress_engine::project::is_dependency_directory;
use duress_secrets::portable::PackedFile;

use crate::home;
use crate::inputs::{Reached, Selector};
use crate::layout::{Entry, HOME_FOLDER, Kind, Layout, PROJECT_FOLDER, SYSTEM_FOLDER};
use crate::open::{MAX_FILES, MAX_TREE_BYTES};
use crate::places::is_users_own;

/// The files of a bundle.
#[derive(Default)]
pub(crate) struct Selection {
    pub(crate) layout: Layout,
    pub(crate) files: Vec<PackedFile>,
    /// The files that the run needs and the bundle lacks, each with the reason.
    pub(crate) omitted: BTreeMap<PathBuf, &'static str>,
    bytes: u64,
}

impl Selection {
    /// A selection that leaves the project to the recipient's checkout.
    pub(crate) fn without_files(mut layout: Layout) -> Selection {
        layout.folders.retain(|folder, _| folder == PROJECT_FOLDER || folder == HOME_FOLDER);
        Selection { layout: Layout { needs_checkout: true, ..layout }, ..Selection::default() }
    }
}

impl Selector<'_> {
    /// Fills a layout that has only its folders.
    pub(crate) fn select(&self, layout: Layout) -> Selection {
        let mut selection = Selection { layout, ..Selection::default() };
        selection.layout.runtimes = self.observed.map(|_| BTreeSet::new());
        let tree = self.inputs();
        let mut dependencies: Option<&Path> = None;
        for (seen, reached) in &tree {
            // A directory comes directly before its entries.
            dependencies = dependencies.filter(|directory| seen.starts_with(directory));
            if dependencies.is_none() && self.is_dependency(&selection.layout, seen, reached) {
                dependencies = Some(seen);
            }
            self.add(&mut selection, seen, reached, dependencies);
        }
        self.add_missing(&mut selection);
        selection
    }

    fn is_dependency(&self, layout: &Layout, seen: &Path, reached: &Reached) -> bool {
        let is_inside = |(folder, rest): (&str, &Path)| folder == PROJECT_FOLDER && rest != Path::new("");
        reached.metadata.is_dir()
            && layout.place(seen).is_some_and(is_inside)
            && is_dependency_directory(&reached.source)
    }

    /// Gives an entry its place in the bundle. It may be in a directory of `dependencies`.
    fn add(&self, selection: &mut Selection, seen: &Path, reached: &Reached, dependencies: Option<&Path>) {
        let Reached { source, metadata, is_read } = reached;
        let Some((folder, rest)) = selection.layout.place(seen) else { return };
        let folder = folder.to_owned();
        let Some(name) = selection.layout.name_of(seen) else { return };
        let runtime = home::runtime_of(rest).filter(|_| folder == HOME_FOLDER);
        if !self.is_standalone && (dependencies.is_some() || runtime.is_some()) {
            selection.layout.dependencies.extend(dependencies.filter(|top| *top == seen).map(|_| rest.into()));
            selection.layout.runtimes.iter_mut().for_each(|used| used.extend(runtime.map(String::from)));
            return;
        }
        let is_project = folder == PROJECT_FOLDER && !home::is_within(&self.places.project);
        let is_closed = folder == SYSTEM_FOLDER && metadata.is_file() && metadata.mode() & 0o004 == 0;
        // The configuration of a repository can hold a token, and its objects are the whole history.
        let is_repository = rest.parent().is_some_and(|parent| parent.iter().any(|name| name == ".git"));
        if is_closed || is_repository || (!is_project && home::is_private(source)) {
            selection.omitted.extend(is_read.then(|| (seen.into(), "private")));
            return;
        }

        let is_named = self.named.paths.contains(source) && is_users_own(source);
        let kind = if metadata.is_symlink() {
            let Some(target) = fs::read_link(source).ok().and_then(|path| Some(path.to_str()?.into())) else { return };
            Kind::Link { target }
        } else if metadata.is_dir() {
            Kind::Directory
        } else if !metadata.is_file() {
            return;
        } else if !is_read {
            if self.observed.is_some_and(|observed| observed.reads.contains(seen)) {
                selection.omitted.insert(seen.into(), "ignored by Git, and the run had its own copy");
                return;
            }
            Kind::Unread { bytes: metadata.len() }
        } else if folder == HOME_FOLDER && !self.is_standalone && !is_named {
            let Ok(hash) = files::hash(source) else { return };
            Kind::Installed { xxh3: format!("{hash:032x}") }
        } else if selection.files.len() == MAX_FILES || selection.bytes + metadata.len() > MAX_TREE_BYTES {
            selection.omitted.insert(seen.into(), "the bundle is full");
            return;
        } else {
            let Ok(bytes) = fs::read(source) else {
                selection.omitted.insert(seen.into(), "unreadable");
                return;
            };
            selection.bytes += metadata.len();
            let is_installed = folder == SYSTEM_FOLDER || dependencies.is_some() || runtime.is_some();
            let is_executable = metadata.mode() & 0o100 != 0;
            selection.files.push(PackedFile {
                name: name.clone(),
                path: source.clone(),
                bytes,
                is_executable,
                is_installed,
                masked: 0,
            });
            Kind::File
        };
        selection.layout.entries.insert(name, Entry::new(kind, metadata));
    }

    /// Records the files that the run has read and this machine lacks, as after a run in another checkout.
    fn add_missing(&self, selection: &mut Selection) {
        let reads = self.observed.iter().flat_map(|observed| &observed.reads);
        for seen in reads.filter(|seen| !self.places.surroundings.on_machine(seen).exists()) {
            let Some((folder, rest)) = selection.layout.place(seen) else { continue };
            if folder == HOME_FOLDER {
                selection
                    .layout
                    .runtimes
                    .iter_mut()
                    .for_each(|used| used.extend(home::runtime_of(rest).map(String::from)));
            } else if folder == PROJECT_FOLDER {
                let is_dependency = |inner: &&Path| {
                    let marker = selection.layout.folders[PROJECT_FOLDER].join(inner).join("pyvenv.cfg");
                    is_dependency_directory(&self.places.project.join(inner))
                        || self.observed.is_some_and(|observed| observed.reads.contains(&marker))
                };
                match rest.ancestors().filter(|inner| *inner != Path::new("")).filter(is_dependency).last() {
                    Some(directory) => _ = selection.layout.dependencies.insert(directory.into()),
                    None => _ = selection.omitted.insert(seen.clone(), "not in this checkout"),
                }
            }
        }
    }
}
