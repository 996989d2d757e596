//! Finds the places where an ordinary user can write below the directories of other users, such as `/home/me`, `/var/tmp` or
//! `/srv/data`. Each needs an overlay of its own, because overlayfs cannot copy a [foreign](Ownership::is_foreign) parent up.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::path::{Path, PathBuf};

use crate::mounts::MountTable;
use crate::ownership::{Ownership, is_writable};

/// The search sees `/var/lib/app/data`, and nothing deeper.
const MAX_DEPTH: usize = 4;
/// Every run repeats the search, and each directory takes a few microseconds.
const MAX_DIRECTORIES: usize = 1_500;
/// These trees are the kernel's, or are large and hold installed software. `/usr/local` is searched all the same.
const SKIPPED: [&str; 7] = ["/dev", "/etc", "/nix", "/proc", "/snap", "/sys", "/usr"];

/// The places at or above the `named` directories, and those near the root.
pub(crate) fn writable_places(named: &[PathBuf], ownership: Ownership, mounts: &MountTable) -> BTreeSet<PathBuf> {
    let mut places = BTreeSet::new();
    if !ownership.has_foreign_files() {
        return places;
    }
    let is_foreign = |path: &Path| path.metadata().is_ok_and(|file| ownership.is_foreign(&file));
    for directory in named.iter().flat_map(|path| path.ancestors()) {
        if is_writable(directory) && (is_foreign(directory) || directory.parent().is_some_and(is_foreign)) {
            places.insert(directory.to_owned());
        }
    }

    // Each entry is a foreign directory, its depth, and whether it has an overlay of its own.
    let mut pending = VecDeque::from([(PathBuf::from("/"), 0, true), (PathBuf::from("/usr/local"), 2, false)]);
    let mut budget = MAX_DIRECTORIES;
    while let Some((parent, depth, has_overlay)) = pending.pop_front() {
        for entry in fs::read_dir(&parent).into_iter().flatten().flatten() {
            let path = entry.path();
            let is_skipped = SKIPPED.iter().any(|tree| path == Path::new(tree)) || mounts.is_automatic(&path);
            if is_skipped || !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                continue;
            }
            let Some(left) = budget.checked_sub(1) else { return places };
            budget = left;
            let is_foreign = is_foreign(&path);
            let is_place = (is_foreign || !has_overlay) && is_writable(&path);
            if is_place {
                places.insert(path.clone());
            }
            if is_foreign && depth + 1 < MAX_DEPTH {
                pending.push_back((path, depth + 1, is_place || depth == 0));
            }
        }
    }
    places
}
