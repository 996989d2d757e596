//! Mounts the view of the machine for the hosts of a real run.

use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use duress_deploy_api::HostSpec;
use duress_deploy_api::view::ViewSpec;
use duress_view::{SPARE_LAYERS, View, staged};

/// Does nothing if the run in `directory` starts no program of the user.
pub(super) fn mount(hosts: &[HostSpec], is_remote: &[bool], directory: &Path) -> io::Result<()> {
    let Some(mut spec) = ViewSpec::read(directory)? else { return Ok(()) };
    let is_local = |name: &str| hosts.iter().zip(is_remote).any(|(host, is_remote)| host.name == name && !is_remote);
    spec.nodes.retain(|node| is_local(&node.name));
    let directory = &directory.canonicalize()?;
    spec.keep.push(directory.clone());
    // A real run keeps the paths of this machine in its scenario, so each layer must be visible at its own path too.
    let directories = &mut spec.surroundings.directories;
    for layers in directories.clone().into_values() {
        for (index, layer) in layers.iter().enumerate() {
            directories.entry(layer.clone()).or_insert_with(|| layers[index..].into());
        }
    }
    View { spec: &spec, hidden: BTreeSet::new(), spare: Some(directory.join(SPARE_LAYERS)) }.mount()?;
    open_directory_of_runs(&spec, directory);
    Ok(())
}

/// The directory of runs is private, but a server that root starts may switch to another user and must still reach its data.
fn open_directory_of_runs(spec: &ViewSpec, run: &Path) {
    if spec.surroundings.user.is_some_and(|(user, _)| user != 0) {
        return;
    }
    // Above the project, the permissions are the user's own. A kept path is the machine's real one.
    let is_ours = |directory: &&Path| !spec.projects.iter().any(|project| project.starts_with(directory));
    let is_kept = |directory: &Path| spec.keep.iter().any(|kept| directory.starts_with(kept));
    for directory in run.ancestors().take_while(is_ours).filter(|directory| !is_kept(directory)).map(staged) {
        if let Ok(file) = directory.metadata() {
            // The view may be read-only there.
            let _ = fs::set_permissions(&directory, Permissions::from_mode(file.permissions().mode() | 0o111));
        }
    }
}
