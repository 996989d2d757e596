//! Integration tests of `duress-kv`.

mod bugs;
mod catalogue;
mod cluster;
mod options;
mod paxos;
mod paxos_reconfiguration;
mod paxos_scripted;
mod primary_backup;
mod primary_backup_scripted;
mod quorum;
mod quorum_scripted;
mod snapshots_scripted;
mod stepper;
mod store;
