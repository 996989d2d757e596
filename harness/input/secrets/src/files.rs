//! Finds the files that a scenario names, which may hold its credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use crate::detect::Syntax;

const HERE: &str = "{here}";
/// The limit on a file or a folder. The search is repeated after every run.
const MAX_BYTES: u64 = 1 << 20;
/// The limit on the entries of a folder.
const MAX_ENTRIES: usize = 2_000;
/// Directories that belong to the operating system or to installed software.
const SYSTEM: [&str; 13] =
    ["/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/nix", "/opt", "/proc", "/run", "/sbin", "/sys", "/usr"];
/// Subfolders that tools fill. They are not searched, and neither are hidden ones.
const GENERATED: [&str; 4] = ["__pycache__", "duress-runs", "node_modules", "target"];

/// The syntax of a file, by its extension.
pub(crate) fn syntax(path: &Path) -> Syntax {
    const CODE: [&str; 14] = ["c", "cc", "clj", "cpp", "ex", "go", "java", "js", "kt", "lua", "py", "rb", "rs", "ts"];
    if has_extension(path, &CODE) { Syntax::Code } else { Syntax::Config }
}

pub(crate) fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// Whether a path without links belongs to the operating system or to installed software.
pub fn is_system(path: &Path) -> bool {
    SYSTEM.iter().any(|system| path.starts_with(system))
}

/// Whether a relative path is hidden, or is in a folder that tools fill.
pub fn is_generated(relative: &Path) -> bool {
    relative.iter().any(|name| name.as_encoded_bytes().starts_with(b".") || GENERATED.iter().any(|own| name == *own))
}

/// The contents of a file, unless it is binary.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

/// The small text files that a scenario names, alone or by their folder.
#[derive(Default)]
pub(crate) struct NamedFiles {
    pub(crate) texts: BTreeMap<PathBuf, String>,
    folders: BTreeSet<PathBuf>,
}

impl NamedFiles {
    /// Reads the files that `texts`, the strings of a scenario in the directory `here`, refer to.
    pub(crate) fn read(texts: &[String], here: &Path) -> NamedFiles {
        let mut files = NamedFiles::default();
        let own = here.canonicalize().ok().filter(|here| here.parent().is_some());
        for text in texts {
            for (range, path) in references(text, here) {
                let Ok(real) = path.canonicalize() else { continue };
                // A project may itself live under /opt or /usr/src.
                let is_own = own.as_ref().is_some_and(|own| real.starts_with(own));
                if !is_own && is_system(&real) {
                    continue;
                }
                let holds_home = std::env::home_dir().is_some_and(|home| home.starts_with(&real));
                if real.is_file() {
                    files.add(path);
                } else if (is_own || text[range].starts_with(HERE)) && !holds_home {
                    small_folder(&path).into_iter().flatten().for_each(|file| files.add(file));
                    files.folders.insert(path);
                }
            }
        }
        files
    }

    fn add(&mut self, path: PathBuf) {
        let is_small = path.metadata().is_ok_and(|file| file.len() <= MAX_BYTES);
        if is_small
            && !self.texts.contains_key(&path)
            && let Ok(bytes) = std::fs::read(&path)
            && let Some(text) = as_text(&bytes)
        {
            self.texts.insert(path, text.into());
        }
    }

    /// The texts of the `.env` files in the named folders, which a program may load.
    pub(crate) fn variable_files(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for folder in &self.folders {
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten().take(MAX_ENTRIES) {
                if entry.file_name().as_encoded_bytes().starts_with(b".env") {
                    texts.extend(small_text(&entry.path()));
                }
            }
        }
        texts
    }
}

/// The regular files below a folder. `None` if they exceed the limits. Links are not followed.
fn small_folder(folder: &Path) -> Option<Vec<PathBuf>> {
    let mut pending = vec![folder.to_owned()];
    let mut files = Vec::new();
    let mut bytes = 0;
    let mut entries = 0;
    while let Some(folder) = pending.pop() {
        for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
            let Some(metadata) = entry.metadata().ok().filter(|_| !is_generated(entry.file_name().as_ref())) else {
                continue;
            };
            if metadata.is_dir() {
                pending.push(entry.path());
            } else if metadata.is_file() {
                bytes += metadata.len();
                files.push(entry.path());
            }
            entries += 1;
            if bytes > MAX_BYTES || entries > MAX_ENTRIES {
                return None;
            }
        }
    }
    Some(files)
}

/// The existing paths that `text` names, as `{here}/…` or as an absolute path.
pub fn references(text: &str, here: &Path) -> Vec<(Range<usize>, PathBuf)> {
    /// How many separators a path may contain, such as the spaces of `my server.conf`.
    const MAX_SEPARATORS: usize = 8;
    let mut found = Vec::new();
    let mut done = 0;
    for (start, _) in text.match_indices(['/', '{']) {
        let is_relative = text[start..].starts_with("{here}/");
        let starts_word = text[..start].chars().next_back().is_none_or(|c| is_separator(c) && c != '}');
        if start < done
            || !is_relative && (!starts_word || text[start..].starts_with(['{']) || text[start..].starts_with("//"))
        {
            continue;
        }
        let (base, from) = if is_relative { (here, start + HERE.len() + 1) } else { (Path::new(""), start) };
        let ends = text[from..].match_indices(is_separator).map(|(at, _)| from + at).chain([text.len()]);
        let candidates = ends.take(MAX_SEPARATORS).map(|end| (start..end, normalize(&base.join(&text[from..end]))));
        if let Some((range, path)) = candidates.filter(|(_, path)| path.parent().is_some() && path.exists()).last() {
            done = range.end;
            found.push((range, path));
        }
    }
    found
}

/// The start of a regular file, as text.
pub(crate) fn small_text(path: &Path) -> Option<String> {
    const MAX_TEXT_BYTES: u64 = 64 << 10;
    let length = path.metadata().ok().filter(std::fs::Metadata::is_file)?.len();
    let mut bytes = Vec::new();
    std::fs::File::open(path).ok()?.take(length.min(MAX_TEXT_BYTES)).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || "\"'`=:;,|&<>()[]{}".contains(c)
}

/// `path` without `.` and `..`.
pub fn normalize(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for component in path.components() {
        if component == Component::ParentDir {
            clean.pop();
        } else {
            clean.push(component);
        }
    }
    clean
}
