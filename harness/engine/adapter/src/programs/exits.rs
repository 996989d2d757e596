//! The exits of nodes that are programs.

use std::path::Path;

use duress_core::history::Host;
use duress_core::plugin::Opts;
use duress_core::plugin::admin::RestartPolicy;

/// Decides what happens when a node exits on its own.
pub trait ExitPolicy {
    /// Whether a node is allowed to exit on its own.
    fn may_end(&self, options: &Opts) -> bool;

    /// The restart policy that a node declares.
    fn restart_policy(&self, _options: &Opts, _node: &Host) -> Option<RestartPolicy> {
        None
    }

    /// Called when a node's process has exited on its own, with status 0 if `success`. Returning true starts the node
    /// again at once and records no failure; the summary lists a successful exit as a finished job. `data` is
    /// [`NodePlacement::data`](super::NodePlacement::data); `starting` is true until the workload begins.
    fn restarts(&self, _options: &Opts, _node: usize, _data: &Path, _success: bool, _starting: bool) -> bool {
        false
    }
}
