//! A hash of everything that the result of a suite entry depends on.
//!
//! A scenario names files inside command lines, shell scripts and configuration text, so they cannot be listed exactly.
//! Instead, every word that names an existing file counts as an input. A file too many only makes an entry run again.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use duress_engine::{Engine, assemble, files};
use duress_scenario::Scenario;
use serde_yaml::Value;
use xxhash_rust::xxh3::xxh3_128;

use crate::entry::today;
use crate::file::{Entry, Expect};

/// An entry with more input files than this has no fingerprint and always runs.
const MAX_FILES: usize = 10_000;
/// A larger file, such as a disk image, is identified by its size and modification time instead of its contents.
const MAX_HASHED_BYTES: u64 = 1 << 30;

/// Computes fingerprints, and hashes each file only once.
pub(crate) struct Fingerprinter {
    /// The folder of the suite's own output, which is never an input.
    out: PathBuf,
    hashes: BTreeMap<PathBuf, Option<u128>>,
}

impl Fingerprinter {
    pub(crate) fn new(out: &Path) -> Fingerprinter {
        Fingerprinter { out: absolute(out), hashes: BTreeMap::new() }
    }

    /// The fingerprint of an entry with its resolved scenario. `None` if the inputs cannot be determined.
    pub(crate) fn fingerprint(&mut self, engine: &Engine, entry: &Entry, scenario: &Scenario) -> Option<String> {
        let Entry { name: _, scenario: file, expect, world, hunt, seed, time, set } = entry;
        let is_expired = matches!(expect, Expect::Known { until, .. } if today() > *until);
        // The binary itself, because its version does not change when a user edits a target that is built into it.
        let binary = self.hash(&std::env::current_exe().ok()?)?;
        let resolved = scenario.to_yaml();
        let mut inputs = format!("{binary} {:?} {resolved}", (expect, is_expired, world, hunt, seed, time, set));
        // Built-in targets read no files.
        if assemble::require_simulatable(engine, scenario).is_err() {
            let original = String::from_utf8(files::read(file).ok()?).ok()?;
            let texts = [&resolved, &original].into_iter().filter_map(|yaml| duress_yaml::from_str(yaml).ok());
            let text = texts.map(|yaml| strings(&yaml)).chain(set.iter().cloned()).collect::<Vec<_>>().join("\n");
            let folder = absolute(file.parent()?);
            let here = duress_yaml::from_str::<Value>(&resolved).ok()?["target"]["here"].as_str().map(PathBuf::from);
            let text = text.replace("{here}", &here.unwrap_or_else(|| folder.clone()).to_string_lossy());
            for path in referenced_files(&text, &folder, &self.out)? {
                inputs += &format!("\n{} {:?}", path.display(), self.hash(&path));
            }
            for name in variables(&text) {
                inputs += &format!("\n{name}={:?}", std::env::var_os(name));
            }
        }
        Some(format!("{:032x}", xxh3_128(inputs.as_bytes())))
    }

    /// The hash of a file, or `None` if it cannot be read.
    fn hash(&mut self, path: &Path) -> Option<u128> {
        *self.hashes.entry(path.to_owned()).or_insert_with(|| hash_file(path).ok())
    }
}

fn hash_file(path: &Path) -> io::Result<u128> {
    let metadata = path.metadata()?;
    if metadata.len() > MAX_HASHED_BYTES {
        return Ok(xxh3_128(format!("{} {:?}", metadata.len(), metadata.modified()?).as_bytes()));
    }
    files::hash(path)
}

/// The canonical path if it exists, otherwise the absolute one.
fn absolute(path: &Path) -> PathBuf {
    let path = Path::new(".").join(path);
    path.canonicalize().or_else(|_| std::path::absolute(&path)).unwrap_or(path)
}

/// All string values of a YAML document, one per line.
fn strings(yaml: &Value) -> String {
    match yaml {
        Value::String(text) => format!("{text}\n"),
        Value::Sequence(items) => items.iter().map(strings).collect(),
        Value::Mapping(entries) => entries.values().map(strings).collect(),
        _ => String::new(),
    }
}

/// The pieces of a text that could be paths: its words, and its lines and quoted parts for paths with spaces.
fn words(text: &str) -> BTreeSet<&str> {
    let is_separator = |c: char| c.is_whitespace() || "\"'`=:;,|&<>()[]{}".contains(c);
    let pieces = text.split(is_separator).chain(text.split(['\n', '"', '\'']).map(str::trim));
    pieces.filter(|word| !word.is_empty()).collect()
}

/// The names in `$NAME` and `${NAME}`.
fn variables(text: &str) -> BTreeSet<&str> {
    let starts = text.split('$').skip(1).map(|rest| rest.trim_start_matches('{'));
    let names = starts.filter_map(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next());
    names.filter(|name| !name.is_empty()).collect()
}

/// The files that `text` refers to, directly or through other text files, and all files of the subfolders of `folder` that
/// it names. `None` if there are more than [`MAX_FILES`].
fn referenced_files(text: &str, folder: &Path, out: &Path) -> Option<BTreeSet<PathBuf>> {
    let existing = |path: PathBuf| {
        let is_excluded =
            |path: &PathBuf| path.starts_with(out) || ["/proc", "/sys"].iter().any(|top| path.starts_with(top));
        path.canonicalize().ok().filter(|path| !is_excluded(path))
    };
    let words_of_scenario = words(text);
    let search_path: Vec<PathBuf> = std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).collect();
    // A relative name may be meant from the scenario, the working directory, or any folder that the scenario mentions.
    let mut bases = BTreeSet::from([folder.to_owned(), absolute(Path::new("."))]);
    for path in
        words_of_scenario.iter().filter(|word| word.contains('/')).filter_map(|word| existing(folder.join(word)))
    {
        bases.extend(if path.is_dir() { Some(path) } else { path.parent().map(Path::to_owned) });
    }
    let mut pending = Vec::new();
    for word in words_of_scenario.into_iter().chain([".env"]) {
        let found = bases.iter().chain(&search_path).filter_map(|base| existing(base.join(word)));
        let is_subfolder = |path: &Path| word.contains('/') && path.starts_with(folder) && path != folder;
        pending.extend(found.filter(|path| path.is_file() || is_subfolder(path)));
    }
    let mut seen = BTreeSet::new();
    while let Some(path) = pending.pop() {
        if !seen.insert(path.clone()) {
            continue;
        }
        if seen.len() > MAX_FILES {
            return None;
        }
        if path.is_dir() {
            let entries = std::fs::read_dir(&path).into_iter().flatten().flatten();
            let entries = entries.filter(|entry| entry.file_name() != "__pycache__");
            pending.extend(entries.filter_map(|entry| existing(entry.path())));
        } else if path.is_file() && !path.starts_with("/usr") && !search_path.iter().any(|bin| path.starts_with(bin)) {
            // Installed programs are not searched for includes: their words name most of the system.
            pending.extend(included_by(&path).into_iter().filter_map(existing).filter(|path| path.is_file()));
        }
    }
    seen.retain(|path| path.is_file());
    Some(seen)
}

/// The paths that a script or a configuration file may include: `include other.conf`, or `import other` for `other.py`.
fn included_by(file: &Path) -> Vec<PathBuf> {
    let text = files::read(file).ok().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default();
    let Some(folder) = file.parent() else { return Vec::new() };
    let module = |word: &str| file.extension().map(|extension| folder.join(word).with_extension(extension));
    words(&text).into_iter().flat_map(|word| [Some(folder.join(word)), module(word)]).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_in_commands_includes_imports_and_folders() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().canonicalize().unwrap();
        let inputs = [
            ("client.py", "from wire import connect"),
            ("wire.py", ""),
            ("my server.conf", "include tuning.conf"),
            ("tuning.conf", ""),
            ("lib/deep/a.jar", ""),
        ];
        for (name, text) in inputs.into_iter().chain([("junit.xml", ""), ("other.py", ""), ("runs/history.jsonl", "")])
        {
            std::fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
            std::fs::write(folder.join(name), text).unwrap();
        }
        let text = "{here}\n{here}/my server.conf\nexec ./client.py --classpath={here}/lib >{here}/runs/x {here}/runs";
        let found = referenced_files(&text.replace("{here}", folder.to_str().unwrap()), &folder, &folder.join("runs"));
        let found: BTreeSet<PathBuf> = found.unwrap().into_iter().filter(|path| path.starts_with(&folder)).collect();
        assert_eq!(found, inputs.iter().map(|(name, _)| folder.join(name)).collect());
    }
}
