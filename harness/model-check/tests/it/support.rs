//! The bundled machines and the register workload, for the model checker.

use duress_core::plugin::{Facts, Group};
use duress_kv::config::Config;
use duress_kv::paxos::Paxos;
use duress_kv::primary_backup::PrimaryBackup;
use duress_kv::quorum::Quorum;
use duress_model_check::{Machines, Nodes, Small};

pub(crate) fn explored(config: Config) -> Box<dyn Nodes> {
    let leads = !matches!(config, Config::Quorum(_));
    let facts = Facts { groups: vec![Group::servers(config.nodes())], leads, has_log: leads, ..Facts::default() };
    match config {
        Config::Paxos(config) => Box::new(Machines::<Paxos>::new(&config, &facts)),
        Config::Quorum(config) => Box::new(Machines::<Quorum>::new(&config, &facts)),
        Config::PrimaryBackup(config) => Box::new(Machines::<PrimaryBackup>::new(&config, &facts)),
    }
}

pub(crate) fn register() -> Small {
    duress_standard_workloads::named("register").and_then(|workload| workload.small()).unwrap()
}
