//! Writes images in the format of `docker save`, for bundles.
//!
//! The cache does not keep the original bytes of a layer. A saved image has the same files, but another digest.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufWriter, Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use duress_containers::Digest;
use serde_json::{Value, json};
use tar::{Builder, EntryType, Header};

use crate::layer::{self, Attributes, Kind, Name};
use crate::source::parse;
use crate::stream::{Hashed, MAX_IMAGE_BYTES, digest};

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
    let mut names = Vec::new();
    let mut digests = Vec::new();
    for mut layer in layers {
        let name = format!("layer-{}.tar", names.len() + 1);
        let length = layer.metadata()?.len();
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
