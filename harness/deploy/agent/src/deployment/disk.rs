//! A handle to a fault-injecting disk on a remote host.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::disks::{
    Disk, DiskConditions, DiskCounters, DiskProbe, DiskRule, FlippedBit, LossReport, LossTotals, Model, PowerCut,
    RuleReport,
};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::connection::AgentConnection;
use crate::connection::VirtualMachine;
use crate::protocol::{AgentRequest, DiskRequest};

/// A disk that is accessed through an agent.
#[derive(Debug)]
pub(super) struct RemoteDisk {
    connection: Arc<AgentConnection>,
    number: usize,
    /// The totals at the VM's last power loss, after which the agent counts from zero.
    before_reboot: Mutex<DiskCounters>,
    /// The most recently fetched totals.
    latest: Mutex<DiskCounters>,
    /// The number of modifications before the VM's last power loss, and since then.
    modifications: Mutex<(u64, u64)>,
    /// The reports of rules at the VM's last power loss.
    reports_before_reboot: Mutex<BTreeMap<u64, RuleReport>>,
}

impl RemoteDisk {
    pub(super) fn new(connection: Arc<AgentConnection>, number: usize) -> RemoteDisk {
        RemoteDisk {
            connection,
            number,
            before_reboot: Mutex::default(),
            latest: Mutex::default(),
            modifications: Mutex::default(),
            reports_before_reboot: Mutex::default(),
        }
    }

    fn call<T: DeserializeOwned>(&self, request: DiskRequest) -> Result<T, Error> {
        self.connection.call(&AgentRequest::Disk { number: self.number, operation: request })
    }
}

impl Disk for RemoteDisk {
    fn set(&self, conditions: DiskConditions) {
        let set = AgentRequest::Disk { number: self.number, operation: DiskRequest::Set(conditions) };
        if let Err(error) = self.connection.call_persistent::<()>(&set) {
            tracing::warn!(host = self.connection.host(), %error, "cannot send the request to the disk");
        }
    }

    fn set_rules(&self, rules: &[DiskRule]) -> Result<(), Error> {
        let operation = DiskRequest::SetRules(rules.to_vec());
        self.connection.call_persistent(&AgentRequest::Disk { number: self.number, operation })
    }

    fn rule_reports(&self) -> BTreeMap<u64, RuleReport> {
        let mut reports = self.reports_before_reboot.lock().clone();
        if !self.is_off()
            && let Ok(this_boot) = self.call::<BTreeMap<u64, RuleReport>>(DiskRequest::RuleReports)
        {
            this_boot.into_iter().for_each(|(id, report)| reports.entry(id).or_default().add(report));
        }
        reports
    }

    fn counters(&self) -> DiskCounters {
        let mut latest = self.latest.lock();
        // Do not resume a suspended VM just to read counters.
        if self.connection.machine().is_none_or(VirtualMachine::is_running)
            && let Ok(now) = self.call(DiskRequest::Counters)
        {
            *latest = self.before_reboot.lock().plus(now);
        }
        *latest
    }

    fn is_damaged(&self) -> bool {
        self.call(DiskRequest::IsDamaged).unwrap_or(false)
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<LossTotals, Error> {
        let cut = PowerCut { torn: torn.is_some(), reorder: false, seed: torn.map_or(0, |seed| seed.0) };
        Ok(self.cut_power(cut)?.loss)
    }

    fn set_model(&self, model: Model) -> Result<(), Error> {
        self.connection
            .call_persistent(&AgentRequest::Disk { number: self.number, operation: DiskRequest::SetModel(model) })
    }

    fn watch_outside_files(&self) -> Result<(), Error> {
        self.call(DiskRequest::WatchOutsideFiles)
    }

    fn outside_state(&self) -> Result<Vec<String>, Error> {
        self.call(DiskRequest::OutsideState)
    }

    fn checkpoint(&self) -> Result<(), Error> {
        self.call(DiskRequest::Checkpoint)
    }

    fn modifications(&self) -> u64 {
        let (earlier_boots, this_boot) = &mut *self.modifications.lock();
        if self.connection.machine().is_none_or(VirtualMachine::is_running)
            && let Ok(now) = self.call(DiskRequest::Modifications)
        {
            *this_boot = now;
        }
        *earlier_boots + *this_boot
    }

    fn cut_power(&self, cut: PowerCut) -> Result<LossReport, Error> {
        let loss = self.call(DiskRequest::CutPower(cut))?;
        if let Some(machine) = self.connection.machine() {
            // The durable state is now in the backing files. Flush them to the VM's disk.
            self.connection.call::<()>(&AgentRequest::Sync)?;
            // These calls also reach a suspended VM, whose last totals would otherwise be lost.
            let counters: DiskCounters = self.call(DiskRequest::Counters)?;
            let modifications: u64 = self.call(DiskRequest::Modifications)?;
            let done = self.before_reboot.lock().plus(counters);
            *self.before_reboot.lock() = done;
            *self.latest.lock() = done;
            let earlier_boots = self.modifications.lock().0;
            *self.modifications.lock() = (earlier_boots + modifications, 0);
            let reports = self.rule_reports();
            *self.reports_before_reboot.lock() = reports;
            machine.cut_power()?;
        }
        Ok(loss)
    }

    fn is_off(&self) -> bool {
        self.connection.is_off()
    }

    fn wait_until_up(&self) -> Result<(), Error> {
        self.connection.machine().map_or(Ok(()), |machine| machine.keep_awake().map(drop))
    }

    fn flip(&self, seed: Seed) -> Result<Option<FlippedBit>, Error> {
        self.call(DiskRequest::Flip(seed.0))
    }

    fn mend(&self, flip: &FlippedBit) -> Result<bool, Error> {
        self.call(DiskRequest::RestoreBit(flip.clone()))
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        self.call(DiskRequest::WriteCanary)
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        self.call(DiskRequest::ReadCanary)
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        self.call(DiskRequest::Byte(path.into(), offset))
    }

    fn probe(&self) -> DiskProbe {
        let lost = Err(nix::libc::EHOSTDOWN);
        let none =
            DiskProbe { write: lost, sync: lost, durable: false, read: lost, grow: lost, quickest: Duration::ZERO };
        self.call(DiskRequest::Probe).unwrap_or(none)
    }

    fn unmount(&self) -> Result<(), Error> {
        self.call(DiskRequest::Unmount)
    }
}
