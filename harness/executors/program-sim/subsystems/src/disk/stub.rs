//! The controller's end of the disk subsystem. Probes are ordinary system calls.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::data::{DataOperation, DataReport};
use duress_deploy_api::disks::{
    Disk, DiskConditions, DiskCounters, DiskProbe, DiskRule, Disks, FlippedBit, LossReport, LossTotals, Model,
    PowerCut, RuleReport,
};
use duress_disk::Prober;
use duress_supervisor::{Host, control};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::disk::protocol::{Operation, Reply, Request, SUBSYSTEM};

/// Mounts disks from the controller of a simulation, at most one for each host.
#[derive(Debug)]
pub struct VirtualDisks {
    hosts: BTreeMap<String, Host>,
    mounted: Mutex<BTreeSet<Host>>,
}

impl VirtualDisks {
    /// Takes the number of each host, by name.
    pub fn new(hosts: BTreeMap<String, Host>) -> Self {
        Self { hosts, mounted: Mutex::default() }
    }

    /// Implements [`Deployment::change_data`](duress_deploy_api::Deployment::change_data).
    ///
    /// # Errors
    /// If the host is unknown or the operation fails.
    pub fn change_data(&self, host: &str, directory: &Path, operation: &DataOperation) -> Result<DataReport, Error> {
        let host = self.number(host)?;
        if self.mounted.lock().contains(&host) {
            return call(host, Operation::ChangeData(directory.into(), operation.clone()));
        }
        duress_disk::change_data(directory, operation).map_err(Error::failed)
    }

    fn number(&self, host: &str) -> Result<Host, Error> {
        self.hosts.get(host).copied().ok_or_else(|| Error::failed(format!("unknown host {host}")))
    }
}

impl Disks for VirtualDisks {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        let host = self.number(host)?;
        fs::create_dir_all(directory).map_err(Error::failed)?;
        call::<()>(host, Operation::Mount(std::path::absolute(directory).map_err(Error::failed)?))?;
        self.mounted.lock().insert(host);
        Ok(Arc::new(VirtualDisk { host, prober: Prober::in_client(directory)? }))
    }
}

fn call<T: DeserializeOwned>(host: Host, operation: Operation) -> Result<T, Error> {
    let reply = control::call::<Request, Reply>(SUBSYSTEM, &(host, operation)).map_err(Error::failed)?;
    serde_json::from_value(reply?).map_err(Error::failed)
}

#[derive(Debug)]
struct VirtualDisk {
    host: Host,
    prober: Prober,
}

impl Disk for VirtualDisk {
    fn set(&self, conditions: DiskConditions) {
        // After a failure, the probe that follows reports the fault as unverified.
        let _ = call::<()>(self.host, Operation::Set(conditions));
    }

    fn set_rules(&self, rules: &[DiskRule]) -> Result<(), Error> {
        call(self.host, Operation::SetRules(rules.to_vec()))
    }

    fn rule_reports(&self) -> BTreeMap<u64, RuleReport> {
        call(self.host, Operation::RuleReports).unwrap_or_default()
    }

    fn counters(&self) -> DiskCounters {
        call(self.host, Operation::Counters).unwrap_or_default()
    }

    fn is_damaged(&self) -> bool {
        call(self.host, Operation::IsDamaged).unwrap_or_default()
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<LossTotals, Error> {
        let cut = PowerCut { torn: torn.is_some(), reorder: false, seed: torn.map_or(0, |seed| seed.0) };
        Ok(self.cut_power(cut)?.loss)
    }

    fn cut_power(&self, cut: PowerCut) -> Result<LossReport, Error> {
        call(self.host, Operation::CutPower(cut))
    }

    fn set_model(&self, model: Model) -> Result<(), Error> {
        call(self.host, Operation::SetModel(model))
    }

    fn watch_outside_files(&self) -> Result<(), Error> {
        call(self.host, Operation::WatchOutsideFiles)
    }

    fn outside_state(&self) -> Result<Vec<String>, Error> {
        call(self.host, Operation::OutsideState)
    }

    fn checkpoint(&self) -> Result<(), Error> {
        call(self.host, Operation::Checkpoint)
    }

    fn modifications(&self) -> u64 {
        call(self.host, Operation::Modifications).unwrap_or_default()
    }

    fn flip(&self, seed: Seed) -> Result<Option<FlippedBit>, Error> {
        call(self.host, Operation::Flip(seed.0))
    }

    fn mend(&self, flip: &FlippedBit) -> Result<bool, Error> {
        call(self.host, Operation::RestoreBit(flip.clone()))
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        self.prober.plant(&|path| call(self.host, Operation::Durable(path.into())))
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        self.prober.planted()
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        self.prober.byte(path, offset)
    }

    fn probe(&self) -> DiskProbe {
        let take_delay = || call::<Duration>(self.host, Operation::TakeProbeDelay).unwrap_or_default();
        take_delay();
        let probe = self.prober.probe(&|path| call(self.host, Operation::Durable(path.into())));
        DiskProbe { quickest: probe.quickest.saturating_add(take_delay()), ..probe }
    }

    fn unmount(&self) -> Result<(), Error> {
        call(self.host, Operation::Unmount)
    }
}
