//! Durable damage to one of the files that a glob selects.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use duress_core::seed::Seed;
use duress_deploy_api::data::FileDamage;

use super::scan::{self, BLOCK, Entry};
use crate::file_glob::FileGlob;

/// How many of the existing files an error lists.
const MAX_EXAMPLES: usize = 8;

/// Damages one matching file, and describes the change.
pub(super) fn apply(root: &Path, entries: &[Entry], glob: &str, how: FileDamage, seed: Seed) -> io::Result<String> {
    let candidates = select(entries, glob, how)?;
    let entry = candidates[seed.derive("file").decide(&[0]).below(candidates.len() as u64) as usize];
    let changed = match how {
        FileDamage::BitFlip => flip(root, entry, seed),
        FileDamage::Truncate => truncate(root, entry, seed),
        FileDamage::Delete => delete(root, entry),
        _ => Err(io::ErrorKind::Unsupported.into()),
    };
    changed.map_err(|error| entry.locate(&error))
}

/// The candidate files; at least one.
fn select<'a>(entries: &'a [Entry], glob: &str, how: FileDamage) -> io::Result<Vec<&'a Entry>> {
    let pattern = FileGlob::new(glob).map_err(io::Error::other)?;
    let files = || entries.iter().filter(|entry| entry.metadata.is_file());
    let mut selected: Vec<&Entry> = files().filter(|entry| pattern.matches(&entry.path)).collect();
    if selected.is_empty() {
        let mut names: Vec<_> = files().take(MAX_EXAMPLES).map(|entry| entry.path.to_string_lossy()).collect();
        names.extend(files().nth(MAX_EXAMPLES).map(|_| "...".into()));
        let names = if names.is_empty() { "no files".into() } else { names.join(", ") };
        return Err(io::Error::other(format!("no file matches `{glob}` (the data directory has {names})")));
    }
    let mut names = BTreeMap::<u64, u64>::new();
    files().for_each(|entry| *names.entry(entry.metadata.ino()).or_default() += 1);
    // A file with more links than names in this tree is also a file somewhere else.
    selected.retain(|Entry { metadata, .. }| {
        (metadata.len() > 0 || how == FileDamage::Delete) && metadata.nlink() <= names[&metadata.ino()]
    });
    if selected.is_empty() {
        let message = format!("the files that match `{glob}` are empty, or have hard links outside the data directory");
        return Err(io::Error::other(message));
    }
    Ok(selected)
}

/// A random offset in a file. It is that of a non-zero byte if there is one, because damage to padding tests nothing.
fn choose_offset(file: &File, length: u64, seed: Seed) -> io::Result<u64> {
    let mut blocks = Vec::new();
    scan::used_blocks(file, &mut |offset, _| {
        blocks.push(offset);
        Ok(())
    })?;
    let pick =
        |key: u64, offsets: &[u64]| offsets.get(seed.decide(&[key]).below(offsets.len() as u64) as usize).copied();
    let Some(start) = pick(0, &blocks) else { return Ok(seed.decide(&[0]).below(length)) };
    let mut block = vec![0; length.saturating_sub(start).min(BLOCK as u64) as usize];
    file.read_exact_at(&mut block, start)?;
    let used: Vec<u64> = (start..).zip(block).filter(|(_, byte)| *byte != 0).map(|(offset, _)| offset).collect();
    Ok(pick(1, &used).unwrap_or(start))
}

fn flip(root: &Path, entry: &Entry, seed: Seed) -> io::Result<String> {
    let file = entry.open(root, true)?;
    let offset = choose_offset(&file, entry.metadata.len(), seed)?;
    let read = || {
        let mut byte = [0];
        entry.open(root, false)?.read_exact_at(&mut byte, offset).map(|()| byte[0])
    };
    let before = read()?;
    file.write_all_at(&[before ^ 1 << seed.decide(&[2]).below(8)], offset)?;
    // Media errors leave no trace in the metadata.
    file.set_modified(entry.metadata.modified()?)?;
    file.sync_all()?;
    let after = read()?;
    let description = format!("byte {offset} of {} reads {after:#04x} instead of {before:#04x}", entry.path.display());
    confirm((before ^ after).count_ones() == 1, description)
}

fn truncate(root: &Path, entry: &Entry, seed: Seed) -> io::Result<String> {
    let file = entry.open(root, true)?;
    let before = entry.metadata.len();
    let offset = choose_offset(&file, before, seed)?;
    file.set_len(offset)?;
    file.sync_all()?;
    let after = root.join(&entry.path).symlink_metadata()?.len();
    confirm(after == offset, format!("{} ends at byte {after} instead of {before}", entry.path.display()))
}

fn delete(root: &Path, entry: &Entry) -> io::Result<String> {
    let path = root.join(&entry.path);
    fs::remove_file(&path)?;
    File::open(path.parent().unwrap_or(root))?.sync_all()?;
    confirm(!path.try_exists()?, format!("{} ({} bytes) is deleted", entry.path.display(), entry.metadata.len()))
}

fn confirm(took_effect: bool, description: String) -> io::Result<String> {
    if took_effect {
        Ok(description)
    } else {
        Err(io::Error::other("the damage is missing when the file is read back"))
    }
}
