//! Images in files: an OCI layout, an archive of one, or the output of `docker save`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use oci_client::manifest::{ImageIndexEntry, OciImageIndex, OciManifest};
use serde::Deserialize;

use crate::name::is_same;
use crate::source::{Blob, Source, Store, parse, runs_here};
use crate::stream::{
    Hashed, MAX_HEADER_BYTES, MAX_IMAGE_BYTES, OVER_LIMIT, Rationed, decompressed, digest, is_compressed, over_limit,
    read_document, verify,
};

const MAX_MEMBERS: usize = 100_000;
/// The limit on the names of all members, which are held in memory.
const MAX_NAME_BYTES: usize = 32 << 20;
/// The annotations that name an image in a layout.
const NAME_ANNOTATIONS: [&str; 2] = ["org.opencontainers.image.ref.name", "io.containerd.image.name"];

enum Files {
    Directory(PathBuf),
    /// A tar file, and the position of each member.
    Archive(File, BTreeMap<PathBuf, Range<u64>>),
}

/// An entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Vec<String>,
}

/// Opens the image at `path`. `name` selects one of several.
pub(crate) fn open(path: &Path, name: Option<&str>) -> io::Result<Source> {
    let files = if path.is_dir() { Files::Directory(path.into()) } else { Files::archive(open_regular(path)?)? };
    let document = |files: &Files, name: &str| read_document(files.open(&Blob::Path(name.into()))?.0);
    if files.open(&Blob::Path("manifest.json".into())).is_ok() {
        let json = document(&files, "manifest.json")?;
        let names = |image: &SavedImage| image.repo_tags.clone().unwrap_or_default();
        let image = select(parse("manifest.json", &json)?, names, name)?;
        let config = document(&files, &image.config)?;
        // The file is named after its digest.
        let stem = Path::new(&image.config).file_stem().unwrap_or_default().display();
        format!("sha256:{stem}").try_into().map_or(Ok(()), |expected| verify(&digest(&config), &expected))?;
        return Source::new(Box::new(files), config, image.layers.into_iter().map(Blob::Path).collect());
    }
    let mut index: OciImageIndex = parse("index.json", &document(&files, "index.json")?)?;
    index.manifests.retain(runs_here);
    let names = |entry: &ImageIndexEntry| {
        NAME_ANNOTATIONS.iter().filter_map(|key| entry.annotations.as_ref()?.get(*key).cloned()).collect()
    };
    // Buildah keeps an image that has lost its name to a newer build.
    if index.manifests.iter().any(|entry| !Vec::is_empty(&names(entry))) {
        index.manifests.retain(|entry| !names(entry).is_empty());
    }
    index.manifests = vec![select(index.manifests, names, name)?];
    Source::from_manifest(Box::new(files), OciManifest::ImageIndex(index))
}

fn select<T>(mut images: Vec<T>, names: impl Fn(&T) -> Vec<String>, wanted: Option<&str>) -> io::Result<T> {
    let all: Vec<String> = images.iter().flat_map(&names).take(20).collect();
    images.retain(|image| wanted.is_none_or(|wanted| names(image).iter().any(|name| is_same(name, wanted))));
    match (images.pop(), wanted) {
        (Some(image), _) if images.is_empty() => Ok(image),
        (Some(_), _) => Err(io::Error::other(format!("there are several images; add `:NAME` with one of {all:?}"))),
        (None, Some(wanted)) => Err(io::Error::other(format!("there is no image {wanted:?}, only {all:?}"))),
        (None, None) => Err(io::Error::other("there is no image for this machine")),
    }
}

/// Refuses a pipe or a device, because reading one may never end.
fn open_regular(path: &Path) -> io::Result<File> {
    let open = |is_file| if is_file { File::open(path) } else { Err(io::Error::other("not a regular file")) };
    let file = path.metadata().and_then(|metadata| open(metadata.is_file()));
    file.map_err(|error| io::Error::new(error.kind(), format!("{path:?}: {error}")))
}

/// The path without `.` and `..`, which cannot lead above its start.
fn normalized(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |mut clean, part| {
        match part {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => _ = clean.pop(),
            _ => {}
        }
        clean
    })
}

impl Files {
    fn archive(mut file: File) -> io::Result<Files> {
        let mut start = [0; 4];
        file.read_exact(&mut start)
            .and_then(|()| file.rewind())
            .map_err(|_| io::Error::other("the archive is empty"))?;
        if is_compressed(&start) {
            let mut content =
                Hashed::new(decompressed(std::mem::replace(&mut file, tempfile::tempfile()?))?, MAX_IMAGE_BYTES);
            io::copy(&mut content, &mut file).and_then(|_| file.rewind())?;
        }
        let mut members = BTreeMap::new();
        let mut links = Vec::new();
        let allowance = Cell::new(MAX_HEADER_BYTES);
        let mut name_bytes = 0;
        let mut archive = tar::Archive::new(Rationed { input: &file, allowance: &allowance });
        for (count, entry) in archive.entries_with_seek()?.enumerate() {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) if error.kind() == OVER_LIMIT => return Err(error),
                Err(_) => return Err(io::Error::other("the file is not a whole tar archive")),
            };
            allowance.set(MAX_HEADER_BYTES);
            name_bytes += entry.path_bytes().len() + entry.link_name_bytes().unwrap_or_default().len();
            if count == MAX_MEMBERS || name_bytes > MAX_NAME_BYTES {
                let names = MAX_NAME_BYTES >> 20;
                return Err(over_limit(format!("the archive has over {MAX_MEMBERS} members or {names} MiB of names")));
            }
            let path = normalized(&entry.path()?);
            let start = entry.raw_file_position();
            match entry.link_name()? {
                // Docker stores a repeated layer as a link.
                Some(target) => links.push((normalized(&path.with_file_name(&*target)), path)),
                None => _ = members.insert(path, start..start.saturating_add(entry.size())),
            }
        }
        for (target, path) in links {
            members.extend(members.get(&target).cloned().map(|range| (path, range)));
        }
        Ok(Files::Archive(file, members))
    }
}

impl Store for Files {
    fn open(&self, blob: &Blob) -> io::Result<(Box<dyn Read + '_>, Option<u64>)> {
        let path = match blob {
            Blob::Digest(digest) => Path::new("blobs/sha256").join(digest.hex()),
            Blob::Path(path) => normalized(path.as_ref()),
        };
        let (file, length) = match self {
            Files::Directory(directory) => {
                let file = open_regular(&directory.join(path))?;
                let length = file.metadata()?.len();
                (file, length)
            }
            Files::Archive(file, members) => {
                let range =
                    members.get(&path).ok_or_else(|| io::Error::other(format!("the archive has no {path:?}")))?;
                let mut file = file.try_clone()?;
                file.seek(SeekFrom::Start(range.start))?;
                (file, range.end - range.start)
            }
        };
        Ok((Box::new(file.take(length)), Some(length)))
    }
}
