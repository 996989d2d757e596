//! The forms of an image's name.

use std::io;
use std::path::Path;

use duress_deploy_api::image_name::in_file;
use oci_client::Reference;

/// The place of an image. A file may hold several, among which a name selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ImageName<'a> {
    /// `oci:DIRECTORY[:NAME]`, `oci-archive:FILE[:NAME]` or `docker-archive:FILE[:NAME]`.
    File(&'a Path, Option<&'a str>),
    /// The name in an engine's store or in a registry.
    Reference(&'a str),
}

impl<'a> ImageName<'a> {
    pub(crate) fn parse(text: &'a str) -> ImageName<'a> {
        in_file(text).map_or(ImageName::Reference(text), |(_, path, name)| ImageName::File(path.as_ref(), name))
    }
}

/// Completes a name with Docker's defaults for the registry and the tag.
pub(crate) fn reference(name: &str) -> io::Result<Reference> {
    name.parse().map_err(|error| io::Error::other(format!("the name is invalid: {error}")))
}

/// Whether a name in a file is the wanted one. Podman and Buildah put their own images under `localhost`.
pub(crate) fn is_same(stored: &str, wanted: &str) -> bool {
    let whole = |name: &str| reference(name.strip_prefix("localhost/").unwrap_or(name)).ok().map(|name| name.whole());
    stored == wanted || whole(stored).is_some_and(|stored| Some(stored) == whole(wanted))
}
