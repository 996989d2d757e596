//! Finds the files that a scenario refers to, and gives each a place in the bundle.
//!
//! Files of the scenario's project go to `files/project`, with their layout. Text files elsewhere go to `files/other-N`.
//! Installed programs and everything that cannot be packed keep their absolute paths.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use crate::detect::Syntax;

/// The folder of a bundle that holds these files.
pub const FOLDER: &str = "files/";
/// Stands for the directory into which `replay` has unpacked the bundle.
pub const ROOT_TOKEN: &str = "__BUNDLE__";
/// Maximum number of files to pack or unpack.
pub const MAX_FILES: usize = 2_000;
/// Maximum total size of the files to pack or unpack.
pub const MAX_BYTES: u64 = 256 << 20;
/// A larger file is not searched for the names of other files.
const MAX_SEARCHED_BYTES: usize = 1 << 20;
/// The limit on a folder in [`Reach::SmallFolders`].
const MAX_SMALL_FOLDER_BYTES: u64 = 1 << 20;

const HERE: &str = "{here}";
/// Directories that belong to the operating system or to installed software.
const SYSTEM: [&str; 13] =
    ["/bin", "/boot", "/dev", "/etc", "/lib", "/lib64", "/nix", "/opt", "/proc", "/run", "/sbin", "/sys", "/usr"];
/// Subfolders that are left out when a whole folder is packed, like hidden ones.
const GENERATED: [&str; 4] = ["__pycache__", "duress-runs", "node_modules", "target"];
/// The omitted subfolders without which the programs in a checkout do not run.
const DEPENDENCIES: [&str; 3] = [".venv", "node_modules", "target"];
/// Key stores, which cannot be masked.
const KEY_STORES: [&str; 6] = ["der", "jks", "key", "keystore", "p12", "pfx"];

/// The syntax of a file, by its extension.
pub(crate) fn syntax(path: &Path) -> Syntax {
    const CODE: [&str; 14] = ["c", "cc", "clj", "cpp", "ex", "go", "java", "js", "kt", "lua", "py", "rb", "rs", "ts"];
    if has_extension(path, &CODE) { Syntax::Code } else { Syntax::Config }
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension().is_some_and(|found| extensions.iter().any(|extension| found == *extension))
}

/// A file to pack.
pub struct Input {
    pub bytes: Vec<u8>,
    pub is_executable: bool,
}

impl Input {
    /// The contents, unless the file is binary.
    pub fn text(&self) -> Option<&str> {
        std::str::from_utf8(&self.bytes).ok().filter(|text| !text.contains('\0'))
    }
}

/// Which of the files that a scenario refers to are read.
#[derive(Clone, Copy, PartialEq)]
pub enum Reach {
    /// No file.
    Nothing,
    /// Single files, and folders that are small enough to search after every run.
    SmallFolders,
    /// All that fit into a bundle.
    Everything,
}

/// The files of one scenario.
pub struct Files {
    here: PathBuf,
    /// The closest folder that contains `here` and every file that the scenario reaches from there.
    root: PathBuf,
    /// The files to pack, by absolute path.
    pub packed: BTreeMap<PathBuf, Input>,
    /// The folders that are packed as a whole.
    folders: BTreeSet<PathBuf>,
    /// The paths that the scenario refers to and that the recipient must have.
    pub(crate) external: BTreeSet<PathBuf>,
    /// The [`DEPENDENCIES`] in those folders that were searched.
    omitted: Vec<PathBuf>,
    bytes: u64,
    reach: Reach,
}

impl Files {
    /// Collects the files that `texts`, the strings of a scenario, refer to. Those out of `reach` stay external.
    pub fn collect(texts: &[String], here: &Path, reach: Reach) -> Files {
        let (here, pack) = (normalize(here), reach != Reach::Nothing);
        let (packed, folders, external, omitted) = Default::default();
        let mut files = Files { root: here.clone(), here, packed, folders, external, omitted, bytes: 0, reach };
        for text in texts {
            for (range, path) in files.references(text) {
                let is_relative = text[range].starts_with(HERE);
                if pack && files.add(&path, is_relative) {
                    while is_relative && !path.starts_with(&files.root) && files.root.pop() {}
                } else if path.is_file() || is_relative || path.starts_with(&files.here) {
                    files.external.insert(path);
                }
            }
        }
        // After `cd {here}` or `PYTHONPATH={here}`, any word can be a file's name.
        let is_bare = |text: &String| text.match_indices(HERE).any(|(at, _)| !text[at + HERE.len()..].starts_with('/'));
        if pack && texts.iter().any(is_bare) {
            let names = texts.iter().flat_map(|text| relative_names(text));
            let paths: Vec<PathBuf> =
                names.flat_map(|name| candidates(&files.here, name, Some("py".as_ref()))).collect();
            paths.iter().for_each(|path| _ = files.add(path, true));
        }
        files.add_includes();
        files
    }

    /// Adds the files that programs have loaded although no text names them. The paths are relative to `files/project`.
    pub(crate) fn add_loaded(&mut self, paths: &[PathBuf]) {
        for relative in paths {
            let path = normalize(&self.root.join(relative));
            if path.starts_with(&self.root) && path.is_file() && !self.add(&path, true) {
                self.external.insert(path);
            }
        }
    }

    /// Adds the files of a command that runs in `here` and may read anything there: the whole folder if it fits, and the
    /// files that the words name, which may be in a folder such as `target`.
    pub(crate) fn add_command<'a>(&mut self, words: impl Iterator<Item = &'a str>) {
        let here = self.here.clone();
        for word in words {
            let path = normalize(&here.join(word.split(is_separator).next().unwrap_or(word)));
            if path.starts_with(&here) && path.is_file() {
                self.add(&path, false);
            }
        }
        if !self.add(&here, true) {
            self.external.insert(here);
        }
        self.add_includes();
    }

    /// The existing paths that `text` names, as `{here}/…` or as an absolute path.
    fn references(&self, text: &str) -> Vec<(Range<usize>, PathBuf)> {
        /// How many separators a path may contain, such as the spaces of `my server.conf`.
        const MAX_SEPARATORS: usize = 8;
        let (mut found, mut done) = (Vec::new(), 0);
        for (start, _) in text.match_indices(['/', '{']) {
            let is_relative = text[start..].starts_with("{here}/");
            let starts_word = text[..start].chars().next_back().is_none_or(|c| is_separator(c) && c != '}');
            if start < done
                || !is_relative && (!starts_word || text[start..].starts_with(['{']) || text[start..].starts_with("//"))
            {
                continue;
            }
            let (base, from) = if is_relative { (&*self.here, start + HERE.len() + 1) } else { (Path::new(""), start) };
            let ends = text[from..].match_indices(is_separator).map(|(at, _)| from + at).chain([text.len()]);
            let candidates = ends.take(MAX_SEPARATORS).map(|end| (start..end, normalize(&base.join(&text[from..end]))));
            if let Some((range, path)) = candidates.filter(|(_, path)| path.parent().is_some() && path.exists()).last()
            {
                done = range.end;
                found.push((range, path));
            }
        }
        found
    }

    /// Packs a file or a folder if that is possible and useful. Returns whether it is packed.
    fn add(&mut self, path: &Path, is_relative: bool) -> bool {
        if self.is_packed(path) {
            return true;
        }
        let Ok(real) = path.canonicalize() else { return false };
        let in_project = is_relative || path.starts_with(&self.here) && self.here.parent().is_some();
        // A project may itself live under /opt or /usr/src. A link out of it, as in a Python venv, is an installed program.
        let is_own = self.here.canonicalize().is_ok_and(|here| here.parent().is_some() && real.starts_with(here));
        if !is_own && SYSTEM.iter().any(|system| real.starts_with(system)) {
            return false;
        }
        if real.is_dir() {
            let holds_home = std::env::home_dir().is_some_and(|home| home.starts_with(&real));
            return in_project && !holds_home && self.add_folder(path);
        }
        let Some(input) = self.read(path) else { return false };
        let is_installed = input.is_executable && !is_own && !is_relative;
        if is_installed || input.text().is_none() && (!in_project || has_extension(path, &KEY_STORES)) {
            return false;
        }
        self.bytes += input.bytes.len() as u64;
        self.packed.insert(path.to_owned(), input);
        true
    }

    /// Reads a regular file that fits within the limits.
    fn read(&self, path: &Path) -> Option<Input> {
        let metadata = path.metadata().ok().filter(|found| found.is_file() && found.len() <= MAX_BYTES - self.bytes)?;
        if self.packed.len() >= MAX_FILES || path.to_str().is_none() {
            return None;
        }
        let mut bytes = Vec::new();
        std::fs::File::open(path).ok()?.take(metadata.len()).read_to_end(&mut bytes).ok()?;
        Some(Input { bytes, is_executable: metadata.permissions().mode() & 0o100 != 0 })
    }

    /// Packs a folder's files, or none if they exceed the limits. Links are not followed.
    fn add_folder(&mut self, folder: &Path) -> bool {
        let (mut pending, mut paths, mut bytes, mut entries) = (vec![folder.to_owned()], Vec::new(), self.bytes, 0);
        while let Some(folder) = pending.pop() {
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
                let (name, Ok(metadata)) = (entry.file_name(), entry.metadata()) else { continue };
                if DEPENDENCIES.iter().any(|dependencies| name == *dependencies) {
                    self.omitted.push(entry.path());
                }
                if name.as_encoded_bytes().starts_with(b".") || GENERATED.iter().any(|generated| name == *generated) {
                    continue;
                }
                if metadata.is_dir() {
                    pending.push(entry.path());
                } else if metadata.is_file() {
                    bytes += metadata.len();
                    paths.push(entry.path());
                }
                entries += 1;
                let is_out_of_reach = self.reach == Reach::SmallFolders && bytes - self.bytes > MAX_SMALL_FOLDER_BYTES;
                if is_out_of_reach || self.packed.len() + entries > MAX_FILES || bytes > MAX_BYTES {
                    return false;
                }
            }
        }
        for path in &paths {
            if !self.add(path, true) {
                self.external.insert(path.clone());
            }
        }
        !paths.is_empty() && self.folders.insert(folder.to_owned())
    }

    /// Adds the files that packed files include or import from their own folder.
    fn add_includes(&mut self) {
        let mut searched = BTreeSet::new();
        while let Some((path, input)) = self.packed.iter().find(|(path, _)| !searched.contains(*path)) {
            searched.insert(path.clone());
            let (Some(text), Some(folder)) = (input.text(), path.parent()) else { continue };
            if text.len() > MAX_SEARCHED_BYTES {
                continue;
            }
            let lines =
                || text.lines().map(str::trim_start).filter(|line| !line.starts_with("# ") && !line.starts_with("// "));
            let is_import = |line: &str| ["import", "require", "include"].iter().any(|keyword| line.contains(keyword));
            let mut named = BTreeSet::new();
            for line in lines() {
                let extension = path.extension().filter(|_| is_import(line));
                let paths = relative_names(line).flat_map(|name| candidates(folder, name, extension));
                named.extend(paths.filter(|path| path.is_file() || is_import(line) && path.is_dir()));
            }
            let from_here = lines().flat_map(|line| self.references(line)).map(|(_, path)| path);
            named.extend(from_here.filter(|path| path.starts_with(&self.here) && path.is_file()));
            named.iter().for_each(|path| _ = self.add(path, false));
        }
    }

    /// The texts of the `.env` files in the scenario's folders. They are not packed, but a program may load them.
    pub(crate) fn variable_files(&self) -> Vec<String> {
        let mut texts = Vec::new();
        for folder in self.folders.iter().chain(&self.external).chain([&self.here]) {
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten().take(MAX_FILES) {
                if entry.file_name().as_encoded_bytes().starts_with(b".env") {
                    texts.extend(small_text(&entry.path()));
                }
            }
        }
        texts
    }

    /// Leaves a mounted directory to the recipient, unless it is packed together with its dependencies.
    pub(crate) fn require_complete(&mut self, directory: &Path) {
        if !self.folders.contains(directory) || self.omitted.iter().any(|omitted| omitted.starts_with(directory)) {
            self.folders.retain(|folder| !folder.starts_with(directory));
            self.external.insert(directory.into());
        }
    }

    fn is_packed(&self, path: &Path) -> bool {
        self.packed.contains_key(path) || self.folders.contains(path)
    }

    /// The name of `here` in the bundle.
    pub fn here_name(&self) -> String {
        self.name(&self.here)
    }

    /// The name of a packed file or folder in the bundle.
    pub fn name(&self, path: &Path) -> String {
        if let Ok(inside) = path.strip_prefix(&self.root) {
            return format!("{FOLDER}project/{}", inside.display()).trim_end_matches('/').to_owned();
        }
        // Files that share a folder stay together, because they may include each other.
        let mut folders =
            self.packed.keys().filter(|other| !other.starts_with(&self.root)).filter_map(|other| other.parent());
        let folders: BTreeSet<&Path> = folders.by_ref().collect();
        let found =
            folders.iter().enumerate().find_map(|(index, folder)| Some((index, path.strip_prefix(folder).ok()?)));
        let (index, inside) = found.unwrap_or((0, path));
        format!("{FOLDER}other-{}/{}", index + 1, inside.display())
    }

    /// The edits that make the paths in `text` work after unpacking.
    pub fn edits(&self, text: &str) -> Vec<(Range<usize>, String)> {
        let edit = |(range, path): (Range<usize>, PathBuf)| match text[range.clone()].starts_with(HERE) {
            true if self.external.contains(&path) && !self.is_packed(&path) => {
                Some((range, path.display().to_string()))
            }
            false if self.is_packed(&path) => Some((range, format!("{ROOT_TOKEN}/{}", self.name(&path)))),
            _ => None,
        };
        self.references(text).into_iter().filter_map(edit).collect()
    }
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

/// The words of `text` that can name something inside a folder. Hidden files are packed only if the scenario names them.
fn relative_names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(is_separator).map(|word| word.trim_start_matches("./").trim_start_matches('/'));
    words.filter(|word| !word.is_empty() && !word.starts_with('.') && !word.contains("/.") && !GENERATED.contains(word))
}

/// The paths that `name` may mean in `folder`: itself, or a module with the given extension.
fn candidates(folder: &Path, name: &str, extension: Option<&std::ffi::OsStr>) -> impl Iterator<Item = PathBuf> + use<> {
    let module = extension.map(|extension| folder.join(name.replace('.', "/")).with_extension(extension));
    std::iter::once(folder.join(name)).chain(module).map(|path| normalize(&path))
}

/// `path` without `.` and `..`.
fn normalize(path: &Path) -> PathBuf {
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
