//! Finds the inputs of a run: the files that a simulation has seen it use, or else those that Git tracks or the scenario
//! names.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use duress_engine::program_sim::RunFingerprint;
use duress_engine::project::Named;
use duress_engine::project::is_dependency_directory;
use duress_secrets::files::is_generated;

use crate::home;
use crate::observed::Observed;
use crate::places::{Places, is_users_own};

/// Linux's limit on the symbolic links in one path.
const MAX_LINKS: usize = 40;
/// The limit on the entries that are visited in a directory that Git does not know.
const MAX_WALKED: usize = 20_000;
/// A simulation has its own files in these places, and not those of the machine.
const OWN_PLACES: [&str; 5] = ["/dev", "/duress", "/proc", "/run", "/sys"];
/// A simulation covers these files, which must therefore exist.
const COVERED_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];

/// The facts from which the files are chosen.
pub(crate) struct Selector<'a> {
    pub(crate) places: &'a Places,
    pub(crate) named: &'a Named,
    pub(crate) observed: Option<&'a Observed>,
    pub(crate) recorded: Option<&'a RunFingerprint>,
    pub(crate) is_standalone: bool,
}

/// A file, a directory or a link that a lookup has reached.
pub(crate) struct Reached {
    /// The path on this machine.
    pub(crate) source: PathBuf,
    pub(crate) metadata: Metadata,
    /// Whether a replay needs the contents.
    pub(crate) is_read: bool,
}

/// The entries that lookups have reached, by the paths at which the programs saw them.
pub(crate) type Tree = BTreeMap<PathBuf, Reached>;

impl Selector<'_> {
    pub(crate) fn inputs(&self) -> Tree {
        let mut tree = Tree::new();
        for path in self.named.directories.iter().chain(&self.named.paths) {
            // The engine reads some of these before a simulation starts.
            self.follow_own(path, !self.is_ignored(path), &mut tree);
        }
        if let Some(observed) = self.observed {
            self.add_observed(observed, &mut tree);
        }
        if self.observed.is_none() || self.named.has_unobserved_readers {
            self.add_unobserved(&mut tree);
        }
        if self.is_standalone {
            for file in COVERED_FILES {
                if let Some(reached) = self.follow(file.as_ref(), &mut tree).and_then(|end| tree.get_mut(&end)) {
                    reached.is_read = false;
                }
            }
        }
        tree
    }

    fn add_observed(&self, observed: &Observed, tree: &mut Tree) {
        for path in &observed.lookups {
            self.follow(path, tree);
        }
        for path in &observed.listings {
            let Some(end) = self.follow(path, tree) else { continue };
            // The names of ignored files are withheld, and so are all names outside the project.
            let Some(directory) = tree.get(&end).filter(|end| end.metadata.is_dir()) else { continue };
            if directory.source.starts_with(&self.places.project) && !home::is_within(&directory.source) {
                for entry in fs::read_dir(&directory.source).into_iter().flatten().flatten().take(MAX_WALKED) {
                    if !self.is_ignored(&entry.path()) {
                        self.follow(&end.join(entry.file_name()), tree);
                    }
                }
            }
        }
        let sources = observed.reads.iter().filter_map(|path| python_source(path));
        for path in observed.reads.iter().cloned().chain(sources) {
            let Some(reached) = self.follow(&path, tree).and_then(|end| tree.get_mut(&end)) else { continue };
            // An ignored file of another checkout, such as its `.env`, only shares its name with the one that was read.
            let is_same = || self.recorded.is_some_and(|recorded| recorded.has_read(&reached.source));
            let is_checkout_file = reached.source.starts_with(&self.places.project);
            let is_built = reached.metadata.mode() & 0o100 != 0;
            reached.is_read |= observed.surroundings.is_some()
                || !is_checkout_file
                || is_built
                || !self.is_ignored(&reached.source)
                || is_same();
        }
    }

    /// Adds the files that programs may have read unobserved.
    fn add_unobserved(&self, tree: &mut Tree) {
        let work_tree = self.places.work_tree.as_ref();
        for file in work_tree.iter().flat_map(|work_tree| &work_tree.tracked) {
            self.follow_own(file, true, tree);
        }
        for path in &self.named.paths {
            if !path.is_dir() {
                self.follow_own(path, true, tree);
            } else if path.starts_with(&self.places.project) || is_users_own(path) {
                self.files_in(path).iter().for_each(|file| self.follow_own(file, true, tree));
            }
        }
        // A package manager installs beside the files that name the packages.
        let directories: Vec<PathBuf> =
            tree.values().filter(|one| one.metadata.is_dir()).map(|one| one.source.clone()).collect();
        for directory in directories.iter().filter(|directory| directory.starts_with(&self.places.project)) {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten().take(MAX_WALKED) {
                if is_dependency_directory(&entry.path()) {
                    self.follow_own(&entry.path(), false, tree);
                }
            }
        }
    }

    /// The files below a directory that are not ignored.
    fn files_in(&self, directory: &Path) -> Vec<PathBuf> {
        if let Some(work_tree) = self.places.work_tree.as_ref().filter(|tree| directory.starts_with(&tree.top)) {
            return work_tree.visible_in(directory).cloned().collect();
        }
        let mut pending = Vec::from_iter((!home::is_within(directory)).then(|| directory.to_owned()));
        let mut files = Vec::new();
        while let Some(directory) = pending.pop().filter(|_| files.len() + pending.len() < MAX_WALKED) {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten().take(MAX_WALKED) {
                if is_generated(entry.file_name().as_ref()) || is_dependency_directory(&entry.path()) {
                    continue;
                }
                let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
                if is_directory { pending.push(entry.path()) } else { files.push(entry.path()) }
            }
        }
        files
    }

    /// Whether Git ignores a path of this machine. Outside a work tree, hidden and generated files count as ignored.
    fn is_ignored(&self, path: &Path) -> bool {
        match self.places.work_tree.as_ref().filter(|tree| path.starts_with(&tree.top)) {
            Some(work_tree) => work_tree.visible_in(path).next().is_none(),
            None => path.strip_prefix(&self.places.project).is_ok_and(is_generated),
        }
    }

    /// Like [`follow`](Self::follow), for a path of this machine.
    fn follow_own(&self, path: &Path, is_read: bool, tree: &mut Tree) {
        if let Some(reached) =
            self.follow(&self.places.surroundings.seen(path), tree).and_then(|end| tree.get_mut(&end))
        {
            reached.is_read |= is_read;
        }
    }

    /// Resolves a path as Linux does, and adds each entry on the way. Returns the path of the last, if that exists.
    fn follow(&self, path: &Path, tree: &mut Tree) -> Option<PathBuf> {
        let surroundings = &self.places.surroundings;
        let mut pending: Vec<PathBuf> = path.iter().rev().map(PathBuf::from).collect();
        let mut current = PathBuf::from("/");
        let mut links = 0;
        while let Some(name) = pending.pop() {
            if name == Path::new("..") {
                current.pop();
                continue;
            }
            let next: PathBuf = current.join(name).components().collect();
            let leads_to_project = || surroundings.seen(&self.places.project).starts_with(&next);
            if links > MAX_LINKS || (OWN_PLACES.iter().any(|place| next == Path::new(place)) && !leads_to_project()) {
                return None;
            }
            if !tree.contains_key(&next) {
                let source = surroundings.on_machine(&next);
                match source.symlink_metadata() {
                    Ok(metadata) => _ = tree.insert(next.clone(), Reached { source, metadata, is_read: false }),
                    // The machine of the run had directories that this one lacks.
                    Err(_) if surroundings.directories.keys().any(|seen| seen.starts_with(&next)) => {}
                    Err(_) => return None,
                }
            }
            match tree.get(&next).filter(|reached| reached.metadata.is_symlink()) {
                Some(link) => {
                    links += 1;
                    pending.extend(fs::read_link(&link.source).ok()?.iter().rev().map(PathBuf::from));
                }
                None => current = next,
            }
        }
        Some(current)
    }
}

/// The source of a file of Python's bytecode. Python only checks the time of that source, but another version of Python
/// reads it, and so does a maintainer.
fn python_source(bytecode: &Path) -> Option<PathBuf> {
    let cache = bytecode.parent().filter(|cache| cache.ends_with("__pycache__"))?;
    Some(cache.with_file_name(bytecode.file_prefix()?).with_extension("py"))
}
