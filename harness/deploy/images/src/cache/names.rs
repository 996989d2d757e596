//! Resolves the name of an image to its ID in the cache, with the help of engines and registries.

use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use duress_containers::Digest;
use duress_deploy_api::container::{BuildSpec, ContainerSpec, Dockerfile, PullPolicy};

use super::{Cache, Progress};
use crate::engine::Engine;
use crate::name::{ImageName, reference};
use crate::policy::{self, Existing, ImageStore};
use crate::stream::digest;
use crate::{files, registry};

impl Cache {
    /// Brings the image of a container into the cache, and returns its ID.
    pub fn provide(&self, spec: &ContainerSpec, progress: Progress<'_>) -> io::Result<Digest> {
        let name = match ImageName::parse(&spec.image) {
            ImageName::File(..) if spec.build.is_some() => {
                return Err(io::Error::other("an image in a file cannot be built"));
            }
            ImageName::File(path, name) => return self.add(&spec.image, &files::open(path, name)?, progress),
            ImageName::Reference(name) => reference(name)?,
        };
        let is_periodic = matches!(spec.pull, PullPolicy::Every(_));
        let store = CacheAndEngines { cache: self, progress, is_buildable: spec.build.is_some(), is_periodic };
        let id = match policy::provide(&store, spec)? {
            Location::Cache(id) => id,
            Location::Engine(engine, key) => self.export(&spec.image, &engine, &key, progress)?,
        };
        self.remember(&name.whole(), id)
    }

    fn export(&self, image: &str, engine: &Engine, key: &str, progress: Progress<'_>) -> io::Result<Digest> {
        if let Some(id) = self.known(key) {
            return Ok(id);
        }
        let temporary = tempfile::tempdir_in(self.directory.join("temporary"))?;
        let archive = temporary.path().join("image.tar");
        engine.save(key, &archive)?;
        let source = files::open(&archive, None)?;
        // The open file now vanishes with this process.
        drop(temporary);
        self.remember(key, self.add(image, &source, progress)?)
    }

    fn name_file(&self, name: &str) -> PathBuf {
        self.directory.join("names").join(digest(name.as_bytes()).hex())
    }

    /// The image that a name last stood for, if the cache has its layers.
    fn known(&self, name: &str) -> Option<Digest> {
        let id = Digest::try_from(fs::read_to_string(self.name_file(name)).ok()?).ok()?;
        self.has(&id).then_some(id)
    }

    fn remember(&self, name: &str, id: Digest) -> io::Result<Digest> {
        let mut file = tempfile::NamedTempFile::new_in(self.directory.join("temporary"))?;
        write!(file, "{id}")?;
        file.persist(self.name_file(name))?;
        Ok(id)
    }

    /// The result and the time of the last pull of an image.
    fn last_pull(&self, name: &str) -> Option<(Digest, SystemTime)> {
        let key = pull_key(name);
        Some((self.known(&key)?, self.name_file(&key).metadata().ok()?.modified().ok()?))
    }
}

/// The name under which the pull of an image is remembered. No image has a space in its name.
fn pull_key(name: &str) -> String {
    format!("pulled {name}")
}

/// The images of this machine, for a backend that unpacks them.
struct CacheAndEngines<'a> {
    cache: &'a Cache,
    progress: Progress<'a>,
    is_buildable: bool,
    /// Whether the pull policy depends on the age of the image.
    is_periodic: bool,
}

enum Location {
    Cache(Digest),
    /// An engine, and its identifier for the image.
    Engine(Engine, String),
}

impl ImageStore for CacheAndEngines<'_> {
    type Id = Location;

    fn find(&self, name: &str) -> Option<Existing<Location>> {
        let whole = reference(name).ok()?.whole();
        let pulled = self.cache.last_pull(&whole);
        for engine in Engine::candidates() {
            let Some(Existing { id, updated, is_own_build }) = engine.find(name) else { continue };
            // A periodic pull goes to the cache, and leaves the engine with the older image.
            let is_superseded = self.is_periodic && pulled.as_ref().is_some_and(|(_, time)| *time > updated);
            if !is_superseded {
                return Some(Existing { id: Location::Engine(engine, id), updated, is_own_build });
            }
        }
        let (id, updated) = match pulled {
            Some(pulled) if self.is_buildable || self.is_periodic => pulled,
            // An earlier build says nothing about the current sources.
            None if self.is_buildable => return None,
            _ => (self.cache.known(&whole)?, UNIX_EPOCH),
        };
        Some(Existing { id: Location::Cache(id), updated, is_own_build: false })
    }

    fn pull(&self, name: &str) -> io::Result<Location> {
        let reference = reference(name)?;
        let key = pull_key(&reference.whole());
        let id = self.cache.add(name, &registry::open(reference)?, self.progress)?;
        self.cache.remember(&key, id).map(Location::Cache)
    }

    fn can_build(&self) -> bool {
        Engine::candidates().iter().any(Engine::can_build)
    }

    fn build(&self, name: &str, build: &BuildSpec) -> io::Result<Location> {
        let Some(engine) = Engine::candidates().into_iter().find(Engine::can_build) else {
            return Err(missing_engine(name, build));
        };
        let id = engine.build(name, build)?;
        Ok(Location::Engine(engine, id))
    }
}

fn missing_engine(tag: &str, build: &BuildSpec) -> io::Error {
    let quote = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
    let input = match &build.dockerfile {
        Some(Dockerfile::Inline(text)) => format!("printf %s {} | ", quote(text)),
        _ => String::new(),
    };
    io::Error::other(format!(
        "`build` needs Docker, Podman or Buildah, and none responds. Install one, or run this elsewhere:\n  \
         {input}docker build --tag {tag} {} && docker save --output image.tar {tag}\n\
         and replace `build` with `image: docker-archive:image.tar`",
        build.arguments().iter().map(quote).collect::<Vec<_>>().join(" ")
    ))
}
