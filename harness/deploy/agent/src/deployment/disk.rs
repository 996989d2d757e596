//! A handle to a fault-injecting disk on a remote host.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_deploy_api::disks::{Calls, Conditions, Counters, Disk, Flip, Loss, LossReport, Model, PowerCut};
use serde::de::DeserializeOwned;

use crate::connection::Line;
use crate::connection::Machine;
use crate::protocol::{Ask, OfDisk};
use crate::sync::lock;

/// A disk that is accessed through an agent.
#[derive(Debug)]
pub(super) struct FarDisk {
    line: Arc<Line>,
    number: usize,
    /// The totals at the VM's last power loss, after which the agent counts from zero.
    before: Mutex<Counters>,
    /// The most recently fetched totals.
    counted: Mutex<Counters>,
    /// The number of modifications before the VM's last power loss, and since then.
    modifications: Mutex<(u64, u64)>,
}

impl FarDisk {
    pub(super) fn new(line: Arc<Line>, number: usize) -> FarDisk {
        FarDisk { line, number, before: Mutex::default(), counted: Mutex::default(), modifications: Mutex::default() }
    }

    fn ask<T: DeserializeOwned>(&self, what: OfDisk) -> Result<T, Error> {
        self.line.ask(&Ask::Disk { number: self.number, what })
    }
}

impl Disk for FarDisk {
    fn set(&self, conditions: Conditions) {
        let set = Ask::Disk { number: self.number, what: OfDisk::Set(conditions) };
        if let Err(error) = self.line.ask_for_good::<()>(&set) {
            tracing::warn!(host = self.line.host(), %error, "the disk can't be told");
        }
    }

    fn counters(&self) -> Counters {
        let mut counted = lock(&self.counted);
        // Do not resume a suspended VM just to read counters.
        if self.line.machine().is_none_or(Machine::is_at_hand)
            && let Ok(now) = self.ask(OfDisk::Counters)
        {
            *counted = lock(&self.before).and(now);
        }
        *counted
    }

    fn is_damaged(&self) -> bool {
        self.ask(OfDisk::IsDamaged).unwrap_or(false)
    }

    fn power_loss(&self, torn: Option<Seed>) -> Result<Loss, Error> {
        let cut = PowerCut { torn: torn.is_some(), reorder: false, seed: torn.map_or(0, |seed| seed.0) };
        Ok(self.cut_power(cut)?.loss)
    }

    fn set_model(&self, model: Model) -> Result<(), Error> {
        self.line.ask_for_good(&Ask::Disk { number: self.number, what: OfDisk::SetModel(model) })
    }

    fn checkpoint(&self) -> Result<(), Error> {
        self.ask(OfDisk::Checkpoint)
    }

    fn modifications(&self) -> u64 {
        let (earlier_boots, this_boot) = &mut *lock(&self.modifications);
        if self.line.machine().is_none_or(Machine::is_at_hand)
            && let Ok(now) = self.ask(OfDisk::Modifications)
        {
            *this_boot = now;
        }
        *earlier_boots + *this_boot
    }

    fn cut_power(&self, cut: PowerCut) -> Result<LossReport, Error> {
        let loss = self.ask(OfDisk::CutPower(cut))?;
        if let Some(machine) = self.line.machine() {
            // The durable state is now in the backing files. Flush them to the VM's disk.
            self.line.ask::<()>(&Ask::Sync)?;
            let done = self.counters();
            *lock(&self.before) = done;
            let modifications = self.modifications();
            *lock(&self.modifications) = (modifications, 0);
            machine.cut_power()?;
        }
        Ok(loss)
    }

    fn is_off(&self) -> bool {
        self.line.is_off()
    }

    fn wait_until_up(&self) -> Result<(), Error> {
        self.line.machine().map_or(Ok(()), |machine| machine.awake().map(drop))
    }

    fn flip(&self, seed: Seed) -> Result<Option<Flip>, Error> {
        self.ask(OfDisk::Flip(seed.0))
    }

    fn mend(&self, flip: &Flip) -> Result<bool, Error> {
        self.ask(OfDisk::Mend(flip.clone()))
    }

    fn plant(&self) -> Result<Vec<u8>, Error> {
        self.ask(OfDisk::Plant)
    }

    fn planted(&self) -> Result<Vec<u8>, Error> {
        self.ask(OfDisk::Planted)
    }

    fn byte(&self, path: &Path, offset: u64) -> Result<u8, Error> {
        self.ask(OfDisk::Byte(path.into(), offset))
    }

    fn probe(&self) -> Calls {
        let lost = Err(nix::libc::EHOSTDOWN);
        let none = Calls { write: lost, sync: lost, durable: false, read: lost, grow: lost, quickest: Duration::ZERO };
        self.ask(OfDisk::Probe).unwrap_or(none)
    }

    fn unmount(&self) -> Result<(), Error> {
        self.ask(OfDisk::Unmount)
    }
}
