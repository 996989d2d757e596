//! Bounded reads and whole-file writes.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::Path;

use crate::Failure;

/// The maximum size of an input file, in bytes.
const MAX_FILE: u64 = 1 << 20;

/// Reads a scenario, script or repro file of at most 1 MiB.
pub fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let failed = |e: &dyn std::fmt::Display| Failure::Usage(format!("cannot read {}: {e}", file.display()));
    let mut bytes = Vec::new();
    let opened = std::fs::File::open(file).map_err(|e| failed(&e))?;
    std::io::Read::read_to_end(&mut std::io::Read::take(opened, MAX_FILE + 1), &mut bytes).map_err(|e| failed(&e))?;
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
