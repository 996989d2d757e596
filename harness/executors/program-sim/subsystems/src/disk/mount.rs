//! A mounted disk, and the time that its requests take.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_deploy_api::Error;
use duress_deploy_api::disks::DiskRule;
use duress_disk::{Latency, OutsideFiles};
use duress_supervisor::{Host, Nanos};

use crate::disk::worker::Worker;

pub(super) type Mounts = BTreeMap<Host, Mount>;

#[derive(Debug)]
pub(super) struct Mount {
    pub(super) worker: Worker,
    /// The `st_dev` of its files.
    pub(super) device: u64,
    /// The additional latency of each read, write and sync.
    pub(super) slow: Duration,
    /// The rules that delay calls.
    pub(super) delays: Vec<DiskRule>,
    pub(super) outside: OutsideFiles,
}

impl Mount {
    /// The `st_dev` of its own files, and those of the container whose writable layer it holds.
    pub(super) fn devices(&self) -> impl Iterator<Item = u64> {
        [self.device].into_iter().chain(self.outside.overlays.all())
    }

    pub(super) fn is_slow(&self) -> bool {
        !self.slow.is_zero() || !self.delays.is_empty()
    }

    /// Decides which rules delay a request for an inode, or for the whole disk.
    pub(super) fn rule_latency(&self, inode: Option<u64>) -> Result<Latency, Error> {
        if self.delays.is_empty() {
            Ok(Latency::default())
        } else {
            self.worker.run(move |disk| disk.rule_latency(inode))
        }
    }

    /// The time that the active faults add to a request. Rules that have been healed are removed from `latency`.
    pub(super) fn added_latency(&self, latency: &mut Latency) -> Nanos {
        latency.shorten(self.slow, &self.delays);
        latency.total().max(self.slow).as_nanos().try_into().unwrap_or(Nanos::MAX)
    }
}

pub(super) fn mount_of(mounts: &Mounts, device: u64) -> Option<&Mount> {
    mounts.values().find(|mount| mount.devices().any(|own| own == device))
}
