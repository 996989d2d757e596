//! FUSE-backed disks.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Weak};

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_deploy_api::disks::{
    Disk, DiskConditions, DiskCounters, DiskProbe, DiskRule, Disks, FlippedBit, LossReport, LossTotals, Model,
    PowerCut, RuleReport,
};
use duress_disk::{FuseDisk, Prober};
use parking_lot::Mutex;

/// The disk of each host. Like the mounts themselves, this belongs to the whole process.
static MOUNTED: Mutex<BTreeMap<String, Weak<FuseDisk>>> = Mutex::new(BTreeMap::new());

/// Calls `spawn`, which starts a process. If a faulty disk was mounted for `host`, the `sync` and `syncfs` calls of
/// that process and its descendants reach it.
pub fn with_disk_of<T: Send>(host: &str, spawn: impl FnOnce() -> T + Send) -> T {
    let Some(disk) = disk_of(host) else { return spawn() };
    let (spawned, intercepted) = duress_disk::intercept_calls(&disk, spawn);
    if let Err(error) = intercepted {
        tracing::warn!(host, "sync and syncfs will have no effect: cannot install a seccomp listener: {error}");
    }
    spawned
}

pub(super) fn disk_of(host: &str) -> Option<Arc<FuseDisk>> {
    MOUNTED.lock().get(host).and_then(Weak::upgrade)
}

/// Implements [`Deployment::change_data`](duress_deploy_api::Deployment::change_data) on this machine.
///
/// # Errors
/// If the operation fails.
pub fn change_data(host: &str, directory: &Path, operation: &DataOperation) -> Result<DataReport, Error> {
    let report = match disk_of(host) {
        Some(disk) => disk.change_data(directory, operation),
        None => duress_disk::change_data(directory, operation),
    };
    report.map_err(Error::failed)
}

/// Mounts disks on this machine, for any host.
pub(crate) struct LocalDisks;

impl Disks for LocalDisks {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        fs::create_dir_all(directory).map_err(Error::failed)?;
        let disk = Arc::new(FuseDisk::mount(directory).map_err(Error::failed)?);
        let prober = Prober::in_server(directory)?;
        MOUNTED.lock().insert(host.into(), Arc::downgrade(&disk));
        Ok(Arc::new(MountedDisk { disk, prober }))
    }
}

#[derive(Debug)]
struct MountedDisk {
    disk: Arc<FuseDisk>,
    prober: Prober,
}

impl MountedDisk {
    fn durable(&self, path: &Path) -> Result<Option<Vec<u8>>, Error> {
        self.disk.durable(path).map_err(Error::failed)
    }
}

impl Disk for MountedDisk {
    fn set(&self, conditions: DiskConditions) {
        self.disk.set(|now| *now = conditions);
    }

    fn set_rules(&self, rules: &[DiskRule]) -> Result<(), Error> {
        self.disk.set_rules(rules).map_err(Error::failed)
    }

    fn rule_reports(&self) -> BTreeMap<u64, RuleReport> {
        self.disk.rule_reports()
    }

    fn counters(&self) -> DiskCounters {
        self.disk.counters()
    }

    fn is_damaged(&self) -> bool {
        self.disk.is_damaged()
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<LossTotals, Error> {
        self.disk.power_loss(torn).map_err(Error::failed)
    }

    fn cut_power(&self, cut: PowerCut) -> Result<LossReport, Error> {
        self.disk.cut_power(cut).map_err(Error::failed)
    }

    fn set_model(&self, model: Model) -> Result<(), Error> {
        self.disk.set_model(model);
        Ok(())
    }

    fn watch_outside_files(&self) -> Result<(), Error> {
        self.disk.watch_outside_files().map_err(Error::failed)
    }

    fn outside_state(&self) -> Result<Vec<String>, Error> {
        Ok(self.disk.outside_state())
    }

    fn checkpoint(&self) -> Result<(), Error> {
        self.disk.checkpoint().map_err(Error::failed)
    }

    fn modifications(&self) -> u64 {
        self.disk.modifications()
    }

    fn flip(&self, seed: Seed) -> Result<Option<FlippedBit>, Error> {
        self.disk.flip(seed).map_err(Error::failed)
    }

    fn mend(&self, flip: &FlippedBit) -> Result<bool, Error> {
        self.disk.restore_bit(flip).map_err(Error::failed)
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        self.prober.plant(&|path| self.durable(path))
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        self.prober.planted()
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        self.prober.byte(path, offset)
    }

    fn probe(&self) -> DiskProbe {
        self.prober.probe(&|path| self.durable(path))
    }

    fn unmount(&self) -> Result<(), Error> {
        self.disk.unmount().map_err(Error::failed)
    }
}
