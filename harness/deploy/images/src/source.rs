//! The parts of an image, wherever it is stored; see the OCI image specification.

use std::io::{self, Read};

use duress_containers::Digest;
use oci_client::manifest::{ImageIndexEntry, OciManifest};
use serde::Deserialize;

use crate::stream::{digest, over_limit, read_document, verify};

/// Docker's own limit is 125.
const MAX_LAYERS: usize = 256;
/// How deeply indexes may refer to other indexes.
const MAX_NESTING: usize = 4;

/// The architecture of this machine, as images spell it.
pub(crate) const ARCHITECTURE: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };

/// A stored layer or document.
#[derive(Clone, Debug)]
pub(crate) enum Blob {
    Digest(Digest),
    /// A file of a `docker save` archive.
    Path(String),
}

/// A store of blobs.
pub(crate) trait Store {
    /// The unverified content of a blob, and its length if that is known.
    fn open(&self, blob: &Blob) -> io::Result<(Box<dyn Read + '_>, Option<u64>)>;

    /// The unverified content of a manifest or an index.
    fn manifest(&self, digest: &Digest) -> io::Result<Vec<u8>> {
        read_document(self.open(&Blob::Digest(digest.clone()))?.0)
    }
}

/// An image that can be unpacked.
pub(crate) struct Source {
    pub(crate) store: Box<dyn Store>,
    pub(crate) config: Vec<u8>,
    /// The layers from the bottom up, each with the digest of its uncompressed content.
    pub(crate) layers: Vec<(Blob, Digest)>,
}

#[derive(Deserialize)]
pub(crate) struct Config {
    architecture: String,
    os: String,
    pub(crate) rootfs: RootFs,
}

#[derive(Deserialize)]
pub(crate) struct RootFs {
    pub(crate) diff_ids: Vec<Digest>,
}

pub(crate) fn parse<T: serde::de::DeserializeOwned>(name: &str, json: &[u8]) -> io::Result<T> {
    serde_json::from_slice(json).map_err(|error| io::Error::other(format!("{name} is malformed: {error}")))
}

impl Source {
    pub(crate) fn new(store: Box<dyn Store>, config: Vec<u8>, layers: Vec<Blob>) -> io::Result<Source> {
        let Config { architecture, os, rootfs } = parse("the configuration", &config)?;
        let problem = if (os.as_str(), architecture.as_str()) != ("linux", ARCHITECTURE) {
            format!("it is for {:?}, and this machine is linux/{ARCHITECTURE}", format!("{os}/{architecture}"))
        } else if rootfs.diff_ids.len() != layers.len() {
            format!("the manifest has {} layers, and the configuration {}", layers.len(), rootfs.diff_ids.len())
        } else if layers.len() > MAX_LAYERS {
            return Err(over_limit(format!("it has more than {MAX_LAYERS} layers")));
        } else {
            return Ok(Source { store, config, layers: layers.into_iter().zip(rootfs.diff_ids).collect() });
        };
        Err(io::Error::other(problem))
    }

    /// The image that a manifest describes, or the one for this machine in an index.
    pub(crate) fn from_manifest(store: Box<dyn Store>, mut manifest: OciManifest) -> io::Result<Source> {
        for _ in 0..=MAX_NESTING {
            match manifest {
                OciManifest::ImageIndex(index) => {
                    let missing = || io::Error::other(format!("it has no variant for linux/{ARCHITECTURE}"));
                    let expected =
                        index.manifests.into_iter().find(runs_here).ok_or_else(missing)?.digest.try_into()?;
                    let json = store.manifest(&expected)?;
                    verify(&digest(&json), &expected)?;
                    manifest = parse("the manifest", &json)?;
                }
                OciManifest::Image(image) => {
                    let id = Digest::try_from(image.config.digest)?;
                    let config = read_document(store.open(&Blob::Digest(id.clone()))?.0)?;
                    verify(&digest(&config), &id)?;
                    let layers = image.layers.into_iter().map(|layer| layer.digest.try_into().map(Blob::Digest));
                    return Source::new(store, config, layers.collect::<io::Result<_>>()?);
                }
            }
        }
        Err(over_limit(format!("its indexes are nested more than {MAX_NESTING} deep")))
    }

    pub(crate) fn id(&self) -> Digest {
        digest(&self.config)
    }
}

pub(crate) fn runs_here(entry: &ImageIndexEntry) -> bool {
    entry
        .platform
        .as_ref()
        .is_none_or(|one| one.os.to_string() == "linux" && one.architecture.to_string() == ARCHITECTURE)
}
