//! The files that a process sees, as far as the input shows them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::Location;
use crate::shared_rules::{Medium, medium};
use crate::source::{
    Line, MAX_FILE_BYTES, MAX_FILES, MAX_TOTAL_BYTES, Overlay, absolute, normalize, quote, read_regular,
};
use crate::table::matches;

/// A file that the input holds or names. It has at least one line.
pub(super) struct File(pub(super) Vec<Line>);

/// Files by their names or paths.
pub(super) type Files = BTreeMap<String, Rc<File>>;

impl File {
    pub(super) fn new(path: &Path, text: &str) -> Rc<File> {
        let first = Location { file: path.into(), line: 1 };
        Rc::new(File(text.split('\n').zip(1..).map(|(text, line)| (first.on(line), text.into())).collect()))
    }

    /// A file in the YAML value at `at`. Only a literal block has a line of `input` for each of its own.
    pub(super) fn embedded(at: &Location, text: &str, input: &[&str]) -> Rc<File> {
        let locate = |(index, text): (usize, &str)| {
            let is_literal = input.get(at.line + index).is_some_and(|line| line.trim() == text.trim());
            (at.on(if is_literal { at.line + index + 1 } else { at.line }), text.to_owned())
        };
        Rc::new(File(text.split('\n').enumerate().map(locate).collect()))
    }

    pub(super) fn text(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect::<Vec<_>>().join("\n")
    }

    pub(super) fn at(&self) -> &Location {
        &self.0[0].0
    }
}

/// This machine's files, and the limit on the text that one input may expand to.
#[derive(Default)]
pub(super) struct Context {
    /// Whether only the files in `overlay` can be read.
    pub(super) is_isolated: bool,
    pub(super) runs_scripts: bool,
    pub(super) overlay: Overlay,
    pub(super) bytes: Cell<usize>,
}

impl Context {
    /// Counts text that was read or expanded. Returns whether the total is still within the limit. If not, the caller
    /// may stop early, because the input is refused.
    pub(super) fn charge(&self, bytes: usize) -> bool {
        const OVERHEAD: usize = 16;
        self.bytes.set(self.bytes.get().saturating_add(bytes + OVERHEAD));
        self.bytes.get() <= Context::MAX_BYTES
    }

    pub(super) const MAX_BYTES: usize = 4 * MAX_TOTAL_BYTES;

    pub(super) fn text(&self, path: &Path) -> io::Result<String> {
        let bytes = match self.overlay.get(&absolute(path)) {
            Some(text) => text.clone().into_bytes(),
            None if self.is_isolated || !self.charge(0) => {
                return Err(io::Error::other("the file is not in the input"));
            }
            None => read_regular(path)?,
        };
        match bytes.len() <= MAX_FILE_BYTES && self.charge(bytes.len()) && !bytes.contains(&0) {
            true => Ok(String::from_utf8_lossy(&bytes).into_owned()),
            false => Err(io::Error::other("the file is too large, or is not text")),
        }
    }

    pub(super) fn file(&self, path: &Path) -> Option<Rc<File>> {
        Some(File::new(shortened(path), &self.text(path).ok()?))
    }

    /// The files of a directory whose names match. `None` if any of them cannot be read.
    pub(super) fn list(&self, directory: &Path, pattern: &str) -> Option<Files> {
        let entries = Path::new(".").join(directory).read_dir().ok().filter(|_| !self.is_isolated)?;
        let mut files = Files::new();
        for entry in entries {
            let name = entry.ok()?.file_name().to_string_lossy().into_owned();
            (self.charge(name.len()) && files.len() < MAX_FILES).then_some(())?;
            if is_match(pattern, &name) && !directory.join(&name).is_dir() {
                files.insert(name.clone(), self.file(&directory.join(name))?);
            }
        }
        Some(files)
    }
}

/// A path without the current directory.
pub(crate) fn shortened(path: &Path) -> &Path {
    std::env::current_dir().ok().and_then(|current| path.strip_prefix(current).ok()).unwrap_or(path)
}

fn is_match(pattern: &str, name: &str) -> bool {
    matches(pattern, name) && !name.contains('/') && (!name.starts_with('.') || pattern.starts_with('.'))
}

/// Whether the data in a mount outlives its process and a reboot. The texts are noun phrases.
#[derive(Clone)]
pub(super) enum Backing {
    Persistent,
    Temporary(String),
    Unknown(String),
}

impl Backing {
    /// The backing of a directory on the host.
    pub(super) fn of_host_path(path: &str) -> Backing {
        let place = format!("the host's {}", quote(path));
        match medium(path) {
            Medium::Disk => Backing::Persistent,
            Medium::Memory => Backing::Temporary(format!("{place}, which is in memory")),
            Medium::Scratch => Backing::Unknown(format!("{place}, which many systems clear")),
            Medium::Variable => Backing::Unknown(format!("{place}, which depends on a variable")),
        }
    }
}

#[derive(Clone)]
pub(super) enum Content {
    /// All files, by their paths inside the mount. A single mounted file has an empty path.
    Files(Files),
    /// A file or directory of this machine.
    Local(PathBuf),
    /// Files that the input does not have.
    Hidden,
    /// Only the files that the pod's own containers write.
    Empty,
}

/// The reason that two instances of a process can have one mount at the same time.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Sharing {
    Replicas,
    /// An update starts the new instance before the old one has ended.
    Update,
}

#[derive(Clone)]
pub(super) struct Mount {
    pub(super) path: PathBuf,
    /// The volume's name in the input.
    pub(super) name: String,
    /// The part of the volume that is mounted.
    pub(super) sub_path: String,
    /// The identity of writable storage, which other processes may mount too.
    pub(super) storage: Option<String>,
    pub(super) sharing: Option<Sharing>,
    /// The directory on the host, if the mount is one.
    pub(super) host_path: Option<String>,
    pub(super) at: Location,
    pub(super) backing: Backing,
    pub(super) content: Content,
}

impl Mount {
    pub(super) fn new(path: &str, at: &Location, backing: Backing) -> Mount {
        let name = path.into();
        let path = normalize(&Path::new("/").join(path));
        Mount {
            path,
            name,
            sub_path: String::new(),
            storage: None,
            sharing: None,
            host_path: None,
            at: at.clone(),
            backing,
            content: Content::Hidden,
        }
    }
}

#[derive(Clone)]
pub(super) struct FileSystem<'a> {
    pub(super) context: &'a Context,
    pub(super) mounts: Vec<Mount>,
    /// Files whose place is not known, and that match by their names alone.
    pub(super) loose: Content,
}

impl<'a> FileSystem<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        FileSystem { context, mounts: Vec::new(), loose: Content::Hidden }
    }

    /// The innermost mount that holds a path.
    pub(super) fn mount_of(&self, path: &Path) -> Option<&Mount> {
        self.mounts
            .iter()
            .filter(|mount| path.starts_with(&mount.path))
            .max_by_key(|mount| mount.path.as_os_str().len())
    }

    /// The files at a path whose last component may contain `*`. `None` if the input does not show them all.
    pub(super) fn find(&self, path: &Path) -> Option<Files> {
        let path = normalize(path);
        let directory = path.parent()?;
        let pattern = path.file_name()?.to_str()?;
        if pattern.contains(['?', '[', '$']) || directory.to_string_lossy().contains(['*', '?', '[', '$']) {
            return None;
        }
        let mut mounted = Files::new();
        for mount in self.mounts.iter().filter(|mount| mount.path.parent() == Some(directory)) {
            let name = mount.path.file_name()?.to_str()?;
            let file = match &mount.content {
                _ if !is_match(pattern, name) => continue,
                Content::Files(files) => files.get("")?.clone(),
                Content::Local(path) => self.context.file(path)?,
                Content::Hidden | Content::Empty => return None,
            };
            mounted.insert(name.into(), file);
        }
        let mut files = match self.mount_of(directory) {
            _ if mounted.contains_key(pattern) => Files::new(),
            Some(mount) => self.list(&mount.content, directory.strip_prefix(&mount.path).ok()?, pattern)?,
            None if mounted.is_empty() => {
                self.list(&self.loose, Path::new(""), pattern).filter(|all| !all.is_empty())?
            }
            None => Files::new(),
        };
        files.extend(mounted);
        Some(files)
    }

    /// The files of a mount, if the input has them. Those in subdirectories of this machine are left out.
    pub(super) fn contents(&self, mount: &Mount) -> Option<Files> {
        match &mount.content {
            Content::Files(files) => Some(files.clone()),
            Content::Local(path) if path.is_dir() => self.context.list(path, "*"),
            Content::Local(path) => Some([(String::new(), self.context.file(path)?)].into()),
            Content::Hidden | Content::Empty => None,
        }
    }

    pub(super) fn file(&self, path: &Path) -> Option<Rc<File>> {
        self.find(path)?.into_values().next()
    }

    fn list(&self, content: &Content, directory: &Path, pattern: &str) -> Option<Files> {
        match content {
            Content::Files(files) => {
                self.context.charge(files.len()).then_some(())?;
                let name = |path: &str| Some(Path::new(path).strip_prefix(directory).ok()?.to_str()?.to_owned());
                let named = files.iter().filter_map(|(path, file)| Some((name(path)?, file.clone())));
                Some(named.filter(|(name, _)| is_match(pattern, name)).collect())
            }
            Content::Local(root) => self.context.list(&root.join(directory), pattern),
            Content::Hidden | Content::Empty => None,
        }
    }
}
