//! Turns the paths that simulated programs have named into the lists of the run's inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use duress_deploy_api::view::Surroundings;
use duress_program_sim_api::{LISTINGS_FILE, LOOKUPS_FILE, READS_FILE};
use serde::{Deserialize, Serialize};

use super::root::{BASE, RUN_DIRECTORY, staged};

/// The supervisor's [`NamedPaths`], as JSON.
pub(crate) const NAMED_PATHS: &str = "/duress/named-paths";
/// The places whose contents the simulation provides.
const GENERATED: [&str; 6] = [BASE, "/dev", "/etc/hosts", "/etc/resolv.conf", "/proc", "/sys"];
/// The fingerprint of a run lists this many files of the project, and every repro includes it.
const MAX_LISTED_FILES: usize = 200;

/// The closest use of each absolute path that a program has named.
pub(crate) type NamedPaths = BTreeMap<String, Use>;

/// A program's use of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(crate) enum Use {
    /// It cannot have seen the contents.
    Lookup,
    /// It has opened the file for reading, or executed it.
    Read,
    /// It has opened the file for reading and writing.
    Update,
}

/// The files of the machine on which a run has depended, by the paths that its programs saw.
#[derive(Debug, Default)]
pub(super) struct Inputs {
    pub(super) lookups: BTreeSet<PathBuf>,
    pub(super) reads: BTreeSet<PathBuf>,
    pub(super) listings: BTreeSet<PathBuf>,
}

fn is_generated(path: &Path) -> bool {
    GENERATED.iter().any(|place| path.starts_with(place)) && !path.starts_with("/dev/shm")
}

impl Inputs {
    /// The lists of the run in `directory`.
    pub(super) fn read(directory: &Path) -> io::Result<Inputs> {
        let list = |name| io::Result::Ok(serde_json::from_slice(&fs::read(directory.join(name))?)?);
        Ok(Inputs { lookups: list(LOOKUPS_FILE)?, reads: list(READS_FILE)?, listings: list(LISTINGS_FILE)? })
    }

    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        for (name, paths) in [(LOOKUPS_FILE, &self.lookups), (READS_FILE, &self.reads), (LISTINGS_FILE, &self.listings)]
        {
            let paths: Vec<_> = paths.iter().map(|path| path.to_string_lossy()).collect();
            fs::write(directory.join(name), serde_json::to_vec(&paths)?)?;
        }
        Ok(())
    }

    /// The inputs of the simulation that has just ended. `None` unless it has recorded them.
    pub(super) fn collect(
        surroundings: &Surroundings,
        projects: &[PathBuf],
        hidden: &BTreeSet<PathBuf>,
    ) -> Option<Inputs> {
        let named: NamedPaths = serde_json::from_slice(&fs::read(staged(NAMED_PATHS)).ok()?).ok()?;
        let mut inputs = Inputs::default();
        for (path, usage) in named {
            let path: PathBuf = Path::new(&path).components().collect();
            let path = if path.starts_with(RUN_DIRECTORY) { link_target(&path).unwrap_or(path) } else { path };
            let leaves_its_place = path.components().any(|part| part == Component::ParentDir);
            if is_generated(&path) && (path.starts_with(BASE) || !leaves_its_place) {
                continue;
            }
            // Outside the project, such a file is the state of a tool, which every native use of that tool changes.
            let is_read =
                usage == Use::Read || usage == Use::Update && projects.iter().any(|one| path.starts_with(one));
            if !hidden.iter().any(|place| path.starts_with(place)) {
                inputs.add(path, is_read, surroundings);
            }
        }
        Some(inputs)
    }

    pub(super) fn add(&mut self, seen: PathBuf, is_read: bool, surroundings: &Surroundings) {
        // The machine's own files show the state before the run, whatever the programs have done to them since.
        if is_read && let Ok(file) = surroundings.on_machine(&seen).canonicalize() {
            if file.is_dir() {
                self.listings.insert(seen.clone());
            } else if file.is_file() && !is_generated(&file) {
                self.reads.insert(surroundings.seen(&file));
            }
        }
        self.lookups.insert(seen);
    }

    /// The files that the programs have read in the `projects`. Deeper ones, such as dependencies, come last.
    pub(super) fn of_projects(&self, projects: &[PathBuf]) -> Vec<&PathBuf> {
        // The hash of a short secret would give it away.
        let is_secret = |file: &Path| file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".env"));
        let is_listed = |file: &&PathBuf| projects.iter().any(|project| file.starts_with(project)) && !is_secret(file);
        let mut files: Vec<&PathBuf> = self.reads.iter().filter(is_listed).collect();
        files.sort_by_key(|file| (!crate::project::has_own_code(file), file.components().count()));
        files.truncate(MAX_LISTED_FILES);
        files
    }

    /// The directories of the user's own code that the programs have listed in the sources of `mounts`.
    pub(super) fn listed_in(&self, mounts: &[PathBuf]) -> Vec<&PathBuf> {
        let is_mounted = |directory: &&PathBuf| mounts.iter().any(|mount| directory.starts_with(mount));
        let own = self.listings.iter().filter(is_mounted).filter(|directory| crate::project::has_own_code(directory));
        own.take(MAX_LISTED_FILES).collect()
    }
}

/// The file of the machine to which a link in the run directory leads.
fn link_target(path: &Path) -> Option<PathBuf> {
    let real = staged(path).canonicalize().ok()?;
    Some(real.strip_prefix(staged("/")).map_or(real.clone(), |inside| Path::new("/").join(inside)))
}
