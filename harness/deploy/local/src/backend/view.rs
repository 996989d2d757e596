//! Mounts the view of the machine for the hosts of a real run.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use duress_deploy_api::HostSpec;
use duress_deploy_api::view::ViewSpec;
use duress_view::{SPARE_LAYERS, View};

/// Does nothing if the run in `directory` starts no program of the user.
pub(super) fn mount(hosts: &[HostSpec], is_remote: &[bool], directory: &Path) -> io::Result<()> {
    let Some(mut spec) = ViewSpec::read(directory)? else { return Ok(()) };
    let is_local = |name: &str| hosts.iter().zip(is_remote).any(|(host, is_remote)| host.name == name && !is_remote);
    spec.nodes.retain(|node| is_local(&node.name));
    spec.keep.push(directory.canonicalize()?);
    // A real run keeps the paths of this machine in its scenario, so each layer must be visible at its own path too.
    let directories = &mut spec.surroundings.directories;
    for layers in directories.clone().into_values() {
        for (index, layer) in layers.iter().enumerate() {
            directories.entry(layer.clone()).or_insert_with(|| layers[index..].into());
        }
    }
    View { spec: &spec, hidden: BTreeSet::new(), spare: Some(directory.join(SPARE_LAYERS)) }.mount()
}
