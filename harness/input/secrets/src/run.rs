//! The secrets of one run, whose stored scenario has only references to them.
//!
//! The controller needs the values, and a secret of the command line has no source. So the run's directory has them in a
//! private file while the run lasts. Afterwards that file keeps only the secrets that the history or the logs hold too.
//! A later report or bundle can then mask those, although their sources have changed.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::inventory::Inventory;
use crate::occurrences::Finder;
use crate::secrets::{Secret, Secrets};
use crate::stored::{self, StoredScenario, Values};

/// The name of the run's scenario.
const SCENARIO_FILE: &str = "scenario.yaml";
/// The name of the private file.
const SECRETS_FILE: &str = "secrets.json";
const MAX_FILE_BYTES: u64 = 16 << 20;
/// The limit on the directory entries that are searched. Beyond it, any secret may be in a record.
const MAX_ENTRIES: usize = 100_000;
const BLOCK_BYTES: u64 = 1 << 20;
/// A block starts with this much of the previous one, which is enough to recognize a secret.
const OVERLAP_BYTES: usize = 256;

/// Stores the scenario of a run that is about to start, with the values for its controller.
pub fn hand_over(directory: &Path, scenario: StoredScenario) -> io::Result<()> {
    fs::write(directory.join(SCENARIO_FILE), scenario.yaml)?;
    let secrets: Vec<Secret> = scenario.values.0.into_iter().map(|(name, value)| Secret::named(name, value)).collect();
    write(directory, &secrets)
}

/// The scenario of a run with the values of its secrets. It must not be written to a stored file.
pub fn resolved_scenario(directory: &Path) -> io::Result<String> {
    resolve(directory, &fs::read_to_string(directory.join(SCENARIO_FILE))?)
}

/// Like [`resolved_scenario`], for the `yaml` that was read from the run. If that has no references, no file is read.
pub fn resolve(directory: &Path, yaml: &str) -> io::Result<String> {
    if !yaml.contains(crate::detect::MARK) {
        return Ok(yaml.into());
    }
    let values = Values(kept(directory).into_iter().map(|secret| (secret.variable, secret.value)).collect());
    stored::restore(yaml, &values).map_err(io::Error::other)
}

/// Ends a [`hand_over`]: keeps the secrets of the resolved scenario `yaml` that the run has recorded, and no others.
pub fn keep_recorded(directory: &Path, yaml: &str) -> io::Result<()> {
    let list = Inventory::new(duress_yaml::from_str(yaml).unwrap_or_default(), &[]).secrets;
    let mut secrets: Vec<Secret> = list.distinctive().cloned().collect();
    if !secrets.is_empty()
        && let Some(is_recorded) = search(directory, &secrets)
    {
        let mut is_recorded = is_recorded.into_iter();
        secrets.retain(|_| is_recorded.next() == Some(true));
    }
    write(directory, &secrets)
}

impl Secrets {
    /// Adds the secrets that the run in `directory` has recorded, and returns whether it has any.
    pub fn add_recorded(&mut self, directory: &Path) -> bool {
        let recorded = kept(directory);
        let has_any = !recorded.is_empty();
        for secret in recorded {
            // The source may have changed since the run, and a variable stands for one value.
            let is_taken = self.iter().any(|known| known.variable == secret.variable);
            let variable = if is_taken { format!("{}_RECORDED", secret.variable) } else { secret.variable };
            self.push(Secret { variable, is_ambient: secret.is_ambient || is_taken, ..secret });
        }
        has_any
    }
}

/// Whether each secret occurs in the records of a run. `None` if they cannot all be read.
fn search(directory: &Path, secrets: &[Secret]) -> Option<Vec<bool>> {
    let finder = Finder::new(secrets.iter().map(|secret| secret.value.as_str()));
    let mut found = vec![false; secrets.len()];
    let mut pending = vec![directory.to_owned()];
    let mut budget = MAX_ENTRIES;
    while let Some(folder) = pending.pop() {
        // The folders of a node hold its data, which no report or bundle shows.
        let is_node = folder.parent() == Some(&directory.join("nodes"));
        for entry in fs::read_dir(&folder).ok()?.flatten() {
            budget = budget.checked_sub(1)?;
            let kind = entry.file_type().ok()?;
            if kind.is_dir() && !is_node {
                pending.push(entry.path());
            } else if kind.is_file() && entry.file_name() != SECRETS_FILE && entry.file_name() != SCENARIO_FILE {
                search_file(&entry.path(), &finder, &mut found).ok()?;
            }
        }
    }
    Some(found)
}

fn search_file(path: &Path, finder: &Finder, found: &mut [bool]) -> io::Result<()> {
    let file = File::open(path)?;
    let mut block = Vec::new();
    while (&file).take(BLOCK_BYTES).read_to_end(&mut block)? > 0 {
        for (_, index) in finder.find(&String::from_utf8_lossy(&block)) {
            found[index] = true;
        }
        block.drain(..block.len().saturating_sub(OVERLAP_BYTES));
    }
    Ok(())
}

/// A received run may hold a link or a pipe of that name.
fn kept(directory: &Path) -> Vec<Secret> {
    let path = directory.join(SECRETS_FILE);
    if !path.symlink_metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES) {
        return Vec::new();
    }
    serde_json::from_slice(&fs::read(path).unwrap_or_default()).unwrap_or_default()
}

fn write(directory: &Path, secrets: &[Secret]) -> io::Result<()> {
    let path = directory.join(SECRETS_FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ if secrets.is_empty() => return Ok(()),
        _ => {}
    }
    File::options().write(true).create_new(true).mode(0o600).open(path)?.write_all(&serde_json::to_vec(secrets)?)
}
