//! Describes the tree of files in a bundle, and the place of that tree on the machine of its run.
//!
//! A program notices more of a tree than the contents of the files that it reads: names, sizes, modes, times and links.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The folder of a bundle that holds the tree.
pub(crate) const FILES: &str = "files/";
/// The folders of the project, of the home directory and, in a standalone bundle, of the rest of the machine.
pub(crate) const PROJECT_FOLDER: &str = "files/project";
pub(crate) const HOME_FOLDER: &str = "files/home";
pub(crate) const SYSTEM_FOLDER: &str = "files/system";

/// The tree of a bundle.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct Layout {
    /// The path at which the programs saw each folder of the bundle.
    pub(crate) folders: BTreeMap<String, PathBuf>,
    /// Whether the bundle has no files of the project, so that a replay needs a checkout.
    pub(crate) needs_checkout: bool,
    /// The directories that a replay takes from the recipient's checkout, relative to the project's folder.
    pub(crate) dependencies: BTreeSet<PathBuf>,
    /// The [runtimes](crate::home::RUNTIMES) that the run has used. `None` if that is unknown.
    pub(crate) runtimes: Option<BTreeSet<String>>,
    /// The entries, by their names in the bundle.
    pub(crate) entries: BTreeMap<String, Entry>,
}

/// A file, a directory or a link.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Entry {
    #[serde(flatten)]
    pub(crate) kind: Kind,
    pub(crate) mode: u32,
    /// The time of the last modification, in seconds and nanoseconds since 1970.
    pub(crate) modified: (u32, u32),
}

#[derive(Debug, PartialEq, Deserialize, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub(crate) enum Kind {
    Directory,
    /// A file whose contents are in the bundle.
    File,
    /// A file that the run has noticed and not read. A replay fills it with zeros.
    Unread {
        bytes: u64,
    },
    /// A file of the home directory, which a replay takes from the recipient's if it has these contents there.
    Installed {
        xxh3: String,
    },
    Link {
        target: String,
    },
}

impl Entry {
    pub(crate) fn new(kind: Kind, metadata: &Metadata) -> Entry {
        let [seconds, nanoseconds] = [metadata.mtime(), metadata.mtime_nsec()].map(|part| part.try_into().unwrap_or(0));
        Entry { kind, mode: metadata.mode() & 0o777, modified: (seconds, nanoseconds) }
    }
}

impl Layout {
    /// The file of a bundle that holds its layout. Bundles of earlier releases have none.
    pub(crate) const FILE: &str = "layout.json";

    /// The innermost folder that holds a path, and the rest of that path.
    pub(crate) fn place<'a>(&self, seen: &'a Path) -> Option<(&str, &'a Path)> {
        let places = self.folders.iter().filter_map(|(folder, path)| Some((&**folder, seen.strip_prefix(path).ok()?)));
        places.min_by_key(|(folder, rest)| (rest.iter().count(), *folder != PROJECT_FOLDER))
    }

    /// The name of a path in the bundle. `None` if no folder holds it, or if it is not UTF-8.
    pub(crate) fn name_of(&self, seen: &Path) -> Option<String> {
        let (folder, rest) = self.place(seen)?;
        Some(format!("{folder}/{}", rest.to_str()?).trim_end_matches('/').to_owned())
    }
}

/// Whether `name` is a relative path that stays inside the bundle's folder of files.
pub(crate) fn is_inside(name: &str) -> bool {
    name.starts_with(FILES) && is_plain(name.as_ref())
}

/// Whether a relative path stays below the directory at which it starts.
pub(crate) fn is_plain(path: &Path) -> bool {
    path.components().all(|component| matches!(component, Component::Normal(_)))
}
