//! Containers for targets whose nodes bring their own images, such as the services of a Compose file.
//!
//! The containers of one run share an anonymous volume. The first one creates it and the others inherit it, so the
//! engine removes it with the last of them, even if the controller was killed.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use duress_agent::ContainerRequest;
use duress_agent::LaunchError;
use duress_agent::command::capture_output;
use duress_deploy_api::container::ContainerSpec;
use duress_deploy_api::guest::paths::SHARED;
use parking_lot::Mutex;

use crate::upload;

/// Brings the images of `containers` into the engine's store.
pub(crate) fn provide_images(engine: &str, containers: &[ContainerSpec]) -> Result<(), LaunchError> {
    let mut provided = BTreeSet::new();
    // A service may use the image that another one builds.
    let (built, others): (Vec<_>, Vec<_>) = containers.iter().partition(|spec| spec.build.is_some());
    for spec in built.into_iter().chain(others) {
        if provided.insert(&spec.image) {
            duress_images::provide_in_engine(engine, spec)
                .map_err(|reason| format!("cannot get the image {}: {reason}", spec.image))?;
        }
    }
    Ok(())
}

/// The engine's name for an image. One in a file is loaded, unless the engine has it.
pub(crate) fn name_in_engine(engine: &str, image: &str) -> Result<String, LaunchError> {
    Ok(duress_images::name_in_engine(engine, image)
        .map_err(|reason| format!("cannot load the image {image}: {reason}"))?)
}

/// The shared volume of one run.
#[derive(Default)]
struct SharedVolume {
    /// The container that created the volume.
    owner: Option<String>,
    /// The numbers of the host directories that it holds.
    directories: BTreeSet<usize>,
}

/// Completes and runs a `create` command, and returns the command that starts the container. `rest` is the image and
/// its arguments.
pub(crate) fn create(
    engine: &str,
    request: &ContainerRequest,
    mut create: Command,
    rest: &[&str],
) -> Result<Command, LaunchError> {
    static VOLUMES: Mutex<BTreeMap<i64, SharedVolume>> = Mutex::new(BTreeMap::new());
    let mut volumes = VOLUMES.lock();
    let volume = volumes.entry(request.run).or_default();
    match &volume.owner {
        Some(first) => create.args(["--volumes-from", first]),
        None => create.args(["--volume", SHARED]),
    };
    let container = capture_output(create.args(rest))?;
    for (&number, source) in &request.spec.host_directories {
        if !volume.directories.insert(number) {
            continue;
        }
        let destination = format!("{container}:{SHARED}");
        if let Err(error) = upload::host_directory(engine, &destination, number, source, &request.directory) {
            // `--rm` applies only to a container that has started. `duress cleanup` finds it if this fails too.
            let _ = capture_output(Command::new(engine).args(["rm", "--volumes", &container]));
            return Err(format!("cannot copy {} into the container: {error}", source.display()).into());
        }
    }
    volume.owner.get_or_insert_with(|| container.clone());
    let mut start = Command::new(engine);
    start.args(["start", "--attach", "--interactive", &container]);
    Ok(start)
}
