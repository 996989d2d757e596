//! The bundled machines and the register workload, for the model checker.

use duress_core::plugin::{Group, TargetFacts};
use duress_kv::config::Config;
use duress_kv::paxos::Paxos;
use duress_kv::primary_backup::PrimaryBackup;
use duress_kv::quorum::Quorum;
use duress_model_check::{ModelNodes, ModelWorkload, TypedModelNodes};

pub(crate) fn explored(config: Config) -> Box<dyn ModelNodes> {
    let leads = !matches!(config, Config::Quorum(_));
    let facts =
        TargetFacts { groups: vec![Group::servers(config.nodes())], leads, has_log: leads, ..TargetFacts::default() };
    match config {
        Config::Paxos(config) => Box::new(TypedModelNodes::<Paxos>::new(&config, &facts)),
        Config::Quorum(config) => Box::new(TypedModelNodes::<Quorum>::new(&config, &facts)),
        Config::PrimaryBackup(config) => Box::new(TypedModelNodes::<PrimaryBackup>::new(&config, &facts)),
    }
}

pub(crate) fn register() -> ModelWorkload {
    duress_standard_workloads::named("register").and_then(|workload| workload.small()).unwrap()
}
