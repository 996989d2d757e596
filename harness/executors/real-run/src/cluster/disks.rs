//! The disks that are mounted over the nodes' data directories.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use duress_core::history::{EventKind, Host, Sample};
use duress_deploy_api::Deployment;
use duress_deploy_api::disks::{Disk, Model};
use duress_fault::DiskModel;

use super::data_directory;
use crate::{Recorder, RunError, RunPlan};

/// How often disk counters are sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

/// The disks of all nodes.
pub(crate) struct NodeDisks {
    /// Empty unless the run may inject disk faults.
    disks: Vec<Arc<dyn Disk>>,
    /// The reason why an interactive run has no disks.
    pub(crate) mount_error: Option<String>,
    /// The durability model of all disks.
    pub(crate) model: DiskModel,
    /// Whether the nodes' files outside their disks matter.
    pub(super) may_lose_power: bool,
    has_had_fault: AtomicBool,
}

impl NodeDisks {
    /// Mounts the disks, if the run needs them.
    pub(super) fn mount(site: &dyn Deployment, plan: &RunPlan, is_simulated: bool) -> Result<NodeDisks, RunError> {
        let wanted = plan.control.is_some() || plan.has_disk_faults() || site.needs_disks();
        let (disks, mount_error) = match wanted.then(|| mount_all(site, plan)).transpose() {
            Ok(disks) => (disks.unwrap_or_default(), None),
            Err(error) if plan.has_disk_faults() => return Err(error.into()),
            Err(error) if site.needs_disks() => {
                let problem = format!("before Linux 6.6, the writable layers of containers need FUSE: {error}");
                return Err(duress_deploy_api::Error::failed(problem).into());
            }
            // FUSE is optional: an interactive run uses plain directories, and refuses disk faults.
            Err(error) => {
                tracing::info!("disk faults are unavailable: {error}");
                (Vec::new(), Some(error.to_string()))
            }
        };
        if plan.disk_model() == DiskModel::Posix {
            disks.iter().try_for_each(|disk| disk.set_model(Model::Posix))?;
        }
        // A simulated run must not depend on its later faults.
        let may_lose_power = is_simulated || plan.may_lose_power();
        Ok(NodeDisks { disks, mount_error, model: plan.disk_model(), may_lose_power, has_had_fault: false.into() })
    }

    /// A node's disk, if the run may inject disk faults.
    pub(crate) fn get(&self, node: usize) -> Option<&Arc<dyn Disk>> {
        self.disks.get(node)
    }

    /// Notes that a fault may make a disk fail calls.
    pub(crate) fn note_fault(&self) {
        self.has_had_fault.store(true, Ordering::SeqCst);
    }

    /// Whether a fault may have made a disk fail calls.
    pub(super) fn has_had_fault(&self) -> bool {
        self.has_had_fault.load(Ordering::SeqCst)
    }

    /// Periodically records the sync count of each disk, until the future is dropped. Returns at once if no disks are
    /// mounted.
    pub(crate) async fn sample(&self, nodes: &[Host], recorder: &Recorder) {
        while !self.disks.is_empty() {
            for (host, disk) in nodes.iter().zip(&self.disks) {
                let value = disk.counters().syncs as f64;
                recorder.record(EventKind::Sample(Sample { host: host.clone(), what: "syncs".into(), value }));
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Unmounts the data directories. All nodes must have stopped.
    pub(super) fn unmount(&self) {
        for disk in &self.disks {
            if let Err(e) = disk.unmount() {
                tracing::warn!("{e}");
            }
        }
    }
}

/// Mounts a disk over the data directory of every node, or of none.
fn mount_all(site: &dyn Deployment, plan: &RunPlan) -> Result<Vec<Arc<dyn Disk>>, duress_deploy_api::Error> {
    let disks = site.disks()?;
    let mut mounted = Vec::new();
    for name in &plan.config.nodes {
        match disks.mount(name, &data_directory(&plan.directory, name)) {
            Ok(disk) => mounted.push(disk),
            Err(error) => return mounted.iter().try_for_each(|disk| disk.unmount()).and(Err(error)),
        }
    }
    Ok(mounted)
}
