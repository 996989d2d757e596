//! Writes images in the format of `docker save`, for bundles.
//!
//! The cache does not keep the original bytes of a layer. A saved image has the same files, but another digest.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufWriter, Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use duress_containers::Digest;
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

use crate::layer::{self, Attributes, Kind, Name};
use crate::source::{ARCHITECTURE, parse};
use crate::stream::{Hashed, MAX_IMAGE_BYTES, digest};

/// Linux's limit on the symbolic links in one path.
const MAX_LINKS: usize = 40;

/// An image that has been written to an archive.
pub struct SavedImage {
    /// The ID that the image has when the archive is read.
    pub id: Digest,
    /// Its configuration.
    pub config: Vec<u8>,
}

/// A layer that is being written.
struct LayerWriter(Builder<BufWriter<File>>);

impl LayerWriter {
    fn new() -> io::Result<LayerWriter> {
        Ok(LayerWriter(Builder::new(BufWriter::new(tempfile::tempfile()?))))
    }

    /// Adds an entry. A regular file has its contents at `source`.
    fn add(&mut self, path: &Path, kind: &Kind, attributes: Attributes, source: &Path) -> io::Result<()> {
        let path: PathBuf = path.components().filter(|part| !matches!(part, Component::RootDir)).collect();
        let path = if path.as_os_str().is_empty() { ".".into() } else { path };
        let mut header = Header::new_gnu();
        header.set_mode(attributes.mode);
        header.set_uid(attributes.owner[0].into());
        header.set_gid(attributes.owner[1].into());
        header.set_mtime(attributes.modified.into());
        header.set_size(if let Kind::File(length) = kind { *length } else { 0 });
        header.set_entry_type(match kind {
            Kind::Directory => EntryType::Directory,
            Kind::File(_) => EntryType::Regular,
            Kind::Symlink(_) => EntryType::Symlink,
            Kind::HardLink(_) => EntryType::Link,
            Kind::Fifo => EntryType::Fifo,
            Kind::Device => EntryType::Char,
        });
        match kind {
            Kind::File(length) => self.0.append_data(&mut header, path, io::Read::take(File::open(source)?, *length)),
            Kind::Symlink(target) | Kind::HardLink(target) => self.0.append_link(&mut header, path, as_path(target)),
            _ => self.0.append_data(&mut header, path, io::empty()),
        }
    }

    fn finish(self) -> io::Result<File> {
        self.0.into_inner()?.into_inner().map_err(io::IntoInnerError::into_error)
    }
}

fn as_path(name: &Name) -> &Path {
    OsStr::from_bytes(name.bytes()).as_ref()
}

fn write_archive(mut config: Value, layers: Vec<File>, archive: &Path) -> io::Result<SavedImage> {
    let mut builder = Builder::new(BufWriter::new(File::create(archive)?));
    let mut add = |name: &str, length: u64, contents: &mut dyn io::Read| {
        let mut header = Header::new_gnu();
        header.set_mode(0o644);
        header.set_size(length);
        builder.append_data(&mut header, name, contents)
    };
    let (mut names, mut digests) = (Vec::new(), Vec::new());
    for mut layer in layers {
        let (name, length) = (format!("layer-{}.tar", names.len() + 1), layer.metadata()?.len());
        layer.rewind()?;
        let mut hashed = Hashed::new(layer, MAX_IMAGE_BYTES);
        add(&name, length, &mut hashed)?;
        names.push(name);
        digests.push(hashed.digest()?);
    }
    config["rootfs"] = json!({"type": "layers", "diff_ids": digests});
    let config = serde_json::to_vec(&config)?;
    let manifest = serde_json::to_vec(&json!([{"Config": "config.json", "Layers": names}]))?;
    add("config.json", config.len() as u64, &mut config.as_slice())?;
    add("manifest.json", manifest.len() as u64, &mut manifest.as_slice())?;
    builder.into_inner()?.flush()?;
    Ok(SavedImage { id: digest(&config), config })
}

/// Saves the image with this configuration, whose layers are unpacked in these directories.
pub(crate) fn image(config: &[u8], directories: &[PathBuf], archive: &Path) -> io::Result<SavedImage> {
    let mut layers = Vec::new();
    for directory in directories {
        let mut writer = LayerWriter::new()?;
        for (number, entry) in layer::entries(directory)?.iter().enumerate() {
            writer.add(as_path(&entry.path), &entry.kind, entry.attributes, &layer::file(directory, number))?;
        }
        layers.push(writer.finish()?);
    }
    write_archive(parse("the configuration", config)?, layers, archive)
}

/// Saves these absolute paths of this machine as an image, with the directories and links that lead to them. Returns the
/// files that are left out, because only some users may read them.
pub fn save_files(paths: &[PathBuf], archive: &Path) -> io::Result<Vec<PathBuf>> {
    let mut reached = BTreeSet::new();
    for path in paths {
        follow(path, &mut reached);
    }
    let (mut writer, mut private) = (LayerWriter::new()?, Vec::new());
    for path in reached {
        let metadata = path.symlink_metadata()?;
        let modified = u32::try_from(metadata.mtime()).unwrap_or(0);
        let attributes = Attributes { mode: metadata.mode() & 0o777, owner: [0; 2], modified };
        let kind = if metadata.is_symlink() {
            Kind::Symlink(Name::Bytes(fs::read_link(&path)?.as_os_str().as_bytes().into()))
        } else if metadata.is_dir() {
            Kind::Directory
        } else if metadata.is_file() && metadata.mode() & 0o004 != 0 {
            Kind::File(metadata.len())
        } else {
            private.extend(metadata.is_file().then_some(path));
            continue;
        };
        writer.add(&path, &kind, attributes, &path)?;
    }
    write_archive(json!({"architecture": ARCHITECTURE, "os": "linux"}), vec![writer.finish()?], archive)?;
    Ok(private)
}

/// Resolves a path as Linux does, and adds each name on the way, as far as those exist outside the kernel's file systems.
fn follow(path: &Path, reached: &mut BTreeSet<PathBuf>) {
    let mut pending: Vec<PathBuf> = path.iter().rev().map(PathBuf::from).collect();
    let (mut current, mut links) = (PathBuf::from("/"), 0);
    while let Some(name) = pending.pop() {
        if name == Path::new("..") {
            current.pop();
            continue;
        }
        let next: PathBuf = current.join(name).components().collect();
        let Ok(metadata) = next.symlink_metadata() else { return };
        if ["/dev", "/proc", "/sys"].iter().any(|kernel| next == Path::new(kernel)) || links > MAX_LINKS {
            return;
        }
        reached.insert(next.clone());
        if metadata.is_symlink() {
            links += 1;
            pending.extend(fs::read_link(&next).unwrap_or_default().iter().rev().map(PathBuf::from));
        } else {
            current = next;
        }
    }
}
