//! Describes the *view* of a run: the user's machine as the programs on it see it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

/// The inputs that a replay takes from the recorded run, and any other run from the caller's machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Surroundings {
    /// All variables of the programs.
    pub variables: Option<BTreeMap<String, String>>,
    /// The user and group ID of the programs.
    pub user: Option<(u32, u32)>,
    /// The directory that takes the place of the machine's root.
    pub root: Option<PathBuf>,
    /// For a path that programs see, the machine's directories that are layered there, the first on top. Without any, the
    /// directory is empty.
    pub directories: BTreeMap<PathBuf, Vec<PathBuf>>,
}

/// Joins two paths. Unlike [`Path::join`], it adds no slash for an empty `rest`.
fn joined(start: &Path, rest: &Path) -> PathBuf {
    start.components().chain(rest.components()).collect()
}

impl Surroundings {
    /// The machine's path for one that programs see. It need not exist, and is empty in an empty directory.
    pub fn on_machine(&self, seen: &Path) -> PathBuf {
        let innermost =
            self.directories.iter().rev().find_map(|(key, layers)| Some((seen.strip_prefix(key).ok()?, layers)));
        let Some((rest, layers)) = innermost else {
            let Some(root) = &self.root else { return seen.into() };
            return joined(root, seen.strip_prefix("/").unwrap_or(seen));
        };
        let candidates: Vec<PathBuf> = layers.iter().map(|layer| joined(layer, rest)).collect();
        candidates
            .iter()
            .find(|path| path.symlink_metadata().is_ok())
            .or(candidates.first())
            .cloned()
            .unwrap_or_default()
    }

    /// The path at which programs see a path of the machine. If they also see it at its own path, this is the other one.
    pub fn seen(&self, path: &Path) -> PathBuf {
        let layers =
            self.directories.iter().flat_map(|(key, layers)| layers.iter().map(move |layer| (key.as_path(), layer)));
        let layers = layers.chain(self.root.iter().map(|root| (Path::new("/"), root)));
        let matches = layers.filter_map(|(key, layer)| Some((key, path.strip_prefix(layer).ok()?)));
        match matches.min_by_key(|(key, rest)| (rest.components().count(), joined(key, rest) == path)) {
            Some((key, rest)) => joined(key, rest),
            None => path.into(),
        }
    }
}

/// The settings of a view. The engine leaves them in the run directory while a target of programs runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct ViewSpec {
    /// The differences from the caller's machine. The user is always set, because the sandbox itself is root.
    pub surroundings: Surroundings,
    /// The directories in which the scenario's programs have their files, without links in their paths.
    pub projects: Vec<PathBuf>,
    /// The existing paths whose changes outlast the run, without links.
    pub keep: Vec<PathBuf>,
    /// The nodes that run without an image.
    pub nodes: Vec<ViewNode>,
    /// Whether the processes of Duress itself start as root, and become the programs' user once they have set up their host.
    pub has_root_helpers: bool,
}

/// A node that runs in a view.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct ViewNode {
    /// The name of its host.
    pub name: String,
    /// Whether the scenario asks for root.
    pub is_root: bool,
}

impl ViewSpec {
    /// The name of the file in a run directory.
    pub const FILE: &str = "view.json";

    /// The settings of the run in `directory`, unless it starts no program of the user.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(directory: &Path) -> io::Result<Option<ViewSpec>> {
        match fs::read(directory.join(ViewSpec::FILE)) {
            Ok(json) => Ok(Some(serde_json::from_slice(&json)?)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_directory_maps_a_path_in_both_directions() {
        let directories = [("/home/a", vec![]), ("/home/a/shop", vec!["/ci/runs/bundle".into(), "/ci".into()])];
        let directories = directories.map(|(seen, layers)| (seen.into(), layers)).into();
        let surroundings = Surroundings { directories, ..Surroundings::default() };
        for (seen, real) in
            [("/home/a/shop/x", "/ci/runs/bundle/x"), ("/home/a/shop", "/ci/runs/bundle"), ("/usr", "/usr")]
        {
            assert_eq!(surroundings.on_machine(seen.as_ref()).to_str(), Some(real));
            assert_eq!(surroundings.seen(real.as_ref()).to_str(), Some(seen));
        }
        assert_eq!(surroundings.on_machine("/home/a/.ssh".as_ref()), Path::new(""));
    }
}
