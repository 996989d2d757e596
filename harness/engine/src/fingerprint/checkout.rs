//! Separates the inputs in a checkout from its outputs, and names them in the same way in every checkout.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use crate::project::{Named, WorkTree, is_dependency_directory};
use crate::{output, run_dir};

/// The paths that describe the machine, and differ between machines that run the same programs.
const MACHINE_PATHS: [&str; 8] =
    ["/dev", "/proc", "/run", "/sys", "/etc/hostname", "/etc/hosts", "/etc/machine-id", "/etc/resolv.conf"];
/// The names of the files and directories that Duress and other tools write while the programs stay the same.
const OUTPUT_NAMES: [&str; 5] = ["__pycache__", ".git", "campaign.json", "duress-runs", "duress-seeds"];

/// The project of a scenario that starts programs.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Checkout {
    /// The directory of the scenario's programs, without links.
    here: PathBuf,
    /// The top of the Git work tree around `here`, or else `here`.
    root: PathBuf,
    /// The paths that the programs themselves change.
    kept: Vec<PathBuf>,
}

impl Checkout {
    /// `None` if the scenario starts no program.
    pub(super) fn of(scenario: &Value, named: &Named) -> Option<Checkout> {
        let here = named.directories.first()?.canonicalize().ok()?;
        let root = here.ancestors().find(|directory| directory.join(".git").exists()).unwrap_or(&here).to_owned();
        let kept = scenario["keep"].as_sequence().into_iter().flatten().filter_map(Value::as_str).map(PathBuf::from);
        Some(Checkout { kept: kept.map(|path| path.canonicalize().unwrap_or(path)).collect(), here, root })
    }

    /// The path relative to the checkout, or else the absolute one. Each checkout installs its own dependencies, so those
    /// belong to the machine.
    pub(super) fn name_of(&self, path: &Path) -> PathBuf {
        let mut directories = path.ancestors().skip(1).take_while(|directory| *directory != self.root);
        match path.strip_prefix(&self.root) {
            Ok(relative) if !directories.any(is_dependency_directory) => relative.into(),
            _ => path.into(),
        }
    }

    /// The reverse of [`name_of`](Self::name_of).
    pub(super) fn path_of(&self, name: &Path) -> PathBuf {
        self.root.join(name)
    }

    pub(super) fn contains(&self, path: &Path) -> bool {
        path.starts_with(&self.root)
    }

    /// Whether this directory holds the scenario, and so usually its results too.
    pub(super) fn holds_scenario(&self, directory: &Path) -> bool {
        self.here.starts_with(directory)
    }

    /// Whether a change to this path can change a result. It need not exist.
    pub(super) fn is_input(&self, path: &Path) -> bool {
        let below_root = path.strip_prefix(&self.root).unwrap_or(path);
        let has_output_name = match self.contains(path) {
            true => below_root.iter().any(|name| is_output_name(&name.to_string_lossy())),
            false => path.file_name().is_some_and(|name| is_output_name(&name.to_string_lossy())),
        };
        let is_campaign = path.join("campaign.json").is_file() && !self.holds_scenario(path);
        !has_output_name
            && !is_campaign
            && !MACHINE_PATHS.iter().any(|prefix| path.starts_with(prefix))
            && !self.kept.iter().any(|kept| path.starts_with(kept))
            && !output::is_written(path)
    }

    /// The files that Git tracks, and the scenario's files that it does not ignore. Without Git, at most `max_files` of
    /// those in the scenario's directory. The nearest come first.
    pub(super) fn files(&self, max_files: usize) -> Vec<PathBuf> {
        let Some(own) = WorkTree::below(&self.here) else {
            let is_hidden =
                |path: &Path| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
            let is_foreign = |path: &Path| path.is_dir() && (is_hidden(path) || is_dependency_directory(path));
            return files_below(&self.here, max_files, &|path| self.is_input(path) && !is_foreign(path));
        };
        let mut files = own.visible;
        files.extend(WorkTree::below(&self.root).into_iter().flat_map(|whole| whole.tracked));
        let mut files = Vec::from_iter(files);
        files.sort_by_key(|file| (!file.starts_with(&self.here), file.components().count()));
        files.into_iter().filter(|file| self.is_input(file)).take(max_files).collect()
    }
}

fn is_output_name(name: &str) -> bool {
    let is_shard_file = name.trim_start_matches('.').starts_with("shard-") && name.contains("-of-");
    OUTPUT_NAMES.contains(&name)
        || [".log", ".pid"].iter().any(|extension| name.ends_with(extension))
        || run_dir::started(name).is_some()
        || is_shard_file
}

/// The `wanted` files among the first `max_entries` of a tree, level by level and in the order of their names.
pub(super) fn files_below(directory: &Path, max_entries: usize, is_wanted: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut visited = BTreeSet::new();
    let mut pending = VecDeque::from([directory.to_owned()]);
    while let Some(path) = pending.pop_front() {
        if files.len() >= max_entries || visited.len() >= max_entries {
            break;
        }
        if path.is_file() {
            files.push(path);
        } else if let Ok(real) = path.canonicalize()
            // A link such as `latest` leads to a stored run.
            && (path == directory || is_wanted(&real))
            && visited.insert(real)
        {
            let entries = path.read_dir().into_iter().flatten().flatten().take(max_entries);
            let entries: BTreeSet<PathBuf> = entries.map(|entry| entry.path()).collect();
            pending.extend(entries.into_iter().filter(|entry| is_wanted(entry)));
        }
    }
    files
}
