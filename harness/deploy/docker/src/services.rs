//! Containers for targets whose nodes bring their own images, such as the services of a Compose file.
//!
//! The containers of one run share an anonymous volume. The first one creates it and the others inherit it, so the
//! engine removes it with the last of them, even if the controller was killed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::process::Command;
use std::sync::OnceLock;

use duress_agent::command::capture_output;
use duress_deploy_api::HostImage;
use duress_images::ImageName;
use parking_lot::Mutex;

/// Where the shared volume is mounted.
const SHARED: &str = "/.duress/shared";

/// The flags of `docker run` that an image reference may set.
#[rustfmt::skip]
const FLAGS: [&str; 12] = [
    "cpu-period", "cpu-quota", "cpu-shares", "cpus", "cpuset-cpus", "memory", "memory-reservation", "memory-swap",
    "memory-swappiness", "oom-score-adj", "pids-limit", "ulimit",
];

/// An image with the options for its container: `IMAGE[#NAME=VALUE[&NAME=VALUE]…]`.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ImageReference<'a> {
    pub(crate) image: &'a str,
    pub(crate) flags: Vec<String>,
    /// `always` or `never`; by default an image is pulled if it is missing.
    pull: Option<&'a str>,
    /// Identifies the containers that share a volume.
    pub(crate) project: Option<&'a str>,
}

impl<'a> ImageReference<'a> {
    pub(crate) fn parse(text: &'a str) -> Result<ImageReference<'a>, String> {
        let (image, options) = text.split_once('#').unwrap_or((text, ""));
        let mut reference = ImageReference { image, ..ImageReference::default() };
        for option in options.split('&').filter(|option| !option.is_empty()) {
            match option.split_once('=') {
                Some(("pull", policy @ ("always" | "never"))) => reference.pull = Some(policy),
                Some(("project", project)) => reference.project = Some(project),
                Some((flag, _)) if FLAGS.contains(&flag) => reference.flags.push(format!("--{option}")),
                _ => return Err(format!("unknown container option `{option}` for the image {image}")),
            }
        }
        Ok(reference)
    }
}

/// The reference for a node's container, which names the project of this run.
pub(crate) fn node_reference(image: &HostImage) -> String {
    // Each run has a process of its own.
    static PROJECT: OnceLock<i64> = OnceLock::new();
    let separator = if image.image.contains('#') { '&' } else { '#' };
    format!("{}{separator}project={}", image.image, PROJECT.get_or_init(duress_agent::now))
}

/// Builds or pulls the images before the run, while no deadline applies.
pub(crate) fn provide_images(engine: &str, images: &[HostImage]) -> Result<(), String> {
    let mut provided = BTreeSet::new();
    // A service may use the image that another one builds.
    let (built, others): (Vec<_>, Vec<_>) = images.iter().partition(|image| !image.build.is_empty());
    for HostImage { image, build, .. } in built.into_iter().chain(others) {
        let ImageReference { image, pull, .. } = ImageReference::parse(image)?;
        let is_present =
            || capture_output(Command::new(engine).args(["image", "inspect", "--format", "{{.Id}}", image])).is_ok();
        if !provided.insert(image) {
            continue;
        } else if !build.is_empty() {
            duress_images::build(engine, image, build)
                .map_err(|reason| format!("cannot build the image {image}: {reason}"))?;
        } else if let ImageName::File(..) = ImageName::parse(image) {
            name_in_engine(engine, image)?;
        } else if pull == Some("always") || !is_present() {
            if pull == Some("never") {
                return Err(format!("the image {image} is missing, and its pull policy is `never`"));
            }
            let _ = writeln!(io::stderr(), "pulling the image {image}");
            let pulled = capture_output(Command::new(engine).args(["pull", "--quiet", image]));
            pulled.map_err(|reason| format!("cannot pull the image {image}: {reason}"))?;
        }
    }
    Ok(())
}

/// The engine's name for an image. One in a file is loaded, unless the engine has it.
pub(crate) fn name_in_engine(engine: &str, image: &str) -> Result<String, String> {
    duress_images::name_in_engine(engine, image).map_err(|reason| format!("cannot load the image {image}: {reason}"))
}

/// Completes and runs a `create` command, and returns the command that starts the container. `rest` is the image and
/// its arguments.
pub(crate) fn create(engine: &str, project: &str, mut create: Command, rest: &[&str]) -> Result<Command, String> {
    static FIRST_CONTAINERS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let mut first_containers = FIRST_CONTAINERS.lock();
    match first_containers.get(project) {
        Some(first) => create.args(["--volumes-from", first]),
        None => create.args(["--volume", SHARED]),
    };
    let container = capture_output(create.args(rest))?;
    first_containers.entry(project.into()).or_insert_with(|| container.clone());
    let mut start = Command::new(engine);
    start.args(["start", "--attach", "--interactive", &container]);
    Ok(start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_may_set_only_resource_limits() {
        let reference = ImageReference::parse("db:1#memory=9&ulimit=nofile=1:2&pull=never&project=7").unwrap();
        let flags = vec!["--memory=9".into(), "--ulimit=nofile=1:2".into()];
        assert_eq!(reference, ImageReference { image: "db:1", flags, pull: Some("never"), project: Some("7") });
        assert!(ImageReference::parse("db#privileged=true").is_err());
    }
}
