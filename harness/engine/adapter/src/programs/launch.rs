//! The start of nodes that are programs.

use duress_core::history::Host;
use duress_core::plugin::Opts;
use duress_core::plugin::admin::{NodeState, Prerequisite, Rollout};
use duress_deploy_api::container::ContainerSpec;

use super::AdapterError;
use super::{NodePlacement, Program};

/// Starts the nodes.
pub trait NodeLauncher {
    /// Returns the launch specification of a node's next incarnation, and creates any files that it needs besides its data.
    ///
    /// # Errors
    /// If the files cannot be created.
    fn node(&self, options: &Opts, placement: &NodePlacement<'_>, state: &NodeState) -> Result<Program, AdapterError>;

    /// Whether a node's processes run as root even if an ordinary user starts Duress.
    fn needs_root(&self, _options: &Opts, _node: &Host) -> bool {
        false
    }

    /// Whether any node has a [`preparation`](Self::preparation).
    fn has_preparation(&self, _options: &Opts) -> bool {
        false
    }

    /// The program that prepares a node's directory for its first start and then exits, if it needs no other node. The
    /// simulator runs it once for many runs, and the node's own program must then notice that its work is done.
    ///
    /// # Errors
    /// If the files cannot be created.
    fn preparation(&self, _options: &Opts, _placement: &NodePlacement<'_>) -> Result<Option<Program>, AdapterError> {
        Ok(None)
    }

    /// The nodes for which the first start of `nodes[node]` waits. There must be no cycle.
    fn prerequisites(&self, _options: &Opts, _nodes: &[Host], _node: usize) -> Vec<Prerequisite> {
        Vec::new()
    }

    /// The container of each node that needs one. Empty if the nodes can run on any host.
    ///
    /// # Errors
    /// If the options do not determine the containers.
    fn containers(&self, _options: &Opts) -> Result<Vec<ContainerSpec>, AdapterError> {
        Ok(Vec::new())
    }

    /// Whether a node's first start runs steps that do not expect to be repeated, as the entrypoints of images do. A
    /// hunt then aims no fault at the start-up.
    fn initializes_once(&self, _options: &Opts) -> bool {
        false
    }

    /// Replaces this process with the entrypoint of the host's image. `image` describes how to start the image, if the
    /// host has one. Returns only on failure, with an error message.
    fn contained(&self, _config: serde_json::Value, _image: Option<String>) -> String {
        "this target does not use container images".into()
    }

    /// The way from the previous release to the current one, if the target has two.
    fn rollout(&self, _options: &Opts) -> Option<Rollout> {
        None
    }
}
