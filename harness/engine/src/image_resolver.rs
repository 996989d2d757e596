//! The container images that one engine has resolved. All runs of a hunt use the same ones, even if a tag moves.

use std::collections::BTreeMap;
use std::io;

use duress_containers::{Digest, cache_directory};
use duress_deploy_api::container::ContainerSpec;
use duress_images::{Cache, Progress};

/// Brings images into the cache, and remembers their digests.
#[derive(Default)]
pub(crate) struct ImageResolver {
    /// Stays open, so that no other process empties the cache.
    cache: Option<Cache>,
    /// The digests, by the names of their images.
    digests: BTreeMap<String, Digest>,
    /// The images that a replay has taken by their recorded digests, whatever their names stand for.
    recorded: BTreeMap<String, Digest>,
    /// Whether a run has used the digests.
    is_used: bool,
}

impl ImageResolver {
    pub(crate) fn resolve(&mut self, spec: &ContainerSpec, progress: Progress<'_>) -> io::Result<Digest> {
        if let Some(known) = self.recorded.get(&spec.image).or(self.digests.get(&spec.image)) {
            return Ok(known.clone());
        }
        let digest = self.cache()?.provide(spec, progress)?;
        self.digests.insert(spec.image.clone(), digest.clone());
        Ok(digest)
    }

    /// Lets a name stand for a digest from now on, and returns whether the cache has that image.
    pub(crate) fn use_recorded(&mut self, name: &str, digest: &Digest) -> bool {
        let is_cached = self.cache().is_ok_and(|cache| cache.has(digest));
        if is_cached {
            self.recorded.insert(name.into(), digest.clone());
        }
        is_cached
    }

    pub(crate) fn cache(&mut self) -> io::Result<&Cache> {
        match &mut self.cache {
            Some(cache) => Ok(cache),
            none => Ok(none.insert(open_cache()?)),
        }
    }

    pub(crate) fn mark_used(&mut self) {
        self.is_used = true;
    }

    /// Forgets the images of earlier runs, so that a new scenario resolves its own again.
    pub(crate) fn begin_scenario(&mut self) {
        if std::mem::take(&mut self.is_used) {
            self.digests.clear();
        }
    }

    /// The digests that the current scenario may use, in order.
    pub(crate) fn digests(&self) -> Vec<Digest> {
        let mut digests: Vec<Digest> = self.digests.values().cloned().collect();
        digests.sort();
        digests
    }
}

fn open_cache() -> io::Result<Cache> {
    let directory = cache_directory()?;
    Cache::open(&directory).map_err(|error| {
        io::Error::other(format!("cannot use the cache {}: {error}; set DURESS_IMAGE_CACHE", directory.display()))
    })
}
