//! Keeps the results of preparations for later commands.
//!
//! A preparation is deterministic, so its results depend only on its settings and on the files that it has looked up.
//! The settings name an entry. The entry lists those files, and is used only while they have the same hash.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use duress_program_sim_api::{CACHE_NOTE_FILE, LISTINGS_FILE, LOOKUPS_FILE, READS_FILE, RECORD_FILE, SimulationRecord};
use serde::{Deserialize, Serialize};

use super::file_hasher::FileHasher;
use super::inputs::Inputs;
use super::prepared::{NODES, complete_copy};
use super::{Sandbox, files, root};

/// A database has tens of megabytes, and a hunt with `target.vary` has a preparation for each setting.
const MAX_ENTRIES: usize = 8;
/// Readers of the cache share the lock on this file, and a writer holds it alone.
const LOCK_FILE: &str = "lock";
const MANIFEST_FILE: &str = "manifest.json";
/// The directory of an entry that holds the files of the preparation's run directory.
const RESULTS: &str = "results";
/// The controller adds its hosts to this file, so the name of an entry covers its original contents.
const HOSTS_FILE: &str = "/etc/hosts";

/// Gives the run directory `run` the results of a preparation, from the cache or by calling `prepare`. Returns the exit code.
/// `original` is the scenario before relocation. A cache that does not work only leaves a note in `run`.
pub(crate) fn prepare_cached(
    sandbox: &Sandbox,
    original: &str,
    run: &Path,
    prepare: impl FnOnce() -> io::Result<i32>,
) -> io::Result<i32> {
    let note = |text: String| fs::write(run.join(CACHE_NOTE_FILE), text);
    let entry = match CacheEntry::open(sandbox, original) {
        Ok(entry) => entry,
        Err(error) => {
            note(format!("the cache cannot be opened: {error}"))?;
            return prepare();
        }
    };
    match entry.lock_if_current() {
        Ok(_lock) => {
            copy_results(&entry.directory.join(RESULTS), run)?;
            note(format!("copied from {}", entry.directory.display()))?;
            return Ok(0);
        }
        Err(error) => note(format!("not copied from {}: {error}", entry.directory.display()))?,
    }
    let code = prepare()?;
    if code == 0
        && let Err(error) = entry.store(run)
    {
        note(format!("not stored in {}: {error}", entry.directory.display()))?;
    }
    Ok(code)
}

/// The hashes that show whether an entry can be used. The name of an entry covers the build, so no other build reads it.
#[derive(Deserialize, Serialize)]
struct Manifest {
    inputs: String,
    /// Reveals an entry that a crash or a user has damaged.
    results: String,
}

/// The place in the cache for the results of one preparation.
struct CacheEntry {
    cache: PathBuf,
    directory: PathBuf,
    /// A time before the preparation's first lookup.
    opened: SystemTime,
}

impl CacheEntry {
    /// The entry for the preparation that `sandbox` is about to run.
    fn open(sandbox: &Sandbox, original: &str) -> io::Result<CacheEntry> {
        let cache = duress_containers::user_cache("DURESS_DISK_CACHE", "prepared")?;
        // The nodes' directories may hold credentials.
        DirBuilder::new().recursive(true).mode(0o700).create(&cache)?;
        let build = fs::metadata("/proc/self/exe")?;
        let mut name = FileHasher::new(&root::staged("/"))?;
        name.add_text(format!("{:?}", (build.ino(), build.len(), build.modified()?)));
        name.add_text(fs::read("/proc/version")?);
        name.add_text(format!(
            "{:?}",
            (original, &sandbox.scenario.yaml, &sandbox.environment, &sandbox.spec.surroundings)
        ));
        name.add_text(fs::read(HOSTS_FILE).unwrap_or_default());
        Ok(CacheEntry { directory: cache.join(name.finish()), cache, opened: SystemTime::now() })
    }

    /// Takes the shared lock, and marks the entry as used. Fails if the entry is missing, outdated or damaged.
    fn lock_if_current(&self) -> io::Result<File> {
        let lock = File::create(self.cache.join(LOCK_FILE))?;
        lock.lock_shared()?;
        let manifest: Manifest = serde_json::from_slice(&fs::read(self.directory.join(MANIFEST_FILE))?)?;
        let results = self.directory.join(RESULTS);
        if hash_inputs(&results)?.finish() != manifest.inputs {
            return Err(io::Error::other("an input has changed"));
        }
        if hash_results(&results)? != manifest.results {
            return Err(io::Error::other("the copy is damaged"));
        }
        File::open(&self.directory)?.set_modified(SystemTime::now())?;
        Ok(lock)
    }

    /// Stores the results in `run`, unless the steps have effects that a copy would lack.
    fn store(&self, run: &Path) -> io::Result<()> {
        let record: SimulationRecord = serde_json::from_slice(&fs::read(run.join(RECORD_FILE))?)?;
        if record.aborted.is_some() || record.side_effect.is_some() {
            return Ok(());
        }
        let inputs = hash_inputs(run)?;
        let opened = self.opened.duration_since(UNIX_EPOCH).unwrap_or_default();
        if inputs.last_change > (opened.as_secs() as i64, opened.subsec_nanos().into()) {
            return Err(io::Error::other("an input has changed during the steps"));
        }
        let lock = File::create(self.cache.join(LOCK_FILE))?;
        lock.lock()?;
        self.make_room()?;
        let results = self.directory.join(RESULTS);
        let stored = copy_results(run, &results).and_then(|()| {
            let manifest = Manifest { inputs: inputs.finish(), results: hash_results(&results)? };
            fs::write(self.directory.join(MANIFEST_FILE), serde_json::to_vec(&manifest)?)
        });
        if stored.is_err() {
            fs::remove_dir_all(&self.directory)?;
        }
        stored
    }

    /// Removes this entry, and the least recently used ones that exceed the limit.
    fn make_room(&self) -> io::Result<()> {
        let mut entries = Vec::new();
        for path in root::sorted_entries(&self.cache)? {
            if path == self.directory {
                fs::remove_dir_all(path)?;
            } else if is_entry(&path) {
                entries.push((path.metadata()?.modified()?, path));
            }
        }
        entries.sort();
        for (_, path) in entries.iter().rev().skip(MAX_ENTRIES - 1) {
            fs::remove_dir_all(path)?;
        }
        Ok(())
    }
}

/// The user chooses the cache's directory, so it may hold other files.
fn is_entry(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    name.len() == 32 && name.iter().all(u8::is_ascii_hexdigit) && path.join(RESULTS).join(NODES).is_dir()
}

/// Hashes the current state of the files that the preparation in `run` has looked up.
fn hash_inputs(run: &Path) -> io::Result<FileHasher> {
    let mut hasher = FileHasher::new(&root::staged("/"))?;
    let inputs = Inputs::read(run)?;
    for path in &inputs.lookups {
        if path.to_string_lossy().contains(char::REPLACEMENT_CHARACTER) {
            return Err(io::Error::other(format!("the name of {} is not UTF-8", path.display())));
        }
        hasher.add_input(path, inputs.listings.contains(path))?;
    }
    Ok(hasher)
}

fn hash_results(results: &Path) -> io::Result<String> {
    let mut hasher = FileHasher::new(results)?;
    hasher.add_tree(results)?;
    Ok(hasher.finish())
}

fn copy_results(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir_all(target.join(NODES))?;
    files::copy_tree(&source.join(NODES), &target.join(NODES))?;
    complete_copy(source, target)?;
    for name in [LOOKUPS_FILE, READS_FILE, LISTINGS_FILE, RECORD_FILE] {
        fs::copy(source.join(name), target.join(name))?;
    }
    Ok(())
}
