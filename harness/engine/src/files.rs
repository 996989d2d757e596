//! Bounded reads, whole-file writes, and hashes.

pub(crate) mod binary;

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use duress_core::text::to_utf8;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use xxhash_rust::xxh3::Xxh3;

use crate::Failure;

/// The maximum size of an input file, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// Reads a scenario, script or repro file of at most 1 MiB, as [UTF-8](to_utf8).
pub fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    Ok(to_utf8(&read_bytes(file)?))
}

/// Reads a file of at most 1 MiB as it is. A server's configuration needs this: servers do not skip a byte order mark.
pub fn read_bytes(file: &Path) -> Result<Vec<u8>, Failure> {
    let failed = |e: &dyn std::fmt::Display| Failure::Usage(format!("cannot read {}: {e}", file.display()));
    let mut opened = File::open(file).map_err(|e| failed(&e))?.take(MAX_FILE + 1);
    // System calls take virtual time, so their number must not depend on the length of a simulated run's scenario.
    let size = opened.get_ref().metadata().map_or(0, |metadata| metadata.len().min(MAX_FILE));
    let mut bytes = vec![0; size as usize];
    let length = opened.read(&mut bytes).map_err(|e| failed(&e))?;
    bytes.truncate(length);
    opened.read_to_end(&mut bytes).map_err(|e| failed(&e))?;
    if bytes.len() as u64 > MAX_FILE {
        return Err(failed(&format!("larger than {} KiB, the limit for scenario and repro files", MAX_FILE >> 10)));
    }
    Ok(bytes)
}

/// Writes a file of a run directory.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    std::fs::write(path, bytes).map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))
}

/// Replaces a file whose name the user did not choose. A symbolic link of that name is replaced, not followed.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let partial = path.with_extension(format!("{}.part", RandomState::new().hash_one(()) % 1_000_000_000));
    let written = File::create_new(&partial)?.write_all(bytes).and_then(|()| std::fs::rename(&partial, path));
    written.inspect_err(|_| _ = std::fs::remove_file(&partial))
}

/// The value in a regular file of at most 1 MiB. `None` if it is missing or malformed.
pub(crate) fn read_json<T: DeserializeOwned>(file: &Path) -> Option<T> {
    serde_json::from_slice(&file.is_file().then(|| read(file))?.ok()?).ok()
}

/// Parses JSON that any release may have stored. `upgrade` is its function in [`duress_core::migration`].
pub fn parse_upgraded<T: DeserializeOwned>(json: &[u8], upgrade: fn(&mut Value)) -> serde_json::Result<T> {
    let mut document = serde_json::from_slice(json)?;
    upgrade(&mut document);
    serde_json::from_value(document)
}

/// Writes a JSON file of a run directory.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value).map_err(io::Error::from);
    text.and_then(|text| replace(path, (text + "\n").as_bytes()))
        .map_err(|e| Failure::infrastructure(&format!("cannot write {}", path.display()), e))
}

/// The XXH3 hash of a file's contents.
pub fn hash(path: &Path) -> io::Result<u128> {
    let mut file = File::open(path)?;
    let mut hasher = Xxh3::new();
    let mut buffer = vec![0; 1 << 16];
    while let read @ 1.. = file.read(&mut buffer)? {
        hasher.update(&buffer[..read]);
    }
    Ok(hasher.digest128())
}

/// The hash of a regular file. It is cached, because the runs of a hunt and the entries of a suite share their binaries,
/// which can take as long to read as a run.
pub(crate) fn cached_hash(path: &Path) -> io::Result<u128> {
    type FileVersion = (PathBuf, u64, SystemTime);
    static HASHES: Mutex<BTreeMap<FileVersion, u128>> = Mutex::new(BTreeMap::new());
    /// A smaller file is cheap to read, and can change within the resolution of its timestamp.
    const MIN_CACHED_BYTES: u64 = 1 << 16;
    let metadata = path.metadata()?;
    if !metadata.is_file() {
        return Err(io::Error::other("not a regular file"));
    } else if metadata.len() < MIN_CACHED_BYTES {
        return hash(path);
    }
    let version = (path.to_owned(), metadata.len(), metadata.modified()?);
    let mut hashes = HASHES.lock().unwrap_or_else(PoisonError::into_inner);
    match hashes.get(&version) {
        Some(known) => Ok(*known),
        None => hash(path).inspect(|hash| _ = hashes.insert(version, *hash)),
    }
}
