//! Finds the files of a project that may hold secrets although its scenario does not name them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use crate::files::small_text;
use crate::passages::Passages;
use crate::variable_file;

/// A search lists this many directory entries, nearest first, in about 20 ms.
const MAX_ENTRIES: usize = 30_000;
/// The limit on the entries of one directory, so that a data set cannot use up the search.
const MAX_ENTRIES_PER_DIRECTORY: usize = 3_000;
/// The limit on the files of each kind that are read.
const MAX_FILES: usize = 200;
/// A hunt makes many runs in a second, so they share a search for this long.
const MAX_AGE: Duration = Duration::from_secs(10);
/// Directories of tools and dependencies.
const SKIPPED: [&str; 8] = [".cache", ".git", ".venv", "__pycache__", "duress-runs", "node_modules", "target", "venv"];

/// A `.env` file, with its names and values.
pub(crate) struct VariableFile {
    pub(crate) path: PathBuf,
    pub(crate) variables: Vec<(String, String)>,
}

impl VariableFile {
    pub(crate) fn read(path: PathBuf) -> Option<VariableFile> {
        Some(VariableFile { variables: variable_file::parse(&small_text(&path)?), path })
    }
}

/// The files in and below a scenario's directory, and in the rest of its Git repository. The nearest come first.
pub(crate) struct ProjectFiles {
    searched: Instant,
    pub(crate) variable_files: Vec<VariableFile>,
    yaml_files: Vec<PathBuf>,
    documents: OnceLock<Documents>,
}

/// The YAML files of a project, and the files that they name as an `env_file`.
#[derive(Default)]
pub(crate) struct Documents {
    pub(crate) yaml: Vec<(PathBuf, Passages)>,
    pub(crate) variable_files: Vec<VariableFile>,
}

impl ProjectFiles {
    /// The files around the directory `here`.
    pub(crate) fn around(here: &Path) -> Arc<ProjectFiles> {
        static RECENT: Mutex<BTreeMap<PathBuf, Arc<ProjectFiles>>> = Mutex::new(BTreeMap::new());
        let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, files| files.searched.elapsed() < MAX_AGE);
        recent.entry(here.to_owned()).or_insert_with(|| Arc::new(ProjectFiles::search(here))).clone()
    }

    fn search(here: &Path) -> ProjectFiles {
        let mut paths = Vec::new();
        let mut budget = MAX_ENTRIES;
        list(here, None, &mut budget, &mut paths);
        // Libraries look for a `.env` in all parent directories.
        let above: Vec<PathBuf> = here.ancestors().skip(1).map(|parent| parent.join(".env")).collect();
        if let Some(repository) = here.ancestors().find(|directory| directory.join(".git").exists())
            && repository != here
        {
            list(repository, Some(here), &mut budget, &mut paths);
        }
        let (yaml_files, others): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| is_yaml(path));
        let variable_files = others.into_iter().chain(above).filter_map(VariableFile::read).take(MAX_FILES).collect();
        ProjectFiles { searched: Instant::now(), variable_files, yaml_files, documents: OnceLock::new() }
    }

    /// Reads the YAML files. Only the search for the source of a secret needs them.
    pub(crate) fn documents(&self) -> &Documents {
        self.documents.get_or_init(|| {
            let mut documents = Documents::default();
            let mut named = BTreeSet::new();
            for path in self.yaml_files.iter().take(MAX_FILES) {
                let Some(passages) = Passages::of_yaml_file(path) else { continue };
                named.extend(passages.env_files().map(|name| path.with_file_name(name)));
                documents.yaml.push((path.clone(), passages));
            }
            documents.variable_files = named.into_iter().filter_map(VariableFile::read).take(MAX_FILES).collect();
            documents
        })
    }
}

/// Adds the YAML and `.env` files below `root`, level by level. Links to directories are not followed.
fn list(root: &Path, done: Option<&Path>, budget: &mut usize, paths: &mut Vec<PathBuf>) {
    let mut pending = VecDeque::from([root.to_owned()]);
    while let Some(directory) = pending.pop_front()
        && *budget > 0
    {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        let mut entries: Vec<_> = entries.take(MAX_ENTRIES_PER_DIRECTORY).collect();
        *budget = budget.saturating_sub(entries.len() + 1);
        entries.sort_by_cached_key(std::fs::DirEntry::file_name);
        for entry in entries {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if Some(path.as_path()) != done && !is_skipped(&entry.file_name().to_string_lossy()) {
                    pending.push_back(path);
                }
            } else if is_yaml(&path) || variable_file::has_private_name(&path) {
                paths.push(path);
            }
        }
    }
}

fn is_skipped(name: &str) -> bool {
    // A run directory has a name such as `20270131T120000Z`.
    let is_run = name.starts_with("20") && name.get(8..9) == Some("T") && name.get(15..16) == Some("Z");
    is_run || SKIPPED.contains(&name)
}

fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
}
