//! Reads result files, which are untrusted, and replaces them atomically.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use duress_core::migration;
use duress_engine::fingerprint::FileRecorder;
use duress_engine::output::{self, OutputKind};
use duress_engine::{Engine, Failure};
use serde::Deserialize;

use crate::shards::Inputs;
use crate::shards::result::{Payload, ShardResult, VERSION};
use crate::shards::shard::Shard;

/// The maximum size of a result file, in bytes.
const MAX_BYTES: u64 = 64 << 20;
/// A retry can start while the previous attempt is still alive, or before a file server has expired a dead node's lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(300);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A damaged file counts too, so that its shard can run again.
const RESULT_FILE: OutputKind<'_> =
    OutputKind { name: "the result of a shard", recognizes: &|file| output::head(file).contains("\"duress_shard\"") };

/// The result file of a running shard. No other process writes it until this value is dropped.
pub struct ShardFile {
    path: PathBuf,
    name: String,
    shard: Shard,
    inputs: Inputs,
    engine: Engine,
    _lock: File,
}

impl ShardFile {
    /// Locks the shard's file in `directory`. `name` is that of the scenario or suite. The shard's runs must use `engine`,
    /// which records their files.
    pub fn open(
        engine: &Engine,
        directory: &Path,
        name: &str,
        shard: Shard,
        inputs: Inputs,
    ) -> Result<ShardFile, Failure> {
        if !inputs.is_complete() {
            engine.warn("warning: the scenario names too many files to hash; `merge` cannot compare them");
        }
        let path = directory.join(format!("{}.json", shard.name()));
        output::check(&[RESULT_FILE.at(&path)], &[])?;
        let lock = fs::create_dir_all(directory).and_then(|()| lock(engine, &path));
        let _lock = lock.map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))?;
        Ok(ShardFile { path, name: name.to_owned(), shard, inputs, engine: engine.clone(), _lock })
    }

    /// The path of the file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The shard.
    pub fn shard(&self) -> Shard {
        self.shard
    }

    /// The stored state, whatever its inputs. `None` if the shard has never run.
    pub(crate) fn stored(&self) -> Result<Option<ShardResult>, Failure> {
        match self.path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            _ => read(&self.path).map(Some),
        }
    }

    /// The stored state, which must be of the same inputs. `None` if the shard has never run.
    pub fn resume(&self) -> Result<Option<ShardResult>, Failure> {
        let Some(stored) = self.stored()? else { return Ok(None) };
        let other_shard = (stored.shard != self.shard).then(|| format!("the shard is {}", stored.shard));
        if let Some(difference) = other_shard.or_else(|| self.inputs.change_since(&stored.inputs)) {
            return Err(self.unresumable(&difference));
        }
        FileRecorder::of(&self.engine)
            .resume(stored.files.clone())
            .map_err(|change| self.unresumable(&change.to_string()))?;
        Ok(Some(stored))
    }

    pub(crate) fn unresumable(&self, reason: &str) -> Failure {
        Failure::Usage(format!("cannot resume {}: {reason}; omit --resume to start again", self.path.display()))
    }

    /// Replaces the file. After a crash or a power loss it has either the old or the new state.
    pub(crate) fn save(&self, result: Payload, finished: bool) -> Result<ShardResult, Failure> {
        let state = ShardResult {
            version: VERSION,
            name: self.name.clone(),
            shard: self.shard,
            inputs: self.inputs.clone(),
            files: FileRecorder::of(&self.engine).files().of_project(),
            finished,
            result,
        };
        store(&self.path, &state).map(|()| state)
    }
}

/// Marks the shard in a result file as unfinished. It finishes again when it is resumed, which compares its inputs.
pub fn reopen(path: &Path) -> Result<(), Failure> {
    let state = read(path)?;
    if state.finished { store(path, &ShardResult { finished: false, ..state }) } else { Ok(()) }
}

fn store(path: &Path, state: &ShardResult) -> Result<(), Failure> {
    let written = serde_json::to_vec(state).map_err(io::Error::from).and_then(|json| replace(path, json));
    written.map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))
}

/// A hidden file next to a result file.
fn sibling(path: &Path, extension: &str) -> PathBuf {
    path.with_file_name(format!(".{}.{extension}", path.file_stem().unwrap_or_default().display()))
}

fn lock(engine: &Engine, path: &Path) -> io::Result<File> {
    let lock_path = sibling(path, "lock");
    if lock_path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other(format!("{} is not a regular file", lock_path.display())));
    }
    let file = File::options().append(true).create(true).open(lock_path)?;
    // Some file systems have no locks. The writes are atomic even there.
    let is_taken = || matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    let began = Instant::now();
    if is_taken() {
        engine.warn(&format!("Waiting for another process to release {}", path.display()));
        while is_taken() {
            if began.elapsed() > LOCK_TIMEOUT {
                return Err(io::Error::other("another process is still running this shard"));
            }
            std::thread::sleep(LOCK_POLL_INTERVAL);
        }
    }
    Ok(file)
}

fn replace(path: &Path, mut json: Vec<u8>) -> io::Result<()> {
    json.push(b'\n');
    if json.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("the results exceed {} MiB; use more shards", MAX_BYTES >> 20)));
    }
    let partial = sibling(path, &format!("{}.part", duress_engine::scenario::fresh_seed()));
    let mut file = File::create_new(&partial)?;
    let written = file.write_all(&json).and_then(|()| file.sync_all()).and_then(|()| fs::rename(&partial, path));
    written.inspect_err(|_| _ = fs::remove_file(&partial))?;
    // The scheduler forgets a shard that has exited, so the rename must be durable too. Not every file system can do it.
    let _ = path.parent().map(|directory| File::open(directory).and_then(|directory| directory.sync_all()));
    Ok(())
}

/// Reads and validates a result file.
pub fn read(path: &Path) -> Result<ShardResult, Failure> {
    #[derive(Deserialize)]
    struct Header {
        duress_shard: Option<u32>,
    }
    let invalid = |problem: String| Failure::Usage(format!("{}: {problem}", path.display()));
    let bytes = read_bounded(path).map_err(|e| Failure::Usage(format!("cannot read {}: {e}", path.display())))?;
    let parsed = match serde_json::from_slice::<Header>(&bytes).map_err(|e| invalid(e.to_string()))?.duress_shard {
        Some(VERSION) => serde_json::from_slice::<ShardResult>(&bytes),
        Some(1..VERSION) => duress_engine::files::parse_upgraded(&bytes, migration::hunts::upgrade_shard),
        Some(other) => return Err(invalid(format!("duress_shard: version {other} is not supported, only {VERSION}"))),
        None => return Err(invalid("not the result file of a shard: the field `duress_shard` is missing".into())),
    };
    let state = parsed.map_err(|e| invalid(e.to_string()))?;
    state.validate().map_err(invalid).map(|()| state)
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    // Opening a named pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("larger than {} MiB, the limit for result files", MAX_BYTES >> 20)));
    }
    Ok(bytes)
}

/// The files named `shard-*.json` in a directory, sorted by name.
pub fn result_files(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let names = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let mut names: Vec<_> = names.map_err(|e| Failure::Usage(format!("cannot read {}: {e}", directory.display())))?;
    names.retain(|name| name.to_str().is_some_and(|name| name.starts_with("shard-") && name.ends_with(".json")));
    // In the order of the shards, so that a merge cites the same runs as a whole hunt.
    names.sort_unstable_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    Ok(names.into_iter().map(|name| directory.join(name)).collect())
}

/// A name from a result file as one harmless path component.
pub fn file_stem(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    let stem: String = name.chars().take(64).map(safe).collect();
    Some(stem.trim_start_matches('-')).filter(|stem| !stem.is_empty()).unwrap_or("unnamed").to_owned()
}
