//! The files of long-running clusters.

use serde_json::Value;

use super::rename;

/// Upgrades a line of a run's log of manual actions.
pub fn upgrade_manual_action(action: &mut Value) {
    rename(action, &[("duration", "lasts")]);
}

/// Upgrades the file by which commands find a cluster.
pub fn upgrade_registration(cluster: &mut Value) {
    rename(cluster, &[("daemon", "keeper")]);
}
