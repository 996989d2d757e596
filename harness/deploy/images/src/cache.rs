//! The cache of layers and images.
//!
//! Each entry is built under a lock of its own and a temporary name, and is then renamed. An interrupted process thus
//! leaves nothing that another would use. Every user of the cache holds a shared lock, which keeps it from being emptied.

mod names;

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use duress_containers::{Digest, UnpackedImage};

use crate::files;
use crate::layer::{self, Size};
use crate::save::{self, SavedImage};
use crate::source::{Blob, Config, Source, parse};
use crate::stream::{Hashed, MAX_IMAGE_BYTES, decompressed, digest};
use crate::tree::Tree;

/// The directories of a cache. `names` has the ID of each image that was pulled or taken from an engine.
const PARTS: [&str; 4] = ["names", "images", "layers", "temporary"];
const LOCK_FILE: &str = "duress.lock";

/// Wraps the bytes of a layer, to show their progress. It also gets a label, and their number if that is known.
pub type Progress<'p> = &'p dyn for<'r> Fn(&str, Option<u64>, Box<dyn Read + 'r>) -> Box<dyn Read + 'r>;

/// A cache that is in use.
#[derive(Debug)]
pub struct Cache {
    directory: PathBuf,
    _lock: File,
}

impl Cache {
    /// Opens or creates the cache in `directory`.
    pub fn open(directory: &Path) -> io::Result<Cache> {
        fs::create_dir_all(directory)?;
        // Emptying the cache must not remove a user's files.
        if PARTS.iter().any(|part| directory.join(part).exists()) && !directory.join(LOCK_FILE).exists() {
            return Err(io::Error::other("the directory has other contents"));
        }
        let lock = File::create(directory.join(LOCK_FILE))?;
        lock.lock_shared()?;
        for part in PARTS {
            fs::create_dir_all(directory.join(part))?;
            // Images may be private, and may have set-user-ID programs.
            fs::set_permissions(directory.join(part), Permissions::from_mode(0o700))?;
        }
        Ok(Cache { directory: directory.into(), _lock: lock })
    }

    /// Empties the cache in `directory`, unless `dry_run` is set. Returns the size of its files.
    ///
    /// # Errors
    /// `WouldBlock` if another process uses the cache.
    pub fn clear(directory: &Path, dry_run: bool) -> io::Result<u64> {
        let Ok(lock) = File::open(directory.join(LOCK_FILE)) else { return Ok(0) };
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(io::ErrorKind::WouldBlock, "a run is using it"),
            TryLockError::Error(error) => error,
        })?;
        let list =
            |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
        let bytes = list(directory.join("layers")).flat_map(list).flat_map(fs::metadata).map(|file| file.len()).sum();
        for part in PARTS.iter().map(|part| directory.join(part)).filter(|part| !dry_run && part.exists()) {
            // A half-removed image must not keep its name.
            let doomed = directory.join("duress.removed");
            remove(&doomed).and_then(|()| fs::rename(part, &doomed)).and_then(|()| remove(&doomed))?;
        }
        Ok(bytes)
    }

    /// The directory of an image.
    pub fn image(&self, id: &Digest) -> UnpackedImage {
        UnpackedImage::in_cache(&self.directory, id)
    }

    /// Whether the cache has all layers of an image.
    pub fn has(&self, id: &Digest) -> bool {
        let Ok(config) = fs::read(self.image(id).config()) else { return false };
        self.assemble(&config, |_, _, _| Err(io::ErrorKind::NotFound.into())).is_ok()
    }

    /// Writes an image to an archive, in the format of `docker save`.
    pub fn save(&self, id: &Digest, archive: &Path) -> io::Result<SavedImage> {
        let config = fs::read(self.image(id).config())?;
        let layers = parse::<Config>("the configuration", &config)?.rootfs.diff_ids;
        let directories: Vec<PathBuf> =
            layers.iter().map(|layer| self.directory.join("layers").join(layer.hex())).collect();
        save::image(&config, &directories, archive)
    }

    /// Brings the image in an archive into the cache, and returns its ID. Messages call it `name`.
    pub fn load(&self, name: &str, archive: &Path, progress: Progress<'_>) -> io::Result<Digest> {
        self.add(name, &files::open(archive, None)?, progress)
    }

    fn add(&self, name: &str, source: &Source, progress: Progress<'_>) -> io::Result<Digest> {
        let mut is_announced = false;
        self.assemble(&source.config, |number, directory, size| {
            if !std::mem::replace(&mut is_announced, true) {
                let _ = writeln!(io::stderr(), "unpacking the image {name}");
            }
            let (blob, expected) = &source.layers[number];
            let (stored, length) = source.store.open(blob)?;
            let label = format!("layer {} of {}", number + 1, source.layers.len());
            let mut stored = Hashed::new(progress(&label, length, stored), MAX_IMAGE_BYTES);
            let mut content = Hashed::new(decompressed(&mut stored)?, MAX_IMAGE_BYTES);
            let unpacked = layer::unpack(&mut content, directory, size).and_then(|()| content.verify(expected));
            // A damaged blob also explains an error of the decoder.
            match blob {
                Blob::Digest(expected) => stored.verify(expected).and(unpacked),
                Blob::Path(_) => unpacked,
            }
        })
    }

    /// Creates the image with this configuration, unless it exists. `unpack` fills the directory of a missing layer.
    fn assemble(
        &self,
        config: &[u8],
        mut unpack: impl FnMut(usize, &Path, Size) -> io::Result<()>,
    ) -> io::Result<Digest> {
        let id = digest(config);
        create_once(&self.image(&id).0, has_current_index, |directory| {
            let mut tree = Tree::new();
            let mut size = Size::default();
            for (number, layer) in parse::<Config>("the configuration", config)?.rootfs.diff_ids.iter().enumerate() {
                let path = self.directory.join("layers").join(layer.hex());
                let applied =
                    create_once(&path, Path::exists, |directory| unpack(number, directory, size)).and_then(|()| {
                        let entries = layer::entries(&path)?;
                        entries.iter().try_for_each(|entry| size.add(entry))?;
                        tree.apply(&path, &entries)
                    });
                // The tar reader quotes the layer's bytes in its errors.
                applied.map_err(|error| {
                    io::Error::new(
                        error.kind(),
                        format!("layer {}: {error}", number + 1).replace(char::is_control, " "),
                    )
                })?;
            }
            let image = UnpackedImage(directory.into());
            tree.write(&image)?;
            fs::write(image.config(), config)?;
            fs::write(directory.join("stamp"), stamp(&image)?)
        })?;
        Ok(id)
    }
}

/// Changes when a cache is copied, as CI services do. The index then has the wrong inode numbers.
fn stamp(image: &UnpackedImage) -> io::Result<String> {
    image.root().metadata().map(|root| format!("{} {:?}", root.ino(), root.created().ok()))
}

fn has_current_index(directory: &Path) -> bool {
    let stored = fs::read_to_string(directory.join("stamp"));
    stored.is_ok_and(|stored| stamp(&UnpackedImage(directory.into())).is_ok_and(|current| current == stored))
}

/// Creates the directory `path` with `fill`, unless it `is_usable`.
fn create_once(
    path: &Path,
    is_usable: fn(&Path) -> bool,
    fill: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let lock = File::create(path.with_extension("lock"))?;
    let partial = path.with_extension("partial");
    lock.lock()?;
    if is_usable(path) {
        return Ok(());
    }
    remove(&partial)?;
    fs::create_dir(&partial)?;
    let created = fill(&partial).and_then(|()| remove(path)).and_then(|()| fs::rename(&partial, path));
    created.and(remove(&partial))
}

/// Removes a directory if it exists, even if parts of it are read-only.
fn remove(directory: &Path) -> io::Result<()> {
    if !directory.exists() {
        return Ok(());
    }
    let mut pending = vec![directory.to_owned()];
    while let Some(directory) = pending.pop() {
        fs::set_permissions(&directory, Permissions::from_mode(0o700))?;
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            pending.extend(entry.file_type()?.is_dir().then(|| entry.path()));
        }
    }
    fs::remove_dir_all(directory)
}
