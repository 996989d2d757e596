//! Merges layers in memory, as the OCI image specification says under "Applying changesets", and writes the result.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use duress_containers::{ImageFile, UnpackedImage};
use duress_deploy_api::guest::paths;
use nix::sys::stat::Mode;

use crate::layer::{self, Attributes, Entry, Kind};
use crate::stream::over_limit;

const ROOT: usize = 0;
const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
/// Linux's limits on the symbolic links in one path, and on its length.
const MAX_LINKS: usize = 40;
const MAX_PATH_BYTES: usize = 4096;
/// The limit on the files of an image, including the directories that its entries only imply.
const MAX_NODES: usize = 4_000_000;
/// The attributes of a directory without an entry.
const IMPLIED: Attributes = Attributes { mode: 0o755, owner: [0; 2], modified: 0 };

enum Content {
    /// The index of each child, by name. Invariant: no name is empty, `.` or `..`, or has a `/`.
    Directory(BTreeMap<Vec<u8>, usize>),
    /// A file of an unpacked layer.
    File(PathBuf),
    Text(&'static str),
    Symlink(Vec<u8>),
    Fifo,
}

/// The files of an image.
pub(crate) struct Tree {
    nodes: Vec<(Content, Attributes)>,
}

/// The directory and the last name of a path. The name is empty for the root.
fn split(path: &[u8]) -> io::Result<(Vec<&[u8]>, &[u8])> {
    let mut names = Vec::new();
    for name in path.split(|byte| *byte == b'/') {
        match name {
            _ if path.len() > MAX_PATH_BYTES => return Err(over_limit("the path is too long")),
            b"" | b"." => {}
            b".." => _ = names.pop().ok_or_else(|| io::Error::other("the path leads out of the image"))?,
            name => names.push(name),
        }
    }
    let last = names.pop().unwrap_or_default();
    Ok((names, last))
}

impl Tree {
    pub(crate) fn new() -> Tree {
        Tree { nodes: vec![(Content::Directory(BTreeMap::new()), IMPLIED)] }
    }

    fn children(&mut self, directory: usize) -> &mut BTreeMap<Vec<u8>, usize> {
        match &mut self.nodes[directory].0 {
            Content::Directory(children) => children,
            _ => unreachable!("`directory` returns only directories"),
        }
    }

    fn is_directory(&self, node: usize) -> bool {
        matches!(self.nodes[node].0, Content::Directory(_))
    }

    fn insert(&mut self, parent: usize, name: &[u8], content: Content, attributes: Attributes) -> usize {
        let node = self.nodes.len();
        self.nodes.push((content, attributes));
        self.children(parent).insert(name.into(), node);
        node
    }

    /// Finds or creates a directory. Symbolic links are followed as if the tree were the whole file system.
    fn directory(&mut self, names: &[&[u8]]) -> io::Result<usize> {
        let mut pending: Vec<Vec<u8>> = names.iter().rev().map(|name| name.to_vec()).collect();
        let mut ancestors = Vec::new();
        let mut links = 0;
        while let Some(name) = pending.pop() {
            let at = ancestors.last().copied().unwrap_or(ROOT);
            match (&name[..], self.children(at).get(&name).copied()) {
                (b"" | b".", _) => {}
                (b"..", _) => _ = ancestors.pop(),
                (_, None) if self.nodes.len() > MAX_NODES => {
                    return Err(over_limit("the image has too many directories"));
                }
                (_, None) => ancestors.push(self.insert(at, &name, Content::Directory(BTreeMap::new()), IMPLIED)),
                (_, Some(child)) => match &self.nodes[child].0 {
                    Content::Directory(_) => ancestors.push(child),
                    Content::Symlink(target) if links < MAX_LINKS => {
                        links += 1;
                        ancestors.retain(|_| !target.starts_with(b"/"));
                        pending.extend(target.rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec));
                    }
                    _ => return Err(io::Error::other("its parent is not a directory")),
                },
            }
        }
        Ok(ancestors.pop().unwrap_or(ROOT))
    }

    /// Applies the layer that is unpacked in `directory`.
    pub(crate) fn apply(&mut self, directory: &Path, entries: &[Entry]) -> io::Result<()> {
        let locate = |entry: &Entry, error: io::Error| {
            io::Error::new(error.kind(), format!("{:.200}: {error}", entry.path.bytes().escape_ascii().to_string()))
        };
        // A whiteout hides only the layers below, wherever it stands in its own.
        for entry in entries {
            self.apply_whiteout(entry).map_err(|error| locate(entry, error))?;
        }
        for (number, entry) in entries.iter().enumerate() {
            self.add(entry, layer::file(directory, number)).map_err(|error| locate(entry, error))?;
        }
        Ok(())
    }

    fn apply_whiteout(&mut self, entry: &Entry) -> io::Result<()> {
        let (parents, name) = split(entry.path.bytes())?;
        let Some(hidden) = name.strip_prefix(WHITEOUT) else { return Ok(()) };
        // A link is not followed: the layer replaces it with a directory.
        let step =
            |at: usize, name: &&[u8]| self.children(at).get(*name).copied().filter(|child| self.is_directory(*child));
        match parents.iter().try_fold(ROOT, step) {
            Some(parent) if name == OPAQUE => self.children(parent).clear(),
            Some(parent) => _ = self.children(parent).remove(hidden),
            None => {}
        }
        Ok(())
    }

    fn add(&mut self, entry: &Entry, file: PathBuf) -> io::Result<()> {
        let (parents, name) = split(entry.path.bytes())?;
        if name.is_empty() || name.starts_with(WHITEOUT) {
            return Ok(());
        }
        let parent = self.directory(&parents)?;
        let old = self.children(parent).get(name).copied().filter(|old| self.is_directory(*old));
        let mut insert = |content| _ = self.insert(parent, name, content, entry.attributes);
        match (&entry.kind, old) {
            (Kind::Directory, Some(old)) => self.nodes[old].1 = entry.attributes,
            (Kind::Directory, None) => insert(Content::Directory(BTreeMap::new())),
            (Kind::File(_), _) => insert(Content::File(file)),
            (Kind::Symlink(target), _) if target.bytes().len() > MAX_PATH_BYTES => {
                return Err(over_limit("the link is too long"));
            }
            (Kind::Symlink(target), _) => insert(Content::Symlink(target.bytes().into())),
            (Kind::Fifo, _) => insert(Content::Fifo),
            (Kind::Device, _) => _ = self.children(parent).remove(name),
            (Kind::HardLink(target), _) => {
                let (parents, target) = split(target.bytes())?;
                let directory = self.directory(&parents)?;
                let node = self.children(directory).get(target).copied().filter(|node| !self.is_directory(*node));
                let node = node.ok_or_else(|| io::Error::other("the hard link leads to no file of the image"))?;
                self.children(parent).insert(name.into(), node);
            }
        }
        Ok(())
    }

    /// Adds the files that an engine gives every container.
    fn add_engine_files(&mut self) -> io::Result<()> {
        self.children(ROOT).remove(paths::relative(paths::ROOT).as_bytes());
        let directories = UnpackedImage::MOUNT_POINTS.map(|path| (path, Content::Directory(BTreeMap::new()), 0o755));
        let files = [
            (UnpackedImage::MARKER, Content::Text(""), 0o755),
            ("etc/hostname", Content::Text(""), 0o644),
            ("etc/hosts", Content::Text(""), 0o644),
            ("etc/mtab", Content::Symlink("/proc/mounts".into()), 0o777),
            ("etc/resolv.conf", Content::Text("nameserver 127.0.0.1\n"), 0o644),
        ];
        for (path, content, mode) in directories.into_iter().chain(files) {
            let (parents, name) = split(path.as_bytes())?;
            let parent = self.directory(&parents)?;
            self.insert(parent, name, content, Attributes { mode, ..IMPLIED });
        }
        Ok(())
    }

    /// Writes the root and the index of an image. Every path is new, and its parents are directories that this function
    /// has created, so no link is ever followed.
    pub(crate) fn write(mut self, image: &UnpackedImage) -> io::Result<()> {
        self.add_engine_files()?;
        let mut pending = vec![(image.root(), ROOT)];
        let mut directories = Vec::new();
        let mut index = BTreeMap::new();
        while let Some((path, node)) = pending.pop() {
            let (content, attributes) = &self.nodes[node];
            match content {
                Content::Directory(children) => {
                    fs::create_dir(&path)?;
                    pending.extend(children.iter().map(|(name, child)| (path.join(OsStr::from_bytes(name)), *child)));
                    directories.push((path.clone(), attributes));
                }
                Content::File(file) => fs::hard_link(file, &path)?,
                Content::Text(text) => {
                    let mut file = File::create_new(&path)?;
                    io::Write::write_all(&mut file, text.as_bytes()).and_then(|()| attributes.apply(&file))?;
                }
                Content::Symlink(target) => symlink(OsStr::from_bytes(target), &path)?,
                Content::Fifo => {
                    nix::unistd::mkfifo(&path, Mode::empty())?;
                    fs::set_permissions(&path, fs::Permissions::from_mode(attributes.mode))?;
                }
            }
            index
                .entry(path.symlink_metadata()?.ino())
                .or_insert(ImageFile { owner: attributes.owner, links: 0 })
                .links += 1;
        }
        // Children come first, because a directory may not be searchable.
        directories.iter().rev().try_for_each(|(path, attributes)| attributes.apply(&File::open(path)?))?;
        image.write_index(&index)
    }
}
