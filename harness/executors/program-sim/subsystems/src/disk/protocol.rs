//! The control calls of the disk subsystem.

use std::path::PathBuf;

use duress_deploy_api::Error;
use duress_deploy_api::data::DataOperation;
use duress_deploy_api::disks::{DiskConditions, DiskRule, FlippedBit, Model, PowerCut};
use duress_supervisor::Host;
use serde::{Deserialize, Serialize};

pub(crate) const SUBSYSTEM: &str = "disk";

/// An operation on the disk of a host.
pub(crate) type Request = (Host, Operation);

/// The result of the [`FuseDisk`](duress_disk::FuseDisk) method that an operation names.
pub(crate) type Reply = Result<serde_json::Value, Error>;

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) enum Operation {
    Mount(PathBuf),
    Set(DiskConditions),
    SetRules(Vec<DiskRule>),
    RuleReports,
    SetModel(Model),
    Counters,
    Modifications,
    IsDamaged,
    Checkpoint,
    CutPower(PowerCut),
    Flip(u64),
    RestoreBit(FlippedBit),
    Durable(PathBuf),
    ChangeData(PathBuf, DataOperation),
    /// Returns and resets the delay of the latest probe of a slow disk.
    TakeProbeDelay,
    WatchOutsideFiles,
    OutsideState,
    Unmount,
}
