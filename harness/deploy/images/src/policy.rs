//! Decides whether an image is used as it is, pulled or built.
//!
//! The order is that of `docker compose up`: an existing image, then the registry, then a build. Unlike Compose, an
//! image that is older than its sources is built again, and one that is not built from them is reported.

use std::io::{self, Write};
use std::time::SystemTime;

use duress_deploy_api::container::{BuildSpec, ContainerSpec, PullPolicy};

use crate::build_context::changed_since;

/// An image that this machine has.
pub(crate) struct Existing<Id> {
    pub(crate) id: Id,
    /// When the image was built, pulled or named. The epoch stands for an unknown time.
    pub(crate) updated: SystemTime,
    /// Whether Duress built the image.
    pub(crate) is_own_build: bool,
}

/// A place that holds images: an engine's store, or the cache together with the engines.
pub(crate) trait ImageStore {
    /// Identifies an image in the store.
    type Id;

    fn find(&self, name: &str) -> Option<Existing<Self::Id>>;

    fn pull(&self, name: &str) -> io::Result<Self::Id>;

    /// Whether an engine responds.
    fn can_build(&self) -> bool;

    fn build(&self, name: &str, build: &BuildSpec) -> io::Result<Self::Id>;
}

/// Returns the image of a container, after pulling or building it if necessary.
pub(crate) fn provide<S: ImageStore>(store: &S, spec: &ContainerSpec) -> io::Result<S::Id> {
    if let Some(build) = &spec.build {
        return provide_buildable(store, spec, build);
    }
    let existing = store.find(&spec.image);
    if must_pull(spec.pull, existing.as_ref()) {
        return store.pull(&spec.image);
    }
    match existing {
        Some(existing) => Ok(existing.id),
        None => Err(io::Error::other("it is missing, and its pull policy is `never`")),
    }
}

fn provide_buildable<S: ImageStore>(store: &S, spec: &ContainerSpec, build: &BuildSpec) -> io::Result<S::Id> {
    if spec.pull == PullPolicy::Build {
        return store.build(&spec.image, build);
    }
    let name = build.prebuilt_name.as_ref().unwrap_or(&spec.image);
    let remedy = format!("to test the sources in {}, set `pull_policy: build`", build.context);
    let existing = store.find(name);
    if must_pull(spec.pull, existing.as_ref()) {
        match store.pull(name) {
            Ok(id) => {
                report(&format!("warning: the image {name} was pulled and not built; {remedy}"));
                return Ok(id);
            }
            Err(error) => report(&format!("cannot pull the image {name}: {error}")),
        }
    }
    // A build that Duress has made before is quick, and the engine's cache also notices changed arguments.
    let Some(existing) = existing.filter(|existing| !existing.is_own_build) else {
        return store.build(&spec.image, build);
    };
    match changed_since(build, existing.updated) {
        Some(file) if store.can_build() => {
            report(&format!("the image {name} is older than {}", file.display()));
            return store.build(&spec.image, build);
        }
        Some(file) if spec.pull != PullPolicy::Never => {
            return Err(io::Error::other(format!(
                "it is older than {}, and a build needs Docker, Podman or Buildah; to test the old image, set \
                 `pull_policy: never`",
                file.display()
            )));
        }
        _ => report(&format!("using the existing image {name} without a build; {remedy}")),
    }
    Ok(existing.id)
}

fn must_pull<Id>(policy: PullPolicy, existing: Option<&Existing<Id>>) -> bool {
    match (policy, existing) {
        (PullPolicy::Never, _) => false,
        (PullPolicy::Always, _) | (_, None) => true,
        (PullPolicy::Every(period), Some(existing)) => existing.updated.elapsed().unwrap_or_default() >= period,
        (_, Some(_)) => false,
    }
}

/// Writes a line to standard error, whose reader may be gone.
pub(crate) fn report(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
