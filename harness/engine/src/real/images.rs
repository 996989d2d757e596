//! Resolves the container images of a scenario, for the backends that run them without an engine.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;

use duress_containers::{Digest, PinnedImage, RunImages, UnpackedImage, cache_directory};
use duress_deploy_api::{Backend, HostImage};
use duress_images::{Cache, OVER_LIMIT, PullPolicy};
use duress_scenario::Scenario;

use super::plan::placement;
use super::pool::lock;
use crate::{Engine, Failure, RunDir, SIM, files};

/// The images that this process has resolved. All runs of a hunt use the same ones, even if a tag moves meanwhile.
struct Resolved {
    /// Stays open, so that no other process empties the cache.
    cache: Option<Cache>,
    digests: BTreeMap<String, Digest>,
    /// Whether a run has used them. The next scenario that is checked then resolves its images again.
    is_used: bool,
}

static RESOLVED: Mutex<Resolved> = Mutex::new(Resolved { cache: None, digests: BTreeMap::new(), is_used: false });

fn unpacks_images(backend: &dyn Backend) -> bool {
    [SIM, "local"].contains(&backend.name())
}

impl Resolved {
    fn digest(&mut self, engine: &Engine, name: &str, options: &str, build: &[String]) -> io::Result<Digest> {
        if let Some(known) = self.digests.get(name) {
            return Ok(known.clone());
        }
        let directory = cache_directory()?;
        let unusable = |e| format!("cannot use the cache {}: {e}; set DURESS_IMAGE_CACHE", directory.display());
        let cache = match &mut self.cache {
            Some(cache) => cache,
            none => none.insert(Cache::open(&directory).map_err(unusable).map_err(io::Error::other)?),
        };
        let pull = match options.split('&').find_map(|option| option.strip_prefix("pull=")) {
            Some("always") => PullPolicy::Always,
            Some("never") => PullPolicy::Never,
            _ => PullPolicy::Missing,
        };
        let provided = cache
            .provide(name, build, pull, &|label, length, bytes| engine.frontend().show_progress(label, length, bytes));
        provided.inspect(|digest| _ = self.digests.insert(name.into(), digest.clone()))
    }
}

/// Brings the images of a scenario into the cache. An error names the digest that `recorded` has for a missing one.
pub(super) fn resolve(engine: &Engine, scenario: &Scenario, recorded: &RunImages) -> Result<RunImages, Failure> {
    let mut images = placement(engine, scenario)?.images;
    // A service may use the image that another one builds.
    images.sort_by_key(|image| image.build.is_empty());
    let pin = |HostImage { host, image, build, .. }| {
        let (name, options) = str::split_once(&image, '#').unwrap_or((&image, ""));
        let digest = lock(&RESOLVED).digest(engine, name, options, &build).map_err(|error| {
            let wanted = recorded.0.get(host.as_str()).map(|old| format!(", recorded as {}", old.digest));
            let message = format!("cannot get the image {name}{}: {error}", wanted.unwrap_or_default());
            if error.kind() == OVER_LIMIT { Failure::Usage(message) } else { Failure::Infrastructure(message) }
        })?;
        Ok((host.to_string(), PinnedImage { image: name.into(), digest }))
    };
    images.into_iter().map(pin).collect::<Result<_, _>>().map(RunImages)
}

/// Resolves the images before a scenario's first run, and warns of each that differs from the `recorded` one.
pub(crate) fn prepare(
    engine: &Engine,
    backend: &dyn Backend,
    scenario: &Scenario,
    recorded: &RunImages,
) -> Result<(), Failure> {
    if !unpacks_images(backend) {
        return Ok(());
    }
    let mut resolved = lock(&RESOLVED);
    if std::mem::take(&mut resolved.is_used) {
        resolved.digests.clear();
    }
    drop(resolved);
    let current = resolve(engine, scenario, recorded)?.0;
    let pairs =
        current.iter().filter_map(|(host, new)| Some((&new.image, [&new.digest, &recorded.0.get(host)?.digest])));
    for (image, [new, old]) in pairs.filter(|(_, [new, old])| new != old).collect::<BTreeMap<_, _>>() {
        engine.warn(&format!("warning: the image {image} differs: it is {new}, and was recorded as {old}"));
    }
    Ok(())
}

/// Records the images of a run in its directory, where the backend finds them.
pub(super) fn pin(
    engine: &Engine,
    backend: &dyn Backend,
    scenario: &Scenario,
    directory: &RunDir,
) -> Result<(), Failure> {
    let images = unpacks_images(backend).then(|| resolve(engine, scenario, &RunImages::default())).transpose()?;
    let Some(images) = images.filter(|images| !images.0.is_empty()) else { return Ok(()) };
    lock(&RESOLVED).is_used = true;
    files::write_json(&directory.path().join(RunImages::FILE), &images)
}

/// The digests of the resolved images that a scenario may use.
pub(crate) fn resolved_digests() -> Vec<Digest> {
    let mut digests: Vec<Digest> = lock(&RESOLVED).digests.values().cloned().collect();
    digests.sort();
    digests
}

/// The files of a resolved image.
pub(super) fn root(image: &PinnedImage) -> Option<PathBuf> {
    Some(UnpackedImage::in_cache(&cache_directory().ok()?, &image.digest).root())
}
