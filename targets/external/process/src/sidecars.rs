//! Detects the exits of a node's sidecars.
//!
//! Sidecars are children of the shell that starts the node, so the node monitor cannot wait for them. The shell appends
//! each exit status to a file, which the monitor follows.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use duress_adapter::MonitorNotice;
use serde::{Deserialize, Serialize};

/// The file of exit statuses. Each line reads `INCARNATION STATUS NAME`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ExitFile {
    pub(crate) path: PathBuf,
    /// Distinguishes this start of the node from earlier ones, whose sidecars may have reported while being killed.
    pub(crate) incarnation: String,
}

impl ExitFile {
    /// The file for a node that is about to start in `folder`.
    pub(crate) fn new(folder: &Path) -> ExitFile {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        ExitFile { path: folder.join("sidecar-exits"), incarnation: now.as_nanos().to_string() }
    }

    /// The exit that a line reports, if it belongs to this incarnation.
    pub(crate) fn parse(&self, line: &str) -> Option<MonitorNotice> {
        let (status, name) = line.strip_prefix(&self.incarnation)?.strip_prefix(' ')?.split_once(' ')?;
        Some(MonitorNotice::SidecarExited { name: name.to_owned(), status: status.parse().ok()? })
    }
}
